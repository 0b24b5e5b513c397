package sdk

import (
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/apiary-relay/apiary/pkg/nostr"
)

func TestSign_DatesAVanishRequestAfterABurst(t *testing.T) {
	cfg := Config{URL: "http://localhost", Issuer: nostr.PubKey{7}}
	sender := New(cfg)
	defer sender.Close()
	var last *nostr.Event
	for range 2 * nostr.MaxMessageLead {
		last = NewMessage("den", "secret")
		require.NoError(t, sender.Sign(last))
	}
	nextRun := New(cfg) // each CLI command has its own Client
	defer nextRun.Close()
	request := &nostr.Event{Kind: nostr.KindVanish}
	require.NoError(t, nextRun.Sign(request))
	require.GreaterOrEqual(t, request.CreatedAt, last.CreatedAt)
}

func TestReply_AnswersTheRootInAChannel(t *testing.T) {
	own := nostr.ID{1}
	author := nostr.PubKey{7}
	root := nostr.ID{2}.String()
	other := nostr.ID{3}.String()
	for _, c := range []struct {
		tags nostr.Tags
		want string
	}{
		{nil, own.String()},
		{nostr.Tags{{"e", root, "", "root"}}, own.String()}, // the relay does not take this for a reply
		{nostr.Tags{{"e", root, "", "reply"}}, root},
		{nostr.Tags{{"e", root, "", "root"}, {"e", other, "", "reply"}}, root},
	} {
		for _, k := range []nostr.Kind{nostr.KindChat, nostr.KindForumComment} {
			to := &nostr.Event{ID: own, PubKey: author, Kind: k, Tags: append(nostr.Tags{{"h", "den"}}, c.tags...)}
			require.Equal(t, &nostr.Event{
				Kind: k, Content: "text", Tags: nostr.Tags{{"h", "den"}, {"e", c.want, "", "reply"}, {"p", author.String()}},
			}, Reply(to, "text"))
		}
	}
}

func TestReply_TagsRootAndParentOfANote(t *testing.T) {
	note := &nostr.Event{ID: nostr.ID{1}, Kind: nostr.KindText}
	root := nostr.Tag{"e", note.ID.String(), "", "root"}
	first := Reply(note, "first")
	first.ID = nostr.ID{2}
	require.Equal(t, nostr.KindText, first.Kind)
	require.Equal(t, nostr.Tags{root, {"e", note.ID.String(), "", "reply"}}, first.Tags)
	require.Equal(t, nostr.Tags{root, {"e", first.ID.String(), "", "reply"}}, Reply(first, "second").Tags)
}

func TestBuilders_ReferenceTarget(t *testing.T) {
	message := &nostr.Event{ID: nostr.ID{1}, PubKey: nostr.PubKey{7}, Kind: nostr.KindChat, Tags: nostr.Tags{{"h", "den"}}}
	note := &nostr.Event{ID: nostr.ID{2}, PubKey: nostr.PubKey{7}, Kind: nostr.KindText}
	one, two, author := message.ID.String(), note.ID.String(), message.PubKey.String()

	require.Equal(t, &nostr.Event{
		Kind: nostr.KindReaction, Tags: nostr.Tags{{"h", "den"}, {"e", one}, {"p", author}, {"k", "9"}}, Content: "🐝",
	}, React(message, "🐝"))
	require.Equal(t, nostr.Tags{{"e", two}, {"p", author}, {"k", "1"}}, React(note, "+").Tags)

	edit, err := Edit(message, "better")
	require.NoError(t, err)
	require.Equal(t, &nostr.Event{
		Kind: nostr.KindMessageEdit, Tags: nostr.Tags{{"h", "den"}, {"e", one}}, Content: "better",
	}, edit)
	_, err = Edit(note, "better")
	require.ErrorContains(t, err, "only channel messages")

	require.Equal(t, &nostr.Event{Kind: nostr.KindDeletion, Tags: nostr.Tags{{"h", "den"}, {"e", one}, {"k", "9"}}},
		Delete(message, message.PubKey, ""))
	require.Equal(t, &nostr.Event{
		Kind: nostr.KindDeleteEvent, Tags: nostr.Tags{{"h", "den"}, {"e", one}}, Content: "spam",
	}, Delete(message, nostr.PubKey{9}, "spam"))
	require.Equal(t, nostr.KindDeletion, Delete(note, nostr.PubKey{9}, "").Kind, "NIP-29 applies only in channels")

	require.Equal(t, &nostr.Event{
		Kind: nostr.KindReport, Tags: nostr.Tags{{"e", one, "spam"}, {"p", author}}, Content: "again",
	}, Report(message, "spam", "again"))
}
