package clientapi

import (
	"bytes"
	"context"
	"time"

	"github.com/apiary-relay/apiary/pkg/api"
	"github.com/apiary-relay/apiary/pkg/nostr"
	"github.com/apiary-relay/apiary/pkg/nostr/blossom"
	"github.com/apiary-relay/apiary/pkg/nostr/wire"
	"github.com/apiary-relay/apiary/pkg/platform/fault"
	"github.com/apiary-relay/apiary/pkg/platform/httpapi"
	"github.com/apiary-relay/apiary/services/gateway/internal/submit"
)

func (a *API) reportBlob(ctx context.Context, c httpapi.Caller, body api.RawEvent) (api.Empty, error) {
	return api.Empty{}, a.publishReport(ctx, a.newRequest(ctx, c), bytes.TrimSpace(body))
}

func (a *API) publishReport(ctx context.Context, req request, raw []byte) (err error) {
	defer func() { a.logVerdict(ctx, req.PubKey, raw, err) }()
	ev, err := wire.DecodeEvent(raw, a.cfg.Wire)
	if err == nil {
		err = ev.Verify()
	}
	if err != nil {
		return fault.Wrap(fault.Invalid, "the body must be a signed event", err)
	}
	hash, _ := ev.Tags.First("x")
	if _, err := blossom.ParseHash(hash); err != nil || ev.Kind != nostr.KindReport {
		return fault.New(fault.Invalid, "the event must have kind 1984 and an x tag with the blob's SHA-256")
	}
	if ev.Tags.Count("-") > 0 {
		return fault.New(fault.Restricted, "a protected event (NIP-70) must be sent to POST /events")
	}
	req.PubKey = ev.PubKey
	if err := a.Limiter.CheckHTTPEvent(req.limitKey(), time.Now()); err != nil {
		return err
	}
	req.Owner, err = a.admitEvent(ctx, req, nil, nil, ev)
	if err != nil {
		return err
	}
	if err := a.chargeEvent(req, len(raw)); err != nil {
		return err
	}
	v := a.Publisher.Publish(ctx, submit.Event{
		Community: req.community.ID, Principal: req.principal(), Person: req.Person(), ID: ev.ID, Raw: raw,
		Origin: req.Origin,
	})
	return v.Err()
}
