package chat_test

import (
	"fmt"
	"strconv"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/apiary-relay/apiary/pkg/nostr"
	"github.com/apiary-relay/apiary/pkg/nostr/nipsl"
	"github.com/apiary-relay/apiary/pkg/testkit/nostrtest"
	"github.com/apiary-relay/apiary/pkg/testkit/prereq"
	"github.com/apiary-relay/apiary/services/ingest/internal/chat/later"
	"github.com/apiary-relay/apiary/services/ingest/internal/storetest"
	"github.com/apiary-relay/apiary/services/ingest/internal/write/policy"
)

// laterFixture has the channel "hall", and a clock that the test moves.
type laterFixture struct {
	*storetest.Fixture
	store *later.Store
	now   int64
}

func newLaterFixture(t *testing.T) *laterFixture {
	t.Helper()
	f := &laterFixture{Fixture: storetest.New(t).WithKey(), now: time.Now().Unix()}
	f.Signer.Now = func() time.Time { return time.Unix(f.now, 0) }
	f.store = &later.Store{Signer: f.Signer}
	f.store.Register(f.Commands)
	f.CreateChannel("hall")
	return f
}

// schedule has Bob schedule message number n in the given number of seconds.
func (f *laterFixture) schedule(n int, delay int64, change ...func(*nostr.Event)) policy.Verdict {
	message := nostrtest.Event(f.T, "bob", nostrtest.Kind(nostr.KindChat), nostrtest.Channel("hall"),
		nostrtest.Content(strconv.Itoa(n)), nostrtest.CreatedAt(f.now+delay))
	for _, apply := range change {
		apply(message)
	}
	return f.Submit(f.Command(f.Community, "bob", nostr.KindSendLater, nostrtest.Content(string(nostrtest.Raw(message))),
		nostrtest.Tag("d", fmt.Sprintf("%032x", n)), nostrtest.Tag("generation", "1"),
		nostrtest.Tag("not_before", strconv.FormatInt(f.now+delay, 10))))
}

// release moves the clock, and returns the number of messages in the channel.
func (f *laterFixture) release(seconds int64) int {
	f.now += seconds
	_, err := f.store.Release(f.T.Context(), 2*nipsl.MaxPending)
	require.NoError(f.T, err)
	return len(f.ChannelEvents("hall", nostr.KindChat))
}

func (f *laterFixture) statuses(text string) int {
	return f.Count(`SELECT count(*) FROM ingest.events
WHERE kind = 30361 AND expires_at > extract(epoch FROM now()) AND position($1::bytea IN body) > 0`, []byte(text))
}

func (f *laterFixture) keptTexts() int {
	return f.Count(`SELECT count(*) FROM ingest.events WHERE kind = 30360 AND expires_at > extract(epoch FROM now())`)
}

func TestSendLater_PostsOnlyWithinTheWindow(t *testing.T) {
	f := newLaterFixture(t)
	require.Zero(t, f.schedule(1, 100))
	require.Zero(t, f.schedule(2, 200))
	require.Zero(t, f.release(99))
	require.Equal(t, 1, f.release(1))
	require.Equal(t, 1, f.release(101+nipsl.ReleaseWindow))
	require.Equal(t, 1, f.statuses("missed"))
	require.Equal(t, 1, f.keptTexts())
}

func TestSendLater_RefusesAMessageThatItCouldNotPost(t *testing.T) {
	f := newLaterFixture(t)
	resign := func(change func(*nostr.Event), author string) func(*nostr.Event) {
		return func(ev *nostr.Event) {
			change(ev)
			require.NoError(t, ev.Sign(nostrtest.Key(author)))
		}
	}
	for want, change := range map[string]func(*nostr.Event){
		"message: ":            func(ev *nostr.Event) { ev.Sig[0]++ },
		"same author":          resign(func(*nostr.Event) {}, "owner"),
		"must equal":           resign(func(ev *nostr.Event) { ev.CreatedAt++ }, "bob"),
		"only kind 9":          resign(func(ev *nostr.Event) { ev.Kind = nostr.KindDeleteChannel }, "bob"),
		"not a channel member": resign(func(ev *nostr.Event) { ev.Tags = nostr.Tags{{"h", "missing"}} }, "bob"),
	} {
		require.Contains(t, f.schedule(1, 100, change).Message, want)
	}
	require.Contains(t, f.schedule(1, -nipsl.MaxLag-1).Message, "in the past")
	require.Contains(t, f.schedule(1, nipsl.MaxDelay+1).Message, "too far")
	require.Zero(t, f.Count(`SELECT count(*) FROM ingest.scheduled_sends`))
}

func TestSendLater_FailsWhatAnEarlierReleaseHasStored(t *testing.T) {
	f := newLaterFixture(t)
	require.Zero(t, f.schedule(1, 100))
	f.Exec(`DELETE FROM ingest.scheduled_sends WHERE community_id = $1`)
	f.Exec(`SELECT public.convert_00760($1)`)
	require.Zero(t, f.release(0))
	require.Equal(t, 1, f.statuses("failed"))
	require.Equal(t, 1, f.keptTexts())
	require.Zero(t, f.release(100))
}

func TestSendLater_LimitsPendingAndEndedSends(t *testing.T) {
	prereq.Slow(t)
	f := newLaterFixture(t)
	for n := range nipsl.MaxPending {
		require.Zero(t, f.schedule(n, 100))
	}
	require.Contains(t, f.schedule(nipsl.MaxPending, 100).Message, "quota exceeded")
	require.Zero(t, f.release(101+nipsl.ReleaseWindow))
	require.Zero(t, f.schedule(nipsl.MaxPending, 100))
	require.Zero(t, f.release(101+nipsl.ReleaseWindow))
	require.Equal(t, nipsl.MaxPending, f.keptTexts())
	require.Equal(t, nipsl.MaxPending+1, f.statuses("missed"))
}
