package credential

import (
	"context"
	"slices"

	"github.com/apiary-relay/apiary/pkg/api"
	"github.com/apiary-relay/apiary/pkg/api/errcode"
	"github.com/apiary-relay/apiary/pkg/fault"
	"github.com/apiary-relay/apiary/pkg/nostr"
	"github.com/apiary-relay/apiary/pkg/nostr/kind"
	"github.com/apiary-relay/apiary/pkg/tenant"
	ingestv1 "github.com/apiary-relay/apiary/proto/gen/apiary/ingest/v1"
)

// maxMessageAge is how far an assistant's message can be backdated, in seconds. Within it, a retry has the
// same ID.
const maxMessageAge = 60

// assistantTags omits all that clients and services believe because the relay signed it.
var assistantTags = []string{"h", "e", "p", "k", "imeta", nostr.RevisionTag}

var (
	errAssistantKind = fault.New(fault.Restricted,
		"an assistant or script can post messages, react and edit canvases, with only the tags that those need")
	errAssistantKey = fault.New(fault.Restricted,
		"the relay does not hold your key, so an assistant or script can post only chat messages").
		WithCode(errcode.KeyNotHeld)
)

// markAssistant checks that an assistant may publish ev, and adds the tag that says who did.
func markAssistant(t *api.Token, ev *nostr.Event) error {
	forbidden := func(tag nostr.Tag) bool { return !slices.Contains(assistantTags, tag.Key()) }
	if !t.MayPublish(ev.Kind) || slices.ContainsFunc(ev.Tags, forbidden) {
		return errAssistantKind
	}
	ev.Tags = append(ev.Tags, nostr.Tag{kind.AssistantTag, t.Name, t.Issuer.String()})
	return nil
}

// postAsRelay commits a message under the relay's key, with the permissions of t's issuer.
func (s *Server) postAsRelay(
	ctx context.Context, community tenant.ID, t *api.Token, ev *nostr.Event,
) (*ingestv1.SignEventResponse, error) {
	switch {
	case t.IsSession():
		return nil, errKeyNotHeld
	case ev.Kind != nostr.KindChat:
		return nil, errAssistantKey
	}
	if err := markAssistant(t, ev); err != nil {
		return nil, err
	}
	now := s.Now().Unix()
	draft := &ingestv1.RelayDraft{
		Kind: uint32(ev.Kind), CreatedAt: min(max(ev.CreatedAt, now-maxMessageAge), now), Content: ev.Content,
		OnBehalfOf: t.Issuer[:],
	}
	// Buzz's clients attribute the relay's message to its first p tag, as they do a workflow's.
	for _, tag := range append(nostr.Tags{{"p", t.Issuer.String()}, {"buzz:workflow", "true"}}, ev.Tags...) {
		draft.Tags = append(draft.Tags, &ingestv1.OverlayTag{Values: tag})
	}
	resp, err := s.Relay.PublishAsRelay(ctx,
		&ingestv1.PublishAsRelayRequest{Community: int64(community), Drafts: []*ingestv1.RelayDraft{draft}})
	if err != nil {
		return nil, err
	}
	result := resp.GetResults()[0]
	if !fault.Succeeded(result.GetReason()) {
		return nil, fault.New(result.GetReason(), result.GetMessage())
	}
	return &ingestv1.SignEventResponse{Id: result.GetId()}, nil
}
