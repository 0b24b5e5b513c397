package fleet

import (
	"net/http"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/apiary-relay/apiary/pkg/nostr"
	"github.com/apiary-relay/apiary/pkg/nostr/wire"
	"github.com/apiary-relay/apiary/pkg/sdk"
)

const searching = "search.queries_per_hour = 72000"

func TestSearch_FollowsTheWeights(t *testing.T) {
	ops := new(fakeRelay).run(t, searching, "search.wide_scope_min_channels = 3").Total().Ops
	for shape, share := range map[string]float64{
		"single_word": 0.2, "multi_word": 0.2, "in_channel": 0.14, "by_author": 0.09, "newest": 0.09, "entity": 0.07,
		"zero_hit": 0.05, "wide_scope": 0.05, "page2": 0.04, "ws_req": 0.04, "filter_only": 0.03,
	} {
		require.InEpsilon(t, 1000*share, ops["search_"+shape].Count, 0.45, shape)
		require.Zero(t, ops["search_"+shape].Errors, shape)
	}
}

func TestSearch_GivesOtherShapesTheShareOfThoseThatDoNotApply(t *testing.T) {
	ops := new(fakeRelay).run(t, searching, desktopApp, "search.weights = {wide_scope = 100, ws_req = 100}").Total().Ops
	require.NotContains(t, ops, "search_wide_scope")
	require.NotContains(t, ops, opSocketSearch)
	require.InEpsilon(t, 1000*0.2/0.91, ops["search_single_word"].Count, 0.2)
}

// published returns the event in a request to the fake relay, or nil.
func published(request string) *nostr.Event {
	raw := strings.TrimSuffix(strings.TrimPrefix(strings.TrimPrefix(request, "/events"), `["EVENT",`), "]")
	event, _ := wire.DecodeEvent([]byte(raw), wire.Limits{})
	return event
}

// indexing returns a relay whose search reflects the latest event after lag.
func indexing(lag time.Duration) *fakeRelay {
	var indexed, latest *nostr.Event
	var changed time.Time
	return &fakeRelay{
		react: func(request string) reaction {
			if event := published(request); event != nil {
				latest = event
				changed = time.Now()
			}
			return reaction{}
		},
		answer: func(filters string) []*nostr.Event {
			if time.Since(changed) >= lag {
				indexed = latest
			}
			if indexed == nil || indexed.Kind == nostr.KindDeletion ||
				!strings.Contains(filters, strings.Fields(indexed.Content)[1]) {
				return nil
			}
			return []*nostr.Event{indexed}
		},
	}
}

func TestVisibility_MeasuresTheLagOfEachChange(t *testing.T) {
	const probing = "search.visibility.probes_per_minute = 3"
	r := indexing(5*time.Second).run(t, probing)
	require.NoError(t, r.Err(), "abort.max_p99_ms does not apply")
	for _, change := range []string{"publish", "edit", "delete"} {
		op := r.Total().Ops[visibilityPrefix+change]
		require.GreaterOrEqual(t, op.Count, int64(2), change)
		require.InEpsilon(t, 5000, op.P50, 0.01, change)
	}
	require.ErrorContains(t, indexing(5*time.Second).run(t, probing, "abort.max_visibility_p95_ms = 4000").Err(),
		"above abort.max_visibility_p95_ms")
	require.ErrorContains(t, indexing(never).run(t, probing, "search.visibility.timeout_secs = 9").Err(),
		"search_visibility_publish failed")
	require.NotContains(t, indexing(0).run(t, probing, "search.visibility.check_edits = false").Total().Ops,
		visibilityPrefix+"edit")
}

func TestRevising_ChangesOnlyLiveMessagesOfTheAuthor(t *testing.T) {
	relay := on(`"kind":40003`, reaction{delay: time.Second})
	r := relay.run(t, "population.agents = 1", "corpus.mode = 'zipf'",
		"human = {messages_per_hour = 3600, edits_per_hour = 3600, deletes_per_hour = 1800}",
		"agent = {events_per_hour = 3600, edits_per_hour = 3600, deletes_per_hour = 1800}")
	require.Empty(t, r.Total().Failures)
	authors := map[string]nostr.PubKey{}
	changes := map[nostr.PubKey]map[nostr.Kind]int{}
	for _, request := range relay.requests {
		event := published(request)
		if event == nil {
			continue
		}
		if event.Kind == nostr.KindChat {
			authors[event.ID.String()] = event.PubKey
			if changes[event.PubKey] == nil {
				changes[event.PubKey] = map[nostr.Kind]int{}
			}
			continue
		}
		target, _ := event.Tags.First("e")
		require.Equal(t, event.PubKey, authors[target])
		changes[event.PubKey][event.Kind]++
		if event.Kind == nostr.KindDeletion {
			delete(authors, target)
		}
	}
	require.Len(t, changes, 2)
	for _, counts := range changes {
		require.Greater(t, counts[nostr.KindMessageEdit], 5)
		require.Greater(t, counts[nostr.KindDeletion], 5)
	}
}

func TestRevising_ExpectsNoDeliveryOfADeletedMessage(t *testing.T) {
	relay := &fakeRelay{copies: func(int) []time.Duration { return nil }}
	total := relay.run(t, "human = {messages_per_hour = 360, deletes_per_hour = 360000}").Total()
	require.Positive(t, total.Ops["delete"].Count)
	require.Equal(t, total.Ops["message"].Count-total.Ops["delete"].Count, total.Lost)
}

func TestTurn_ReadsTheThreadOfItsPrompt(t *testing.T) {
	root := &nostr.Event{ID: nostr.ID{1}, Kind: nostr.KindChat, Tags: nostr.Tags{{"h", "c"}}}
	var replies []*nostr.Event
	for i := range byte(contextReplies + 1) {
		replies = append(replies, sdk.Reply(root, ""))
		replies[i].ID = nostr.ID{2, i}
	}
	relay := on(`"kind":7`, reaction{status: http.StatusBadRequest, reject: "duplicate: reaction already exists"})
	relay.answer = func(filters string) []*nostr.Event {
		if strings.Contains(filters, `"kinds":[7]`) {
			return nil
		}
		return replies
	}
	total := relay.run(t, "population = {humans = 0, agents = 1}", "agent.turn = {per_hour = 3600, mean_secs = 5}").Total()
	require.Empty(t, total.Failures)
	turns := len(relay.matching(`"kinds":[39000]`))
	require.Greater(t, turns, 3)
	require.Len(t, relay.matching("/count"), turns)
	require.EqualValues(t, 6*turns, total.Ops["turn_context"].Count)
	require.EqualValues(t, 2*turns, total.Ops["turn_reaction"].Count)
}
