package channel_test

import (
	"strconv"
	"testing"

	"pgregory.net/rapid"

	"github.com/apiary-relay/apiary/services/ingest/internal/directory"
	"github.com/apiary-relay/apiary/services/ingest/internal/policy"
	"github.com/apiary-relay/apiary/services/ingest/internal/storetest"
)

func newCircle(names []string) *circle {
	m := &circle{
		members: map[string]bool{}, ids: map[string]string{}, in: map[string][]string{}, hidden: map[string][]string{},
	}
	for _, name := range names {
		m.members[name] = true
	}
	return m
}

// TestConversationsAreAsTheModelSays sends random commands of several keys through two replicas
// while they come and go, and compares the verdicts, who is in what, and what the relay has signed
// with a model, after each.
func TestConversation_MatchesModel(t *testing.T) {
	t.Parallel()
	f := newTalk(t)
	stores := []*storetest.Fixture{f.Replica(), f.Replica()}
	names := []string{"alice", "bob", "carol", "dave"}
	communities := 0
	rapid.Check(t, func(rt *rapid.T) {
		communities++
		f.Community = f.NewCommunity("host-"+strconv.Itoa(communities)+".example", directory.AccessClosed)
		for _, name := range names {
			f.PutMember(f.Community, name, policy.RoleMember)
		}
		m := newCircle(names)
		for range rapid.IntRange(1, 12).Draw(rt, "steps") {
			f.step(rt, m, names, stores[rapid.IntRange(0, 1).Draw(rt, "replica")])
			f.requireCircle(rt, m)
		}
	})
}
