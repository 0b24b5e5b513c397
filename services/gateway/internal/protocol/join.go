package protocol

import (
	"context"
	"log/slog"
	"slices"
	"time"

	"github.com/coder/websocket"

	"github.com/apiary-relay/apiary/pkg/api"
	"github.com/apiary-relay/apiary/pkg/api/errcode"
	"github.com/apiary-relay/apiary/pkg/nostr"
	"github.com/apiary-relay/apiary/pkg/nostr/wire"
	"github.com/apiary-relay/apiary/pkg/platform/fault"
	"github.com/apiary-relay/apiary/pkg/platform/httpapi"
	"github.com/apiary-relay/apiary/pkg/platform/rpc/nostrpb"
	"github.com/apiary-relay/apiary/pkg/platform/telemetry"
	commonv1 "github.com/apiary-relay/apiary/proto/gen/apiary/common/v1"
	"github.com/apiary-relay/apiary/services/gateway/internal/authz"
	"github.com/apiary-relay/apiary/services/gateway/internal/hub"
	"github.com/apiary-relay/apiary/services/gateway/internal/metrics"
)

// A non-member is a key that has authenticated to a closed community but has no access. It is not
// part of the principal and may only send a NIP-43 join request.

const (
	// joinTimeout is how long a connection with only non-members may stay open. A person may have to
	// enter a code and approve a signature.
	joinTimeout = 5 * time.Minute
	// maxNonMemberChecks limits the access checks that non-members can trigger per connection.
	maxNonMemberChecks = 32
)

// addNonMember records key as a non-member. The first one starts the join timeout.
func (s *Socket) addNonMember(key nostr.PubKey) {
	s.mu.Lock()
	first := len(s.auth.nonMembers) == 0
	if !slices.Contains(s.auth.nonMembers, key) {
		s.auth.nonMembers = append(s.auth.nonMembers, key)
	}
	s.mu.Unlock()
	if !first || s.srv.cfg.AuthTimeout <= 0 {
		return
	}
	time.AfterFunc(joinTimeout, func() {
		if s.Principal() == nil {
			s.closeGracefully(DrainTimeout, websocket.StatusPolicyViolation, fault.Frame(authz.ErrNotMember),
				metrics.OutcomeAuth)
		}
	})
}

func (s *Socket) nonMembers() []nostr.PubKey {
	s.mu.Lock()
	defer s.mu.Unlock()
	return slices.Clone(s.auth.nonMembers)
}

// authorizeJoin is authorizeEvent for a non-member's join request.
func (s *Socket) authorizeJoin(key nostr.PubKey, now time.Time) (p *commonv1.Principal, onAccept func(), err error) {
	if err := s.client.CheckJoin(key, now); err != nil {
		return nil, nil, err
	}
	mark := s.srv.Revocations.Mark()
	onAccept = func() {
		s.addKey(key, nostr.PubKey{})
		s.RevalidateIfChanged(mark)
	}
	return &commonv1.Principal{Pubkeys: [][]byte{key[:]}}, onAccept, nil
}

// sendInvite creates a NIP-43 invite with the first key of p that is allowed to, and sends it if it
// matches filters. It returns an error only for a session that is too old. On any other failure, the client just
// receives no invite.
func (s *Socket) sendInvite(
	ctx context.Context, sub *subscription, filters []*commonv1.Filter, p *commonv1.Principal,
) (refusal error) {
	ctx, cancel := context.WithTimeout(ctx, s.srv.cfg.RPCTimeout)
	defer cancel()
	for _, key := range p.GetPubkeys() {
		if !s.client.AllowInviteAttempt(nostr.PubKey(key), time.Now()) {
			continue
		}
		caller := httpapi.Caller{Community: s.community.ID, PubKey: nostr.PubKey(key)}
		if session := s.auth.credential.Load(); session != nil && session.Issuer == caller.PubKey {
			caller.Origin = session.Origin
		}
		raw, err := api.CreateInviteEvent.Call(ctx, httpapi.Client{Transport: s.srv.Ingest, Caller: caller}, api.Empty{})
		if err != nil {
			s.srv.Log.LogAttrs(ctx, slog.LevelDebug, "invite creation failed", slog.Any(telemetry.KeyError, err))
			if fault.From(err).Code == errcode.RecentSignInRequired {
				refusal = err
			}
			continue
		}
		ev, err := wire.DecodeEvent(raw, s.srv.cfg.Wire)
		if err == nil && slices.ContainsFunc(filters, func(pb *commonv1.Filter) bool {
			f, err := nostrpb.FilterFromProto(pb)
			return err == nil && f.Match(ev)
		}) && s.conn.WaitWritable(ctx) == nil {
			sub.send(hub.Stored(sub.prefix, raw))
		}
		return nil
	}
	return refusal
}
