package scenario

import (
	"cmp"
	"errors"
	"fmt"
	"regexp"
	"slices"
	"strings"
	"time"
)

// Action is the type of a step.
type Action string

// The package documentation describes each action.
const (
	Kill   Action = "kill"
	Pause  Action = "pause"
	Roll   Action = "roll"
	Add    Action = "add"
	Remove Action = "remove"
	Cut    Action = "cut"
	Hold   Action = "hold"
)

// Step is a scheduled fault.
type Step struct {
	// At is the first start time and defaults to Every. Every is the repeat interval; 0 runs the step
	// once.
	At    time.Duration `yaml:"at"`
	Every time.Duration `yaml:"every"`
	// For is how long Pause, Cut and Hold last.
	For time.Duration `yaml:"for"`
	// Probe makes new clients connect, post and receive at the end of a Cut or a Hold, before the link heals.
	Probe bool `yaml:"probe"`

	// Exactly one action is set.
	Kill   Target `yaml:"kill"`
	Pause  Target `yaml:"pause"`
	Roll   Target `yaml:"roll"`
	Add    Target `yaml:"add"`
	Remove Target `yaml:"remove"`
	Cut    Link   `yaml:"cut"`
	Hold   Link   `yaml:"hold"`
}

const minInterval = 100 * time.Millisecond

// services lists the valid service names.
var services = []string{"gateway", "ingest", "fanout", "search", "audit", "workflow", "media", "nats", "postgres"}

// Target selects one or more processes.
type Target struct {
	// Service is always set. Process is set if the target is one specific process.
	Service, Process string
	// Next selects one of the service's processes in round-robin order.
	Next bool
}

var targetPattern = regexp.MustCompile(`^(next )?([a-z]+)(-[1-9][0-9]?)?$`)

// UnmarshalText implements encoding.TextUnmarshaler.
func (t *Target) UnmarshalText(text []byte) error {
	m := targetPattern.FindStringSubmatch(string(text))
	if m == nil || !slices.Contains(services, m[2]) || (m[1] != "" && m[3] != "") {
		return fmt.Errorf("invalid target %q: expected SERVICE, SERVICE-N or next SERVICE, where SERVICE is one of %s",
			text, strings.Join(services, ", "))
	}
	*t = Target{Service: m[2], Next: m[1] != ""}
	if m[3] != "" || t.Service == "nats" || t.Service == "postgres" {
		t.Process = m[2] + m[3]
		t.Next = false
	}
	return nil
}

// String returns the target in scenario syntax.
func (t Target) String() string {
	switch {
	case t.Process != "":
		return t.Process
	case t.Next:
		return "next " + t.Service
	}
	return t.Service
}

// Link selects the connections from one target to another.
type Link struct{ From, To Target }

// UnmarshalText implements encoding.TextUnmarshaler.
func (l *Link) UnmarshalText(text []byte) error {
	from, to, ok := strings.Cut(string(text), " to ")
	if !ok {
		return fmt.Errorf("invalid link %q: expected CLIENT to SERVER", text)
	}
	return errors.Join(l.From.UnmarshalText([]byte(from)), l.To.UnmarshalText([]byte(to)))
}

// String returns the link in scenario syntax.
func (l Link) String() string { return l.From.String() + " to " + l.To.String() }

// Action returns the step's action. The step must be valid.
func (s *Step) Action() Action { return s.actions()[0] }

// Target returns the affected processes, or the zero Target for Cut and Hold.
func (s *Step) Target() Target {
	for _, t := range []Target{s.Kill, s.Pause, s.Roll, s.Add, s.Remove} {
		if t != (Target{}) {
			return t
		}
	}
	return Target{}
}

// Link returns the link affected by Cut or Hold, and otherwise the zero Link.
func (s *Step) Link() Link {
	if s.Cut != (Link{}) {
		return s.Cut
	}
	return s.Hold
}

// String returns the action and its target.
func (s *Step) String() string {
	if s.Link() != (Link{}) {
		return string(s.Action()) + " " + s.Link().String()
	}
	return string(s.Action()) + " " + s.Target().String()
}

func (s *Step) actions() []Action {
	var set []Action
	for _, candidate := range []struct {
		action Action
		set    bool
	}{
		{Kill, s.Kill != Target{}},
		{Pause, s.Pause != Target{}},
		{Roll, s.Roll != Target{}},
		{Add, s.Add != Target{}},
		{Remove, s.Remove != Target{}},
		{Cut, s.Cut != Link{}},
		{Hold, s.Hold != Link{}},
	} {
		if candidate.set {
			set = append(set, candidate.action)
		}
	}
	return set
}

func (s *Step) check() error {
	set := s.actions()
	if len(set) != 1 {
		return errors.New("set exactly one action: kill, pause, roll, add, remove, cut or hold")
	}
	hasDuration := set[0] == Pause || set[0] == Cut || set[0] == Hold
	switch {
	case s.At < 0 || s.Every < 0 || s.At+s.Every == 0:
		return errors.New(`set "at" or "every" to a positive duration`)
	case s.Every > 0 && s.Every < minInterval:
		return fmt.Errorf(`"every" must be at least %s`, minInterval)
	case hasDuration && s.For <= 0:
		return fmt.Errorf(`%s requires "for"`, set[0])
	case !hasDuration && s.For != 0:
		return fmt.Errorf(`%s does not accept "for"`, set[0])
	case s.Probe && s.Link() == (Link{}):
		return errors.New(`only cut and hold accept "probe"`)
	case s.Every > 0 && s.For >= s.Every:
		return errors.New(`"for" must be shorter than "every"`)
	case s.Target().Service == "postgres" && set[0] != Kill:
		return errors.New("postgres can only be killed")
	}
	return nil
}

// Times returns the step's start times within a run of the given duration.
func (s *Step) Times(duration time.Duration) []time.Duration {
	first := cmp.Or(s.At, s.Every)
	var times []time.Duration
	for at := first; at < duration; at += s.Every {
		times = append(times, at)
		if s.Every == 0 {
			break
		}
	}
	return times
}
