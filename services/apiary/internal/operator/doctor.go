package operator

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/dustin/go-humanize/english"

	"github.com/apiary-relay/apiary/pkg/api"
	"github.com/apiary-relay/apiary/pkg/clusterstatus"
	"github.com/apiary-relay/apiary/pkg/nostr/client"
	statusv1 "github.com/apiary-relay/apiary/proto/gen/apiary/status/v1"
	"github.com/apiary-relay/apiary/services/apiary/internal/command"
)

const dialTimeout = 10 * time.Second

var errUnhealthy = errors.New("some checks failed")

// Doctor is the doctor command.
type Doctor struct {
	apiFlags `embed:""`
	Relay    string `help:"Public URL of a community, to also test a connection through your proxy." env:"-" placeholder:"URL"`
	Email    string `help:"Address to which each workflow replica sends a test email." env:"-" placeholder:"ADDRESS"`
	Strict   bool   `help:"Fail on warnings as well as errors." env:"-"`

	Ignore []string `help:"Checks whose warnings to omit, such as tls with a service mesh." env:"-" placeholder:"CHECK"`
}

// Run implements command.Command.
func (c *Doctor) Run(ctx context.Context, env command.Env) error {
	if c.Email != "" && (&api.TestEmail{Address: c.Email}).Validate() != nil {
		return command.Usagef("--email must be an address, such as you@example.com")
	}
	dialErr := c.dialRelay(ctx) // first, so that a gateway sees the proxy's headers
	resp, err := c.status(ctx, &statusv1.GetStatusRequest{Diagnose: true, Email: c.Email})
	if err != nil {
		return err
	}
	addError := func(check, problem, remedy string) {
		f := clusterstatus.Error(problem, remedy)
		f.Check = check
		resp.Findings = append(resp.Findings, f)
	}
	if dialErr != nil {
		addError("relay", dialErr.Error(),
			`Check DNS, the certificate and the proxy, and that "apiary community list" shows the host.`)
	}
	if strings.HasPrefix(c.Relay, "ws://") || strings.HasPrefix(c.Relay, "http://") {
		f := clusterstatus.Warning("clients connect without TLS", "Serve the community through a TLS proxy.")
		f.Check = "relay"
		resp.Findings = append(resp.Findings, f)
	}
	if missing := missingServices(resp); len(missing) > 0 {
		addError("replicas", "no response from "+strings.Join(missing, ", "),
			"Check that each service is running and connected to the same NATS cluster as ingest.")
	}
	failed := slices.ContainsFunc(resp.GetFindings(), func(f *statusv1.Finding) bool {
		return f.GetCheck() == clusterstatus.EmailCheck
	})
	if c.Email != "" && resp.GetEmailsSent() == 0 && !failed {
		addError(clusterstatus.EmailCheck, "no workflow replica sent the test email",
			"Set --workflow.smtp-url and --workflow.smtp-from, and restart workflow.")
	}
	slices.SortStableFunc(resp.GetFindings(), func(a, b *statusv1.Finding) int {
		return cmp.Compare(b.GetSeverity(), a.GetSeverity())
	})
	return c.print(env, resp)
}

func (c *Doctor) dialRelay(ctx context.Context) error {
	if c.Relay == "" {
		return nil
	}
	ctx, cancel := context.WithTimeout(ctx, dialTimeout)
	defer cancel()
	conn, err := client.Dial(ctx, client.Config{URL: c.Relay})
	if err == nil {
		conn.Close()
	}
	return err
}

// print writes the findings, and returns an error if they should fail the command.
func (c *Doctor) print(env command.Env, resp *statusv1.GetStatusResponse) error {
	resp.Findings = slices.DeleteFunc(resp.GetFindings(), func(f *statusv1.Finding) bool {
		return f.GetSeverity() == statusv1.Severity_SEVERITY_WARNING && slices.Contains(c.Ignore, f.GetCheck())
	})
	var text strings.Builder
	counts := map[string]int{}
	for _, f := range resp.GetFindings() {
		severity := strings.TrimPrefix(f.GetSeverity().String(), "SEVERITY_")
		counts[severity]++
		lines := []string{fmt.Sprintf("%s %s: %s", severity, f.GetCheck(), f.GetProblem()), "  Fix: " + f.GetRemedy()}
		if len(f.GetReplicas()) > 0 {
			lines = append(lines, "  Reported by: "+clusterstatus.Summarize(f.GetReplicas()))
		}
		for _, line := range append(lines, "") {
			fmt.Fprintln(&text, command.Printable(line))
		}
	}
	if sent := int(resp.GetEmailsSent()); sent > 0 {
		fmt.Fprintf(&text, "The SMTP server accepted %s for %s.\n", english.Plural(sent, "test email", ""), c.Email)
	}
	data, err := clusterstatus.JSON(resp)
	if err != nil {
		return err
	}
	found := english.Plural(counts["ERROR"], "error", "") + " and " + english.Plural(counts["WARNING"], "warning", "")
	err = env.Print(data, "%sChecked %s: %s.", &text, english.Plural(len(resp.GetReplicas()), "replica", ""), found)
	if err == nil && (counts["ERROR"] > 0 || c.Strict && counts["WARNING"] > 0) {
		return errUnhealthy
	}
	return err
}
