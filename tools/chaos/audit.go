package main

import (
	"context"
	"fmt"
	"log/slog"
	"slices"
	"time"

	"github.com/apiary-relay/apiary/pkg/platform/lifecycle"
	"github.com/apiary-relay/apiary/pkg/sdk/auditlog"
	"github.com/apiary-relay/apiary/tools/chaos/internal/checker"
	"github.com/apiary-relay/apiary/tools/chaos/internal/scenario"
	"github.com/apiary-relay/apiary/tools/internal/local"
)

// redeliveryWait exceeds the time for which a frozen replica can hold a cursor. After it, another
// replica has taken over and any duplicates are visible.
const redeliveryWait = 12 * time.Second

// checkAudit fails unless the audit log verifies and has each change in log exactly once. It checks
// only scenarios that disrupt the audit service.
func checkAudit(
	ctx context.Context, opts options, cluster *local.Cluster, s *scenario.Scenario, log *checker.Log,
) error {
	disrupts := func(step scenario.Step) bool { return step.Target().Service == "audit" }
	if opts.from == "" && !slices.ContainsFunc(s.Steps, disrupts) {
		return nil
	}
	auditor, err := cluster.NewAuditor(ctx)
	if err != nil {
		return err
	}
	defer auditor.HTTP.Close()
	var entries []*auditlog.Entry
	for deadline := time.Now().Add(opts.catchUpTimeout); lifecycle.Sleep(ctx, redeliveryWait); {
		if err := auditor.ReadNew(ctx, func(e *auditlog.Entry) { entries = append(entries, e) }); err != nil {
			return err
		}
		switch r := log.CheckAudit(entries); {
		case r.Missing+r.Extra == 0:
			opts.logger.InfoContext(ctx, "audit log verified", slog.Int("entries", len(entries)), slog.Any("changes", r))
			return nil
		case r.Extra > 0 || time.Now().After(deadline):
			return fmt.Errorf("audit log lacks %d of %d changes and has %d extra entries", r.Missing, r.Expected, r.Extra)
		}
	}
	return ctx.Err()
}
