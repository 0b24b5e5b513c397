package ingest_test

import (
	"slices"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/apiary-relay/apiary/pkg/nostr"
	"github.com/apiary-relay/apiary/pkg/platform/config"
	"github.com/apiary-relay/apiary/pkg/platform/fault"
	"github.com/apiary-relay/apiary/pkg/testkit/nostrtest"
	ingestv1 "github.com/apiary-relay/apiary/proto/gen/apiary/ingest/v1"
	"github.com/apiary-relay/apiary/services/ingest/internal/write/policy"
)

func TestPublishAsRelay_AuthorizesAndDeduplicates(t *testing.T) {
	t.Parallel()
	h := newHarness(t)
	r := h.start("a", func(o *options) { o.cfg.RelayKey = config.NewSecret(nostrtest.Key("relay").Hex()) })
	community := h.createCommunity(r, "relay.example", open)
	command := func(kind nostr.Kind, opts ...nostrtest.Option) {
		ev := event(t, "alice", append(opts, nostrtest.Kind(kind), nostrtest.Channel("ops"))...)
		h.openStream(r).mustAccept(submitAs(community, ev, "alice"))
	}
	publish := func(want fault.Reason, kind nostr.Kind, user string, tag ...string) []byte {
		t.Helper()
		draft := &ingestv1.RelayDraft{Kind: uint32(kind), CreatedAt: 1000, Tags: []*ingestv1.OverlayTag{
			{Values: []string{"h", "ops"}},
		}}
		if tag != nil {
			draft.Tags = append(draft.Tags, &ingestv1.OverlayTag{Values: tag})
		}
		if key := nostrtest.PubKey(user); user != "" {
			draft.OnBehalfOf = key[:]
		}
		resp, err := r.relay.PublishAsRelay(t.Context(),
			&ingestv1.PublishAsRelayRequest{Community: int64(community), Drafts: []*ingestv1.RelayDraft{draft}})
		require.NoError(t, err)
		require.Equal(t, want, resp.GetResults()[0].GetReason(), resp.String())
		return resp.GetResults()[0].GetId()
	}

	publish(fault.Restricted, nostr.KindWorkflowTriggered, "")
	command(nostr.KindCreateChannel, nostrtest.Tag("name", "Ops"), nostrtest.Tag("private"))
	publish(fault.Accepted, nostr.KindWorkflowTriggered, "")
	publish(fault.Restricted, nostr.KindChannelMetadata, "")
	publish(fault.Restricted, nostr.KindChat, "")
	publish(fault.Restricted, nostr.KindChat, "outsider")
	publish(fault.Restricted, nostr.KindDeleteChannel, "alice")
	publish(fault.Restricted, nostr.KindEditMetadata, "alice", "public")
	publish(fault.Accepted, nostr.KindEditMetadata, "alice", "topic", "new")
	publish(fault.Duplicate, nostr.KindEditMetadata, "alice", "topic", "new")

	id := publish(fault.Accepted, nostr.KindChat, "alice")
	require.Equal(t, id, publish(fault.Duplicate, nostr.KindChat, "alice"))
	command(nostr.KindDeleteEvent, nostrtest.Tag("e", nostr.ID(id).String()))
	publish(fault.Blocked, nostr.KindChat, "alice") // a retry must not restore a deleted message

	large := &ingestv1.RelayDraft{Kind: uint32(nostr.KindWorkflowTriggered), CreatedAt: 1000}
	large.Tags = []*ingestv1.OverlayTag{
		{Values: []string{"h", "ops"}}, {Values: []string{"padding", strings.Repeat("a", 900<<10)}},
	}
	resp, err := r.relay.PublishAsRelay(t.Context(),
		&ingestv1.PublishAsRelayRequest{Community: int64(community), Drafts: []*ingestv1.RelayDraft{large}})
	require.NoError(t, err)
	require.Contains(t, resp.GetResults()[0].GetMessage(), "event is larger than 524288 bytes")

	command(nostr.KindEditMetadata, nostrtest.Tag("archived", "true"))
	publish(policy.ChannelArchived.Reason, nostr.KindWorkflowTriggered, "", "run", "late")

	const maxDrafts = 64
	many := &ingestv1.PublishAsRelayRequest{
		Community: int64(community), Drafts: slices.Repeat([]*ingestv1.RelayDraft{{}}, maxDrafts),
	}
	_, err = r.relay.PublishAsRelay(t.Context(), many)
	require.NoError(t, err)
	many.Drafts = append(many.Drafts, &ingestv1.RelayDraft{})
	_, err = r.relay.PublishAsRelay(t.Context(), many)
	require.ErrorContains(t, err, "at most 64 drafts")
}
