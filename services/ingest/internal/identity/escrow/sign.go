package escrow

import (
	"context"
	"slices"

	"github.com/apiary-relay/apiary/pkg/api"
	"github.com/apiary-relay/apiary/pkg/api/errcode"
	"github.com/apiary-relay/apiary/pkg/model/origin"
	"github.com/apiary-relay/apiary/pkg/model/tenant"
	"github.com/apiary-relay/apiary/pkg/nostr"
	"github.com/apiary-relay/apiary/pkg/nostr/kind"
	"github.com/apiary-relay/apiary/pkg/nostr/wire"
	"github.com/apiary-relay/apiary/pkg/platform/fault"
	ingestv1 "github.com/apiary-relay/apiary/proto/gen/apiary/ingest/v1"
	"github.com/apiary-relay/apiary/services/ingest/internal/identity/credential"
	"github.com/apiary-relay/apiary/services/ingest/internal/write/txn"
)

// maxMessageAge is how far an assistant's message can be backdated, in seconds. Within it, a retry has the
// same ID.
const maxMessageAge = 60

// authenticationKinds prove possession of a key. A signed one would outlive the credential that asked for it.
var authenticationKinds = []nostr.Kind{nostr.KindAuth, nostr.KindHTTPAuth, nostr.KindBlossomAuth}

var errAssistantKey = fault.New(fault.Restricted,
	"the relay does not hold your key, so an assistant or script can post only chat messages").
	WithCode(errcode.KeyNotHeld)

// SignEvent signs an event for the holder of a credential. Every event from a credential other than a session comes
// here, so this is the one place that applies the scopes' lists to writes.
func (s *Server) SignEvent(ctx context.Context, req *ingestv1.SignEventRequest) (*ingestv1.SignEventResponse, error) {
	ev, err := wire.DecodeEvent(req.GetEvent(), s.Limits)
	if err == nil {
		err = ev.CheckID()
	}
	if err != nil {
		return nil, fault.New(fault.Invalid, err.Error())
	}
	community := tenant.ID(req.GetCommunity())
	var key *nostr.SecretKey
	var holder credential.Verified
	err = s.DB.Precheck(ctx, community, nostr.PubKey{}, func(r txn.Reader) (err error) {
		if holder, err = credential.Verify(ctx, r, req.GetSecret(), false); err != nil {
			return err
		}
		if err := permit(ctx, r, holder.Token, ev); err != nil {
			return err
		}
		key, err = s.EscrowedKey(ctx, r, holder.Issuer)
		return err
	})
	switch {
	case err != nil:
		return nil, txn.RPCError(err, "sign the event")
	case holder.IsTurn():
		message, err := s.WriteInTurn(origin.With(ctx, holder.Origin), community, holder.ID, ev)
		return &ingestv1.SignEventResponse{Message: message}, txn.RPCError(err, "publish the event")
	case !holder.IsSession():
		ev.Tags = append(ev.Tags, nostr.Tag{kind.AssistantTag, holder.Name, holder.Issuer.String()})
	}
	if key == nil {
		return s.postAsRelay(ctx, community, &holder, ev)
	}
	if err := ev.Sign(key); err != nil {
		return nil, txn.RPCError(err, "sign the event")
	}
	return &ingestv1.SignEventResponse{Event: ev.AppendJSON(nil), Id: ev.ID[:]}, nil
}

// permit returns an error unless ev and its effects are within what t was granted.
func permit(ctx context.Context, r txn.Reader, t api.Token, ev *nostr.Event) error {
	if t.Issuer != ev.PubKey {
		return fault.New(fault.Restricted, "the event must have the credential's key as its author")
	}
	if err := t.CheckPublish(ev); err != nil {
		return fault.New(fault.Restricted, err.Error()).WithCode(errcode.ScopeRequired)
	}
	if slices.Contains(authenticationKinds, ev.Kind) {
		return fault.New(fault.Restricted, "the relay does not sign authentication events")
	}
	if ev.Kind == nostr.KindVanish { // a stolen credential must not erase its person's history
		return fault.New(fault.Restricted, "the relay does not sign requests to vanish; delete your account instead")
	}
	if !t.HasScope(api.ScopeFilesRead) { // it must not pass a file from one channel to the readers of another
		channel, _ := ev.Tags.First("h")
		t.Channels = []string{channel}
	}
	return credential.CheckFiles(ctx, r, t, ev)
}

// postAsRelay commits a message under the relay's key, with the permissions of t's issuer.
func (s *Server) postAsRelay(
	ctx context.Context, community tenant.ID, t *credential.Verified, ev *nostr.Event,
) (*ingestv1.SignEventResponse, error) {
	switch {
	case t.IsSession():
		return nil, errKeyNotHeld
	case ev.Kind != nostr.KindChat:
		return nil, errAssistantKey
	}
	now := s.Now().Unix()
	draft := &ingestv1.RelayDraft{
		Kind: uint32(ev.Kind), CreatedAt: min(max(ev.CreatedAt, now-maxMessageAge), now), Content: ev.Content,
		OnBehalfOf: t.Issuer[:], Origin: string(t.Origin),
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
