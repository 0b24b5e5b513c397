package model_test

import (
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/apiary-relay/apiary/pkg/model/origin"
	"github.com/apiary-relay/apiary/pkg/nostr"
	"github.com/apiary-relay/apiary/pkg/nostr/kind"
	"github.com/apiary-relay/apiary/pkg/testkit/nostrtest"
)

func TestOrigin_KeepsEveryStep(t *testing.T) {
	t.Parallel()
	mal := nostrtest.PubKey("mal")
	agent := nostrtest.PubKey("agent")
	session := origin.Step{Means: origin.Session, Credential: "0a", Person: mal}
	turn := origin.Step{Means: origin.Agent, Credential: "0b", Person: mal, Instance: agent.String()}
	o := origin.New(session).Then(turn)
	require.Equal(t, []origin.Step{session, turn}, o.Steps())
	require.Equal(t, []nostr.PubKey{mal, mal, agent}, o.Parties())
	require.Empty(t, o.Session(), "the turn made the write")
	require.Equal(t, "0a", o.Chain().Session())
}

func TestOf_RestoresTheAuthorOfACompactOrigin(t *testing.T) {
	t.Parallel()
	ev := &nostr.Event{PubKey: nostrtest.PubKey("vera")}
	o := origin.New(origin.Step{Means: origin.Session, Credential: "0a", Person: ev.PubKey})
	require.EqualValues(t, "session:0a", o.Compact(ev.PubKey))
	require.Equal(t, o, origin.Of(ev, o.Compact(ev.PubKey)))
}

// A webhook's caller chooses the depth.
func TestAtDepth_IsBounded(t *testing.T) {
	t.Parallel()
	require.Len(t, origin.New(origin.Step{Means: origin.Workflow}).AtDepth(1<<30).Steps(), origin.MaxDepth)
}

func TestOf_IgnoresATagThatAnyoneCanSet(t *testing.T) {
	t.Parallel()
	ev := &nostr.Event{Kind: nostr.KindForumPost, PubKey: nostrtest.PubKey("mal"), Tags: nostr.Tags{
		{"p", nostrtest.PubKey("vera").String()}, {kind.WorkflowTag, "id"},
	}}
	require.Equal(t, origin.Step{Means: origin.Key, Person: ev.PubKey}, origin.Of(ev, "").Last())
}
