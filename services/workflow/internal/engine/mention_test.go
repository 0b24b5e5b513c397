package engine

import (
	"context"
	"fmt"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"
	"google.golang.org/grpc"

	"github.com/apiary-relay/apiary/pkg/nostr"
	"github.com/apiary-relay/apiary/pkg/testkit/nostrtest"
	ingestv1 "github.com/apiary-relay/apiary/proto/gen/apiary/ingest/v1"
)

// ResolveMentions acts like an ingest whose channels have the members @owner and @bob.
func (f *fixture) ResolveMentions(
	_ context.Context, req *ingestv1.ResolveMentionsRequest, _ ...grpc.CallOption,
) (*ingestv1.ResolveMentionsResponse, error) {
	resp := &ingestv1.ResolveMentionsResponse{}
	for _, name := range []string{"owner", "bob"} {
		if strings.Contains(req.GetText(), "@"+name) {
			resp.Tags = append(resp.Tags, &ingestv1.OverlayTag{Values: []string{"p", nostrtest.PubKey(name).String()}})
		}
	}
	return resp, nil
}

// Buzz's agents take the tag for the owner's instruction, so a caller's text must not cause it.
func TestSendMessage_MarksOnlyAWrittenMentionOfTheOwner(t *testing.T) {
	f := newFixture(t)
	for text, want := range map[string][]string{
		"@owner, see": {owner.String()}, "@bob, see": nil, "@{{inputs.who}}, see": nil,
	} {
		hook := f.create("on: webhook", "{id: a, action: send_message, text: '"+text+"'}")
		hook.Body = []byte(`{"who": "owner"}`)
		f.messages = nil
		f.finish(f.trigger(hook))
		require.Len(t, f.messages, 1)
		var marked []string
		for _, tag := range f.messages[0].GetTags() {
			if values := nostr.Tag(tag.GetValues()); values.Key() == "buzz:workflow-mention" {
				marked = append(marked, values.Value())
			}
		}
		require.Equal(t, want, marked, text)
	}
}

func TestNameFilter_NamesOnlyTheChannelsPeople(t *testing.T) {
	f := newFixture(t)
	outsider := nostrtest.PubKey("outsider")
	hook := f.create("on: webhook",
		"{id: a, action: send_message, text: '{{inputs.a | name}}, {{inputs.b | name}}, {{inputs.c | name}}'}")
	hook.Body = fmt.Appendf(nil, `{"a": %q, "b": %q, "c": "no key"}`, owner, outsider)
	f.exec(`INSERT INTO ingest.names (community_id, pubkey, from_provider, name)
VALUES ($1, $2, false, 'Olga'), ($1, $3, false, 'Hidden')`, hook.Community, owner[:], outsider[:])
	id := f.trigger(hook)
	for f.get(id).Names == nil {
		_, err := f.step(id)
		require.NoError(t, err)
	}
	f.exec(`UPDATE ingest.names SET name = 'Renamed'`) // must not change the message of a later attempt
	f.finish(id)
	require.Len(t, f.messages, 1)
	require.Regexp(t, `^Olga, npub1\w+, no key$`, f.messages[0].GetContent())
}
