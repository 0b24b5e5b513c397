package company

import (
	"errors"
	"fmt"
	"io"
	"strings"

	"github.com/apiary-relay/apiary/tools/internal/summary"
)

const (
	// maxGrowth is the factor by which P14 lets an operation's buffers grow.
	maxGrowth = 3
	// noiseBuffers is the cost below which periodic jobs can decide that factor.
	noiseBuffers = 200
)

// report holds all measurements.
type report struct {
	small, large results
	shares       shares
	desktop      cost
}

// count is a measurement in the larger company that has a maximum.
type count struct {
	Name  string  `json:"name"`
	Value float64 `json:"value"`
	Max   float64 `json:"max"`
	// timed is true if a slow machine raises the value.
	timed bool
}

func (r *report) counts() []count {
	c := r.large.costs
	var search float64
	for name, cost := range c {
		if strings.HasPrefix(name, searchPrefix) {
			search = max(search, cost.Buffers)
		}
	}
	return []count{
		{"Members who miss a channel, %", 100 * (1 - r.large.seeChannels), 0, false},
		{"Members who cannot be found, %", 100 * (1 - r.large.found), 0, false},
		{"Bytes to start the web app", c[opStart].Bytes, 300_000, false},
		{"The same, relative to the small company", c[opStart].Bytes / r.small.costs[opStart].Bytes, 1.5, false},
		{"Bytes to all clients for a join, leave or ban", max(
			c[opJoin].Bytes, c[opLeave].Bytes, c[opHire].Bytes, c[opSCIM].Bytes, c[opBan].Bytes), 2_000_000, false},
		{"Buffers for a community join and the rechecks after it", c[opHire].Buffers + c[opAfterHire].rechecks, 3000, false},
		{"Buffers for a join of #everyone", c[opJoin].Buffers, 3000, false},
		{"Buffers for a one-person SCIM PATCH", c[opSCIM].Buffers, 5000, false},
		{"Calls between services for a switch of channel", c[opSwitch].RPCs, 6, false},
		{"Statements for a switch of channel", c[opSwitch].fewestStatements, 12, false},
		{"Buffers for a post that notifies nobody", c[opPost].Buffers, 400, false},
		{"Buffers for a reply that notifies nobody", c[opReply].Buffers, 1000, false},
		{
			"Buffers to start a conversation, relative to the small company",
			c[opConverse].Buffers / r.small.costs[opConverse].Buffers, maxGrowth, false,
		},
		{"Presence events per client when all reconnect", c[opReconnect].Presences, 100, false},
		{"The same with twice as many online", c[opReconnectMore].Presences, 100, false},
		{"The same with every tab visible", c[opReconnectOpen].Presences, 100, false},
		{"Statements to reconnect the web app in a hidden tab", c[opReconnect].Statements, 23, false},
		{"The same in a visible tab, with its page", c[opReconnectOpen].Statements, 32, false},
		{"Statements to start Buzz's desktop app", r.desktop.Statements, 65, false},
		{"Separate access checks among them", r.desktop.checks, 2, false},
		{"Buffers to wake after a day, relative to a cold start", c[opWake].Buffers / c[opStart].Buffers, 2, false},
		{"Buffers for the most expensive search", search, 20_000, false},
		{"Statements per back-to-back lone write", c[opLoneWrite].Statements, 1.3, true},
		{fmt.Sprintf("Seconds until @channel reaches %d devices", r.large.devices), r.large.announcement.Seconds(), 60, true},
		{"One of four fanout replicas' deliveries in a large community, %", 100 * r.shares.Deliveries, 40, false},
		{"One of four fanout replicas' NATS messages for many communities, %", 100 * r.shares.Messages, 40, false},
	}
}

// print writes the tables and the RESULT line. It fails if a count is exceeded that is not timed.
func (r *report) print(out io.Writer) error {
	operations := summary.NewTable(fmt.Sprintf("OPERATION (%d → %d MEMBERS)", r.small.users, r.large.users),
		"STATEMENTS", "BUFFERS", "KB TO ALL CLIENTS", "CPU MS", "")
	growing := []string{}
	for _, name := range r.large.order {
		s := r.small.costs[name]
		l := r.large.costs[name]
		note := ""
		if l.Buffers > max(maxGrowth*s.Buffers, noiseBuffers) {
			note = "grows"
			growing = append(growing, name)
		}
		operations.Addf("%s\t%.1f → %.1f\t%.0f → %.0f\t%.1f → %.1f\t%.0f → %.0f\t%s", name,
			s.Statements, l.Statements, s.Buffers, l.Buffers, s.Bytes/1000, l.Bytes/1000, s.CPU, l.CPU, note)
	}
	verdicts := summary.NewTable("COUNT", "VALUE", "MAXIMUM", "")
	counts := r.counts()
	failed := 0
	var failures []error
	for _, c := range counts {
		verdict := "ok"
		if c.Value > c.Max {
			verdict = "FAILED"
			failed++
			if !c.timed {
				failures = append(failures, fmt.Errorf("%s: %.1f exceeds %g", c.Name, c.Value, c.Max))
			}
		}
		verdicts.Addf("%s\t%.2f\t%.1f\t%s", c.Name, c.Value, c.Max, verdict)
	}
	result := object{
		"counts_failed": failed, "operations": len(r.large.order), "members": r.large.users, "growing": growing,
		"browser_checked": r.large.browserChecked, "fanout_shares": r.shares, "counts": counts,
		"small": r.small.costs, "large": r.large.costs,
	}
	return errors.Join(summary.Print(out, result, operations, verdicts), errors.Join(failures...))
}
