package write_test

import (
	"context"
	"fmt"
	"sync"
	"testing"

	"github.com/stretchr/testify/require"
	"golang.org/x/sync/errgroup"

	"github.com/apiary-relay/apiary/pkg/model/audit"
	"github.com/apiary-relay/apiary/pkg/nostr"
	"github.com/apiary-relay/apiary/pkg/testkit/nostrtest"
	"github.com/apiary-relay/apiary/services/ingest/internal/storetest"
	"github.com/apiary-relay/apiary/services/ingest/internal/write/command"
	"github.com/apiary-relay/apiary/services/ingest/internal/write/events"
	"github.com/apiary-relay/apiary/services/ingest/internal/write/policy"
	"github.com/apiary-relay/apiary/services/ingest/internal/write/txn"
)

// addressableKind is a channel-scoped, addressable command kind.
const addressableKind nostr.Kind = 30620

// echoHandler accepts every command and responds with its content.
func echoHandler() command.Handler[string] {
	return command.Handler[string]{
		Kind:    addressableKind,
		Parse:   func(ve *policy.ValidatedEvent) (string, policy.Verdict) { return ve.Event.Content, policy.Verdict{} },
		Execute: func(_ context.Context, _ *txn.Tx, content string) (policy.Verdict, error) { return echo(content), nil },
		Action:  "test.executed",
		Object:  func(_ *txn.Tx, content string) audit.Object { return audit.Object{Type: "test", ID: content} },
	}
}

func echo(content string) policy.Verdict { return policy.Response(map[string]any{"content": content}) }

// newCommandFixture returns a fixture with the channels "one" and "two", in which h is the only command.
func newCommandFixture(t *testing.T, h command.Handler[string]) *storetest.Fixture {
	t.Helper()
	f := storetest.New(t)
	f.CreateChannel("one")
	f.CreateChannel("two")
	*f.Commands = command.Registry{}
	f.Commands.Register(h)
	return f
}

func version(f *storetest.Fixture, h string, createdAt int64, content string) *policy.ValidatedEvent {
	return f.ValidatedEvent("alice", nostrtest.Kind(addressableKind), nostrtest.Tag("d", "x"),
		nostrtest.Channel(h), nostrtest.CreatedAt(createdAt), nostrtest.Content(content))
}

// executed returns the contents of the commands that were executed and committed.
func executed(f *storetest.Fixture) (contents []string) {
	for _, r := range f.AuditRecords() {
		if r.GetObjectType() == "test" {
			contents = append(contents, r.GetObjectId())
		}
	}
	return contents
}

func TestRegister_PanicsOnInvalidHandler(t *testing.T) {
	type handler = command.Handler[string]
	for _, tt := range []struct {
		name   string
		change func(*handler)
		want   string
	}{
		{"ordinary kind", func(h *handler) { h.Kind = 1 }, "does not list it as a command"},
		{"duplicate kind", func(h *handler) { h.Kind = addressableKind }, "already registered"},
		{"no Parse", func(h *handler) { h.Parse = nil }, "missing Parse"},
		{"no Execute", func(h *handler) { h.Execute = nil }, "or Execute"},
		{"no Action", func(h *handler) { h.Action = "" }, "missing audit Action"},
		{"no Object", func(h *handler) { h.Object = nil }, "or Object"},
		{"scope named like a channel", func(h *handler) { h.Rules.Scope = "general" }, "a scope must not"},
	} {
		t.Run(tt.name, func(t *testing.T) {
			r, h := &command.Registry{}, echoHandler()
			r.Register(h)
			h.Kind = nostr.KindPutUser
			tt.change(&h)
			defer func() { require.Contains(t, fmt.Sprint(recover()), tt.want) }()
			r.Register(h)
		})
	}
}

func TestAddressable_StaleVersionDoesNotFailBatch(t *testing.T) {
	f := newCommandFixture(t, echoHandler())
	current := version(f, "one", 2, "current")
	require.Equal(t, `response:{"content":"current"}`, f.Submit(current).Message)

	verdicts, _ := f.Commit(version(f, "one", 1, "stale"), f.ValidatedEvent("bob"))
	require.Equal(t, []policy.Verdict{policy.StaleCommand, {}}, verdicts)
	require.Equal(t, policy.Processed, f.Submit(current))

	// On a tie the lower ID wins.
	low, high := version(f, "one", 3, "a"), version(f, "one", 3, "b")
	if storetest.HexID(low) > storetest.HexID(high) {
		low, high = high, low
	}
	require.True(t, f.Submit(high).Accepted())
	require.True(t, f.Submit(low).Accepted())
	require.Equal(t, policy.StaleCommand, f.Submit(high))

	require.Equal(t, []string{"current", high.Event.Content, low.Event.Content}, executed(f))
	require.Equal(t, 1, f.Count(`SELECT count(*) FROM ingest.events WHERE kind = $1`, addressableKind))
}

func TestAddressable_RejectedVersionKeepsStoredOne(t *testing.T) {
	h := echoHandler()
	h.Execute = func(_ context.Context, _ *txn.Tx, content string) (policy.Verdict, error) {
		if content == "bad" {
			return policy.Invalid("bad"), nil
		}
		return policy.Verdict{}, nil
	}
	f := newCommandFixture(t, h)
	good := version(f, "one", 1, "good")
	f.MustAccept(good)
	verdicts, _ := f.Commit(version(f, "one", 3, "bad"), f.ValidatedEvent("bob"))
	require.Equal(t, []policy.Verdict{policy.Invalid("bad"), {}}, verdicts)
	require.Equal(t, "one", f.StoredIn(good))
	f.MustAccept(version(f, "one", 2, "better"))
}

func TestAddressable_ConcurrentStaleVersionWaits(t *testing.T) {
	started, resume := make(chan struct{}, 2), make(chan struct{})
	release := sync.OnceFunc(func() { close(resume) })
	defer release()
	h := echoHandler()
	h.Execute = func(context.Context, *txn.Tx, string) (policy.Verdict, error) {
		started <- struct{}{}
		<-resume
		return policy.Verdict{}, nil
	}
	f := newCommandFixture(t, h)
	var group errgroup.Group
	commit := func(ve *policy.ValidatedEvent, result *events.Result) {
		group.Go(func() (err error) {
			*result, err = f.Events.Commit(t.Context(), []*policy.ValidatedEvent{ve})
			return err
		})
	}
	var current, stale events.Result
	commit(version(f, "one", 2, "current"), &current)
	<-started
	commit(version(f, "two", 1, "stale"), &stale)
	f.AwaitWaiters(1)
	release()
	require.NoError(t, group.Wait())
	require.Equal(t, []policy.Verdict{{}}, current.Verdicts)
	require.Equal(t, []policy.Verdict{policy.StaleCommand}, stale.Verdicts)
	require.Empty(t, started, "the stale version must not execute")
}
