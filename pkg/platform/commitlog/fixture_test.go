package commitlog

import (
	"context"
	"errors"
	"log/slog"
	"sync"
	"testing"

	"github.com/jackc/pgx/v5"
	"github.com/jackc/pgx/v5/pgxpool"
	"github.com/stretchr/testify/require"
	"go.uber.org/goleak"

	"github.com/apiary-relay/apiary/pkg/model/tenant"
	"github.com/apiary-relay/apiary/pkg/nostr"
	"github.com/apiary-relay/apiary/pkg/nostr/wire"
	"github.com/apiary-relay/apiary/pkg/testkit/nostrtest"
	"github.com/apiary-relay/apiary/pkg/testkit/pgtest"
	busv1 "github.com/apiary-relay/apiary/proto/gen/apiary/bus/v1"
)

func TestMain(m *testing.M) { goleak.VerifyTestMain(m) }

var errUnavailable = errors.New("unavailable")

// fixture has communities 1 and 2, and one consumer, "audit", that reads events and audit records.
type fixture struct {
	Consumer
	t      *testing.T
	admin  *pgxpool.Pool
	ingest *pgxpool.Pool
}

func newFixture(t *testing.T) *fixture {
	t.Helper()
	f := &fixture{t: t, admin: pgtest.New(t), ingest: pgtest.NewAs(t, "apiary_ingest")}
	f.Consumer = Consumer{Name: "audit", DB: pgtest.NewAs(t, "apiary_audit"), Log: slog.New(slog.DiscardHandler)}
	f.exec(`DELETE FROM commitlog.consumers WHERE name <> 'audit';
INSERT INTO ingest.communities DEFAULT VALUES; INSERT INTO ingest.communities DEFAULT VALUES`)
	return f
}

func (f *fixture) exec(sql string, args ...any) {
	f.t.Helper()
	_, err := f.admin.Exec(f.t.Context(), sql, args...)
	require.NoError(f.t, err)
}

func (f *fixture) count(table string) (n int) {
	f.t.Helper()
	require.NoError(f.t, f.admin.QueryRow(f.t.Context(), `SELECT count(*) FROM commitlog.`+table).Scan(&n))
	return n
}

func (f *fixture) send(queue func(*pgx.Batch)) {
	f.t.Helper()
	b := &pgx.Batch{}
	queue(b)
	require.NoError(f.t, f.ingest.SendBatch(f.t.Context(), b).Close())
}

// event returns an event with the given content. Consumers do not check signatures.
func event(content string) Event {
	e := &nostr.Event{Kind: nostr.KindChat, CreatedAt: 1, Content: content, Tags: nostr.Tags{{"h", "general"}}}
	copy(e.ID[:], content)
	return Event{Event: e, JSON: nostrtest.Raw(e)}
}

// commit appends one event for each content.
func (f *fixture) commit(community tenant.ID, contents ...string) {
	f.t.Helper()
	l := &Log{Community: community}
	for _, content := range contents {
		l.Events = append(l.Events, event(content))
	}
	f.send((&Append{Logs: []*Log{l}}).Queue)
	require.True(f.t, l.Appended)
}

// audit queues one row with a record for each action.
func (f *fixture) audit(community tenant.ID, actions ...string) {
	f.t.Helper()
	var records []*busv1.AuditRecord
	for _, action := range actions {
		records = append(records, &busv1.AuditRecord{Community: int64(community), Action: action})
	}
	f.send(func(b *pgx.Batch) { require.NoError(f.t, QueueAudit(b, records...)) })
}

func (f *fixture) poll() work {
	f.t.Helper()
	w, err := f.read(f.t.Context(), nil, true)
	require.NoError(f.t, err)
	return w
}

// next reads a community's next batch, or returns nil.
func (f *fixture) next(community tenant.ID) *Batch {
	f.t.Helper()
	w, err := f.read(f.t.Context(), []tenant.ID{community}, false)
	require.NoError(f.t, err)
	return w.batches[community]
}

// receive processes a community's next batch and returns the names of the messages of each call to
// handle that succeeded. handle may be nil.
func (f *fixture) receive(community tenant.ID, handle func(*Batch) error) (received []string) {
	f.t.Helper()
	b := f.next(community)
	if b == nil {
		return nil
	}
	replica := f.Consumer
	replica.Handle = func(_ context.Context, b *Batch) error {
		if handle != nil {
			if err := handle(b); err != nil {
				return err
			}
		}
		received = append(received, names(b)...)
		return nil
	}
	_, err := replica.process(f.t.Context(), b)
	require.NoError(f.t, err)
	return received
}

// advance moves the cursor past b as a handler would.
func (f *fixture) advance(b *Batch) error {
	return pgx.BeginFunc(f.t.Context(), f.DB, func(tx pgx.Tx) error { return b.Advance(f.t.Context(), tx) })
}

// start runs a replica until the test ends.
func (f *fixture) start() {
	replica := f.Consumer
	var running sync.WaitGroup
	f.t.Cleanup(running.Wait)
	running.Go(func() { _ = replica.Run(f.t.Context(), func() {}) })
}

// names returns the content of each event and the action of each audit record.
func names(b *Batch) (list []string) {
	for _, m := range b.Messages {
		name := m.Audit.GetAction()
		if e, err := wire.DecodeEvent(m.Envelope.GetRaw(), wire.Limits{}); err == nil {
			name = e.Content
		}
		list = append(list, name)
	}
	return list
}
