package clientcmd

import (
	"cmp"
	"context"
	"encoding/json"
	"fmt"
	"maps"
	"net/url"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/apiary-relay/apiary/pkg/auditlog"
	"github.com/apiary-relay/apiary/pkg/lifecycle"
	"github.com/apiary-relay/apiary/pkg/nostr/client"
	"github.com/apiary-relay/apiary/services/apiary/internal/command"
)

// auditPollInterval is how often a followed log is checked for new entries.
const auditPollInterval = time.Second

// WithAudit calls fn with a client for the relay's audit log and formats its error for a terminal.
func WithAudit(cfg client.Config, fn func(auditlog.Client) error) error {
	http := client.NewHTTP(cfg)
	defer http.Close()
	if err := fn(auditlog.Client{HTTP: http}); err != nil {
		return &opError{"read audit log", cfg, err}
	}
	return nil
}

// AuditQuery selects audit entries.
type AuditQuery struct {
	// Filter holds parameters of GET /audit/entries. It must not be nil.
	Filter url.Values
	// Limit is the maximum number of existing entries.
	Limit int
	// Follow also selects the entries that are appended later.
	Follow bool
}

// ListAudit prints the latest matching entries, oldest first. With q.Follow, it then prints each
// new entry once, retrying through outages, until ctx is done.
func ListAudit(ctx context.Context, cfg client.Config, q AuditQuery, out Output) error {
	return WithAudit(cfg, func(log auditlog.Client) error {
		p := &auditPrinter{AuditQuery: q, log: log, out: out}
		err := p.printLatest(ctx)
		for err == nil && q.Follow && lifecycle.Sleep(ctx, auditPollInterval) {
			err = retry(ctx, newBackoff(), out.Stderr, func() error {
				if err := p.printNew(ctx); err != nil {
					return &opError{"poll", cfg, err}
				}
				return nil
			})
		}
		if q.Follow && ctx.Err() != nil {
			return nil //nolint:nilerr // cancellation is the normal way to stop
		}
		return err
	})
}

type auditPrinter struct {
	AuditQuery
	log  auditlog.Client
	out  Output
	next int64 // first sequence number that has not been examined
}

// pending returns the query for the entries from p.next to the current end of the log.
func (p *auditPrinter) pending(ctx context.Context) (query url.Values, end int64, err error) {
	_, head, err := p.log.Checkpoint(ctx, nil)
	if err == nil && head.Size < p.next {
		fmt.Fprintf(p.out.Stderr, "warning: the log shrank from %d to %d entries\n", p.next, head.Size)
	}
	query = maps.Clone(p.Filter)
	query.Set("from", strconv.FormatInt(p.next, 10))
	query.Set("to", strconv.FormatInt(head.Size, 10))
	return query, head.Size, err
}

func (p *auditPrinter) printLatest(ctx context.Context) error {
	query, end, err := p.pending(ctx)
	if p.next = end; err != nil || p.Limit == 0 {
		return err
	}
	query.Set("order", "desc")
	query.Set("limit", strconv.Itoa(min(p.Limit, auditlog.MaxPageSize)))
	var lines [][]byte
	for line, err := range p.log.Entries(ctx, query) {
		if err != nil {
			return err
		}
		if lines = append(lines, line); len(lines) == p.Limit {
			break
		}
	}
	if len(lines) == 0 && !p.Follow {
		fmt.Fprintln(p.out.Stderr, "no matching entries")
	}
	for _, line := range slices.Backward(lines) {
		if err := p.print(line); err != nil {
			return err
		}
	}
	return nil
}

func (p *auditPrinter) printNew(ctx context.Context) error {
	query, end, err := p.pending(ctx)
	if err != nil || end == p.next {
		return err
	}
	for line, err := range p.log.Entries(ctx, query) {
		if err == nil {
			err = p.print(line)
		}
		if err != nil {
			return err
		}
	}
	p.next = end
	return nil
}

func (p *auditPrinter) print(line []byte) error {
	var e auditlog.Entry
	if err := json.Unmarshal(line, &e); err != nil {
		return fmt.Errorf("decode audit entry: %w", err)
	}
	text := string(line)
	if !p.out.JSON {
		text = command.Printable(formatEntry(&e))
	}
	if _, err := fmt.Fprintln(p.out.Stdout, text); err != nil {
		return err
	}
	p.next = max(p.next, e.Seq+1)
	return nil
}

// formatEntry returns the sequence number, time, abbreviated actor, action, object and details.
func formatEntry(e *auditlog.Entry) string {
	var b strings.Builder
	fmt.Fprintf(&b, "%d %s %-8.8s %s", e.Seq, e.Time.Format(time.RFC3339), cmp.Or(e.Actor, "-"), e.Action)
	if e.ObjectID != "" {
		fmt.Fprintf(&b, " %s=%s", e.ObjectType, e.ObjectID)
	}
	if e.Channel != "" && e.ObjectType != "channel" {
		fmt.Fprintf(&b, " channel=%s", e.Channel)
	}
	for _, key := range slices.Sorted(maps.Keys(e.Details)) {
		fmt.Fprintf(&b, " %s=%s", key, e.Details[key])
	}
	return b.String()
}
