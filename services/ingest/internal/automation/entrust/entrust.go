// Package entrust publishes the unsigned events of credentials. It picks the key and the rules by the credential's
// holder: a person, an agent's turn or a bot.
package entrust

import (
	"cmp"
	"context"
	"errors"

	"github.com/apiary-relay/apiary/pkg/api"
	"github.com/apiary-relay/apiary/pkg/api/errcode"
	"github.com/apiary-relay/apiary/pkg/model/origin"
	"github.com/apiary-relay/apiary/pkg/model/tenant"
	"github.com/apiary-relay/apiary/pkg/nostr"
	"github.com/apiary-relay/apiary/pkg/nostr/kind"
	"github.com/apiary-relay/apiary/pkg/nostr/wire"
	"github.com/apiary-relay/apiary/pkg/platform/fault"
	"github.com/apiary-relay/apiary/pkg/platform/httpapi"
	ingestv1 "github.com/apiary-relay/apiary/proto/gen/apiary/ingest/v1"
	"github.com/apiary-relay/apiary/services/ingest/internal/automation/agents"
	"github.com/apiary-relay/apiary/services/ingest/internal/automation/bots"
	"github.com/apiary-relay/apiary/services/ingest/internal/identity/account"
	"github.com/apiary-relay/apiary/services/ingest/internal/identity/credential"
	"github.com/apiary-relay/apiary/services/ingest/internal/identity/escrow"
	"github.com/apiary-relay/apiary/services/ingest/internal/write/policy"
	"github.com/apiary-relay/apiary/services/ingest/internal/write/signer"
	"github.com/apiary-relay/apiary/services/ingest/internal/write/txn"
)

// maxMessageAge is how far an assistant's message can be backdated, in seconds. Within it, a retry has the
// same ID.
const maxMessageAge = 60

var errAssistantKey = fault.New(fault.Restricted,
	"the relay does not hold your key, so an assistant or script can post only chat messages").
	WithCode(errcode.KeyNotHeld)

// Server completes ingestv1.TokenServiceServer, and serves api.PostMessage. It is safe for concurrent use.
type Server struct {
	*credential.Server

	Signer   *signer.Signer
	Accounts *account.Store
	Agents   *agents.Server
	Bots     *bots.Server
	// Limits applies to the events that SignEvent decodes.
	Limits wire.Limits
	// RelayKey signs an assistant's message for a user whose key the relay does not hold. It can be nil.
	RelayKey *nostr.SecretKey
}

// Handle registers the operation.
func (s *Server) Handle(m *httpapi.Mux) { m.Handle(api.PostMessage, s.postMessage) }

// draft is an unsigned event that its credential allows.
type draft struct {
	community tenant.ID
	holder    credential.Verified
	event     *nostr.Event
	request   *credential.Request
	// key is nil unless the relay holds the key of the person who has the credential.
	key *nostr.SecretKey
}

// SignEvent implements ingestv1.TokenServiceServer.
func (s *Server) SignEvent(ctx context.Context, req *ingestv1.SignEventRequest) (*ingestv1.SignEventResponse, error) {
	ev, err := wire.DecodeEvent(req.GetEvent(), s.Limits)
	if err == nil {
		err = ev.CheckID()
	}
	if err != nil {
		return nil, fault.New(fault.Invalid, err.Error())
	}
	var d draft
	err = s.DB.Precheck(ctx, tenant.ID(req.GetCommunity()), nostr.PubKey{}, func(r txn.Reader) error {
		holder, err := credential.Verify(ctx, r, req.GetSecret(), false)
		if err == nil {
			d, err = s.admit(ctx, r, holder, ev, string(req.GetIdempotencyKey()))
		}
		return err
	})
	if err != nil {
		return nil, txn.RPCError(err, "sign the event")
	}
	if d.key != nil && d.request == nil {
		// The gateway submits it like a signed event, which keeps it in order with the connection's others.
		d.markAssistant()
		if err := cmp.Or(d.signScheduled(), ev.Sign(d.key)); err != nil {
			return nil, txn.RPCError(err, "sign the event")
		}
		return &ingestv1.SignEventResponse{Event: ev.AppendJSON(nil), Id: ev.ID[:]}, nil
	}
	id, message, err := s.publish(ctx, d)
	return &ingestv1.SignEventResponse{Id: id[:], Message: message}, txn.RPCError(err, "publish the event")
}

func (s *Server) admit(
	ctx context.Context, r txn.Reader, holder credential.Verified, ev *nostr.Event, idempotencyKey string,
) (d draft, err error) {
	d = draft{community: r.Community, holder: holder, event: ev}
	if d.key, err = s.Accounts.EscrowedKey(ctx, r, holder.Issuer); err != nil {
		return d, err
	}
	d.request, err = s.Admit(ctx, r, holder.Token, ev, idempotencyKey)
	return d, err
}

// publish returns the ID of the stored event, and the text of the OK message.
func (s *Server) publish(ctx context.Context, d draft) (id nostr.ID, message string, err error) {
	ctx = origin.With(ctx, d.holder.Origin)
	switch {
	case d.holder.IsTurn():
		message, err = s.Agents.Write(ctx, d.community, d.holder.ID, d.event, d.request)
	case d.holder.IsBot():
		message, err = s.Bots.Write(ctx, d.community, d.event, d.request)
	default:
		err = s.writeForPerson(ctx, d)
	}
	if repeated, ok := errors.AsType[*credential.RepeatedError](err); ok {
		return repeated.First, "", nil
	}
	return d.event.ID, message, err
}

// markAssistant tells readers that a program has written the event, unless the person has.
func (d draft) markAssistant() {
	if !d.holder.IsSession() {
		d.event.Tags = append(d.event.Tags, nostr.Tag{kind.AssistantTag, d.holder.Name, d.holder.Issuer.String()})
	}
}

func (s *Server) writeForPerson(ctx context.Context, d draft) error {
	d.markAssistant()
	d.request.Complete(d.event)
	w := signer.Write{
		Community: d.community, Event: d.event, Key: d.key, Origin: d.holder.Origin, AnyAge: true,
		With: func(tx *txn.Tx, _ policy.Verdict) error { return d.request.Record(ctx, tx, d.event) },
	}
	if d.key == nil {
		if err := s.adaptToRelayKey(d); err != nil {
			return err
		}
		w.Key = s.RelayKey
		w.AsRelay = true
		w.OnBehalfOf = d.holder.Issuer
	}
	_, err := s.Signer.Publish(ctx, w)
	return err
}

// adaptToRelayKey prepares a message that the relay signs with its own key, on behalf of the credential's issuer.
func (s *Server) adaptToRelayKey(d draft) error {
	ev := d.event
	switch {
	case d.holder.IsSession():
		return escrow.ErrKeyNotHeld
	case ev.Kind != nostr.KindChat:
		return errAssistantKey
	}
	now := s.Now().Unix()
	ev.CreatedAt = min(max(ev.CreatedAt, now-maxMessageAge), now+nostr.MaxMessageLead)
	ev.Tags = append(nostr.AttributionTags(d.holder.Issuer), ev.Tags...)
	return nil
}
