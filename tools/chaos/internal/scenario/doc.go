// Package scenario parses the YAML files that describe a chaos run.
//
//	about: Fanout replicas are killed one at a time.
//	load: {subscribers: 500, rate: 36}      # see Load for the defaults
//	keeps-delivering: true                  # optional
//	steps:
//	  - {every: 5s, kill: next fanout}
//	  - {at: 10s, pause: fanout-1, for: 10s}
//	  - {at: 5s, every: 20s, cut: gateway to next fanout, for: 5s}
//
// A step applies one action to a target, once or periodically. Times are relative to the start of
// publishing. Steps may overlap, and any fault still active when the run ends is lifted.
//
//	kill      send SIGKILL; the process restarts immediately
//	pause     send SIGSTOP, then SIGCONT after the "for" duration
//	roll      restart each process gracefully and wait until it is ready
//	add       start a spare fanout replica or a removed process
//	remove    send SIGTERM and leave the process stopped
//	cut       reset a link's existing and new connections for the "for" duration
//	hold      silently block a link's traffic for the "for" duration
//
// A target is a process ("fanout-2", "nats", "postgres"), every process of a service ("fanout"), or
// one running process chosen round-robin ("next fanout"). A link is "CLIENT to SERVER", where both
// are targets. Avoid overlapping faults on one link, because the first to end heals it. With
// "probe: true", a new client of each ready gateway must post and receive before the link heals.
package scenario
