package clientapi

import (
	"bytes"
	"context"
	"net/http"
	"time"

	"github.com/apiary-relay/apiary/pkg/fault"
	"github.com/apiary-relay/apiary/pkg/nostr"
	"github.com/apiary-relay/apiary/pkg/nostr/auth"
	"github.com/apiary-relay/apiary/pkg/nostr/kind"
	"github.com/apiary-relay/apiary/pkg/nostr/wire"
	"github.com/apiary-relay/apiary/pkg/quota"
	"github.com/apiary-relay/apiary/services/gateway/internal/submit"
)

// Submit publishes one event and returns {"event_id", "accepted", "message"}, like an OK message. A
// rejection is an HTTP error with the OK's text, except for fault.Exists, which gets status 200.
func (a *API) Submit(w http.ResponseWriter, r *http.Request) {
	var ev *nostr.Event
	authorize := func(ctx context.Context, req request) (err error) {
		if err := a.Limiter.CheckHTTPEvent(req.limitKey(), time.Now()); err != nil {
			return withPrefix(err)
		}
		// The body is stored verbatim, so drop the surrounding whitespace.
		req.Body = bytes.Trim(req.Body, " \t\r\n")
		if ev, err = wire.DecodeEvent(req.Body, a.cfg.Wire); err != nil {
			return fault.Wrap(fault.Invalid, "invalid event JSON: "+decodeMessage(err), err)
		}
		if err := req.checkTokenWrite(ev); err != nil {
			return withPrefix(err)
		}
		req.Owner, err = a.Authz.AuthorizePublish(ctx,
			req.community, req.client, req.PubKey, req.attestationFor(ev), req.Consume, ev)
		if err != nil {
			return withPrefix(err)
		}
		if err := req.client.CheckPersonEvent(req.sender(), len(req.Body), time.Now()); err != nil {
			return withPrefix(err)
		}
		return withPrefix(a.Limiter.CheckQuota(req.community.ID, quota.EventRate, time.Now()))
	}
	a.serve(w, r, a.policy(a.cfg.Wire.Frame, authorize), func(ctx context.Context, req request) (any, error) {
		v := a.Publisher.Publish(ctx, submit.Event{
			Community: req.community.ID, Principal: req.principal(), Person: req.Person(), ID: ev.ID, Raw: req.Body,
		})
		if v.Reason == fault.Restricted && kind.Of(ev.Kind).Sender == kind.Relay {
			// Status 400, as in Buzz: no permission would make this request valid.
			return nil, fault.New(fault.Invalid, fault.FrameText(v.Reason, v.Message))
		}
		if !fault.Succeeded(v.Reason) && v.Reason != fault.Exists {
			return nil, withPrefix(fault.New(v.Reason, v.Message))
		}
		return struct {
			EventID  string `json:"event_id"`
			Accepted bool   `json:"accepted"`
			Message  string `json:"message"`
		}{ev.ID.String(), fault.Succeeded(v.Reason), fault.FrameText(v.Reason, v.Message)}, nil
	})
}

// attestationFor returns the attestation of a request that publishes ev. Buzz's clients sign their
// tag only in the event. The NIP-98 token covers the body, so the event needs no verification here.
func (r request) attestationFor(ev *nostr.Event) *auth.Attestation {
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
