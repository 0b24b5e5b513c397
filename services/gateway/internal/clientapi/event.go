package clientapi

import (
	"bytes"
	"cmp"
	"context"
	"crypto/rand"
	"fmt"
	"time"

	"github.com/apiary-relay/apiary/pkg/api"
	"github.com/apiary-relay/apiary/pkg/model/auth"
	"github.com/apiary-relay/apiary/pkg/model/quota"
	"github.com/apiary-relay/apiary/pkg/nostr"
	"github.com/apiary-relay/apiary/pkg/nostr/kind"
	"github.com/apiary-relay/apiary/pkg/nostr/wire"
	"github.com/apiary-relay/apiary/pkg/platform/fault"
	"github.com/apiary-relay/apiary/pkg/platform/httpapi"
	"github.com/apiary-relay/apiary/pkg/sdk"
	"github.com/apiary-relay/apiary/services/gateway/internal/authz"
	"github.com/apiary-relay/apiary/services/gateway/internal/overload"
	"github.com/apiary-relay/apiary/services/gateway/internal/ratelimit"
	"github.com/apiary-relay/apiary/services/gateway/internal/submit"
)

// submission is the body of api.PublishEvent.
type submission struct {
	event *nostr.Event
	// raw has no surrounding whitespace, because it is stored verbatim.
	raw []byte
	// undated is true if the caller has left created_at to the relay.
	undated bool
}

// decodeEvent fills in the fields that the holder of a credential may omit.
func (a *API) decodeEvent(c httpapi.Caller, body []byte) (submission, error) {
	raw := bytes.Trim(body, " \t\r\n")
	ev, err := wire.DecodeEvent(raw, a.cfg.Wire)
	if err == nil {
		return submission{event: ev, raw: raw}, nil
	}
	if c.Grant != nil {
		ev, err = wire.DecodeDraft(raw, a.cfg.Wire)
	}
	if err != nil {
		return submission{}, fault.Wrap(fault.Invalid, "invalid event JSON: "+decodeMessage(err), err)
	}
	if sdk.IsBlank(ev) {
		return submission{}, fault.New(fault.Invalid, "content is empty; give the message's text, or add an imeta tag")
	}
	undated := ev.CreatedAt == 0
	ev.CreatedAt = cmp.Or(ev.CreatedAt, time.Now().Unix())
	ev.PubKey = cmp.Or(ev.PubKey, c.PubKey)
	ev.ID = ev.ComputeID()
	return submission{event: ev, raw: ev.AppendJSON(nil), undated: undated}, nil
}

// authorizePublisher accepts the event in the body, which may be a non-member's request to join.
func (a *API) authorizePublisher(ctx context.Context, signed *httpapi.Request) error {
	req := a.newRequest(ctx, signed.Caller)
	if err := a.Limiter.CheckHTTPEvent(req.limitKey(), time.Now()); err != nil {
		return withPrefix(err)
	}
	in, err := a.decodeEvent(signed.Caller, signed.Body)
	if err != nil {
		return err
	}
	req.Owner, err = a.admitEvent(ctx, req, attestationFor(signed, in.event), signed.Consume, in.event)
	signed.Owner = req.Owner
	if err != nil {
		return withPrefix(err)
	}
	return withPrefix(a.chargeEvent(req, len(in.raw)))
}

// admitEvent is like admit for an event that is submitted over HTTP. It also allows a non-member's request to
// join, rejects the kinds that need a WebSocket, and applies an agent's quotas. Ingest validates the event itself.
func (a *API) admitEvent(
	ctx context.Context, req request, attestation *auth.Attestation, consume func() error, ev *nostr.Event,
) (owner nostr.PubKey, err error) {
	owner, err = a.admit(ctx, req, attestation, consume)
	isOwn := ev.PubKey == req.PubKey
	switch {
	case attestation == nil && req.community.MayRequestJoin(err) && ev.Kind == nostr.KindRelayJoinRequest && isOwn:
		return owner, req.client.CheckJoin(req.PubKey, time.Now())
	case err != nil:
		return owner, err
	case kind.Of(ev.Kind).Sender == kind.WebSocketOnly:
		return owner, fault.New(fault.Invalid, fmt.Sprintf("kind %d is only accepted via WebSocket", ev.Kind))
	case ev.Kind == nostr.KindTyping && a.Overload.Sheds(overload.Typing):
		return owner, overload.ErrShed
	case !owner.IsZero() && isOwn:
		agent := ratelimit.Agent{Community: req.community.ID, Key: req.PubKey, Owner: owner}
		return owner, req.client.CheckAgentEvent(agent, ev.Kind, time.Now())
	}
	return owner, nil
}

// chargeMessage applies the limits on a key's events to api.PostMessage, as authorizePublisher does to a draft.
func (a *API) chargeMessage(req request) error {
	if err := a.Limiter.CheckHTTPEvent(req.limitKey(), time.Now()); err != nil || req.Owner.IsZero() {
		return err
	}
	agent := ratelimit.Agent{Community: req.community.ID, Key: req.PubKey, Owner: req.Owner}
	return req.client.CheckAgentEvent(agent, nostr.KindChat, time.Now())
}

// chargeEvent charges an event of the given size, in bytes, to the request's person and community.
func (a *API) chargeEvent(req request, size int) error {
	if err := req.client.CheckPersonEvent(req.sender(), size, time.Now()); err != nil {
		return err
	}
	return a.Limiter.CheckQuota(req.community.ID, quota.EventRate, time.Now())
}

// logVerdict logs the outcome of the event in a request's body. err is nil if the event was accepted.
func (a *API) logVerdict(ctx context.Context, sender nostr.PubKey, body []byte, err error) {
	var v submit.Verdict
	if err != nil {
		v = submit.Rejection(err)
	}
	submit.Summarize(ctx, a.Log, body).Log(ctx, a.Log, v, sender[:])
}

func (a *API) publish(
	ctx context.Context, c httpapi.Caller, body api.Verbatim[api.Submission],
) (out api.Published, err error) {
	var v submit.Verdict
	defer func() { a.logVerdict(ctx, c.PubKey, body, cmp.Or(v.Err(), err)) }()
	in, err := a.decodeEvent(c, body)
	if err != nil {
		return out, err
	}
	ev := in.event
	raw := in.raw
	req := a.newRequest(ctx, c)
	credential, _ := ctx.Value(credentialKey{}).(*authz.Credential)
	out = api.Published{EventID: ev.ID, Accepted: true}
	// A scoped credential's event is signed anew even if it has a signature, so that it cannot lack its mark.
	entrusted := req.Grant.IsScoped() || credential != nil && ev.Sig == (nostr.Sig{})
	if entrusted {
		key := c.IdempotencyKey
		if in.undated {
			key = cmp.Or(key, rand.Text())
		}
		signed, err := a.Authz.Entrust(ctx, req.community.ID, credential, raw, key)
		out.Message = signed.GetMessage()
		if id := api.IDOf(signed.GetId()); !id.IsZero() && id != ev.ID {
			out.EventID = id
			out.Message = `response:{"stored_as":"` + id.String() + `"}`
		}
		raw = signed.GetEvent()
		if err != nil {
			return out, withPrefix(submit.Rejection(err).Err())
		}
		if len(raw) == 0 {
			return out, nil
		}
	}
	v = a.Publisher.Publish(ctx, submit.Event{
		Community: req.community.ID, Principal: req.principal(), Person: req.Person(), ID: out.EventID, Raw: raw,
		Origin: c.Origin, SelfSigned: !entrusted,
	})
	text := fault.FrameText(v.Reason, v.Message)
	switch {
	case v.Reason == fault.Restricted && kind.Of(ev.Kind).Sender == kind.Relay:
		// Status 400, as in Buzz: no permission would make this request valid.
		return out, fault.New(fault.Invalid, text)
	case !fault.Succeeded(v.Reason) && v.Reason != fault.Exists:
		return out, withPrefix(v.Err())
	}
	out.Accepted = fault.Succeeded(v.Reason)
	out.Message = cmp.Or(text, out.Message)
	return out, nil
}

// attestationFor returns the attestation of a request that publishes ev. Buzz's clients sign their
// tag only in the event. The NIP-98 token covers the body, so the event needs no verification here.
func attestationFor(r *httpapi.Request, ev *nostr.Event) *auth.Attestation {
	if r.Token == nil || ev.PubKey != r.PubKey || r.Token.Tags.Count(auth.AttestationTag) > 0 {
		return r.Attestation
	}
	if signed, err := auth.AttestationOf(ev); err == nil && signed.Covers(r.Token.CreatedAt) {
		return &signed
	}
	return r.Attestation
}

// withPrefix adds the NIP-01 prefix of err's reason to its message.
func withPrefix(err error) error {
	if err == nil {
		return nil
	}
	e := *fault.From(err)
	e.Message = fault.FrameText(e.Reason, e.Message)
	return &e
}
