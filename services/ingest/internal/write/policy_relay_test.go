package write_test

import (
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/apiary-relay/apiary/pkg/nostr"
	"github.com/apiary-relay/apiary/pkg/nostr/kind"
	"github.com/apiary-relay/apiary/pkg/testkit/nostrtest"
	"github.com/apiary-relay/apiary/services/ingest/internal/write/policy"
)

func TestCheck_ReservesTheMarksOfAutomation(t *testing.T) {
	alice := nostrtest.PubKey("alice").String()
	bob := nostrtest.PubKey("bob").String()
	relayOnly := func(name string) policy.Verdict {
		return policy.Restricted("only the relay may set the " + name + " tag")
	}
	notAuthor := policy.Restricted("the " + kind.AssistantTag + " tag must name the event's author")
	for name, c := range map[string]struct {
		tag  nostr.Tag
		want policy.Verdict
	}{
		"webhook":                    {nostr.Tag{kind.WebhookTag, "CI", alice}, relayOnly(kind.WebhookTag)},
		"notice":                     {nostr.Tag{kind.NoticeTag, kind.PushNotice}, relayOnly(kind.NoticeTag)},
		"workflow":                   {nostr.Tag{kind.WorkflowTag, "deploy"}, relayOnly(kind.WorkflowTag)},
		"own assistant":              {nostr.Tag{kind.AssistantTag, "Chat", alice}, policy.Verdict{}},
		"another person's assistant": {nostr.Tag{kind.AssistantTag, "Chat", bob}, notAuthor},
		"nobody's assistant":         {nostr.Tag{kind.AssistantTag, "Chat"}, notAuthor},
		"assistant of two":           {nostr.Tag{kind.AssistantTag, "Chat", alice, bob}, notAuthor},
	} {
		t.Run(name, func(t *testing.T) {
			ev := nostrtest.Event(t, "alice", nostrtest.Kind(nostr.KindChat), nostrtest.Channel("hall"),
				nostrtest.Tag(c.tag...))
			by := submission("alice")
			_, v := policy.Check(by, ev, limits, now)
			require.Equal(t, c.want, v)
			by.RelaySigned = true
			_, v = policy.Check(by, ev, limits, now)
			require.Zero(t, v)
		})
	}
}

func TestDeleters_NamesALimitedNumberOfRecipients(t *testing.T) {
	const limit = 16
	wrap := &policy.ValidatedEvent{Event: &nostr.Event{Kind: nostr.KindGiftWrap}}
	for i := range byte(limit + 1) {
		wrap.Event.Tags = append(wrap.Event.Tags, nostr.Tag{"p", nostr.PubKey{i + 1}.String()})
	}
	require.Len(t, wrap.Deleters(), 1+limit)
}
