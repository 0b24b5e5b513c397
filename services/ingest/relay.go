package ingest

import (
	"context"
	"fmt"
	"math"
	"slices"
	"time"

	"go.opentelemetry.io/otel/attribute"
	"go.opentelemetry.io/otel/trace"
	"go.opentelemetry.io/otel/trace/noop"

	"github.com/apiary-relay/apiary/pkg/model/origin"
	"github.com/apiary-relay/apiary/pkg/model/tenant"
	"github.com/apiary-relay/apiary/pkg/nostr"
	"github.com/apiary-relay/apiary/pkg/nostr/kind"
	"github.com/apiary-relay/apiary/pkg/platform/fault"
	"github.com/apiary-relay/apiary/pkg/platform/telemetry"
	"github.com/apiary-relay/apiary/pkg/text/mrkdwn"
	ingestv1 "github.com/apiary-relay/apiary/proto/gen/apiary/ingest/v1"
	"github.com/apiary-relay/apiary/services/ingest/internal/automation/bots"
	"github.com/apiary-relay/apiary/services/ingest/internal/chat/reads"
	"github.com/apiary-relay/apiary/services/ingest/internal/write/names"
	"github.com/apiary-relay/apiary/services/ingest/internal/write/policy"
	"github.com/apiary-relay/apiary/services/ingest/internal/write/signer"
	"github.com/apiary-relay/apiary/services/ingest/internal/write/txn"
)

const maxRelayDrafts = 64

// relayServer signs events with the relay's key and submits them to the same commit queue as client
// events.
type relayServer struct {
	ingestv1.UnimplementedRelayServiceServer

	service *Service
	key     *nostr.SecretKey // nil if none is configured
	devices *reads.Server
}

// relayItem implements commit.Item.
type relayItem struct {
	id      []byte
	event   *policy.ValidatedEvent
	verdict chan policy.Verdict
	span    trace.Span // nil unless another service has sent the event
}

func (it *relayItem) ValidatedEvent() *policy.ValidatedEvent { return it.event }

func (it *relayItem) Complete(v policy.Verdict) {
	if it.span != nil {
		it.span.End()
	}
	it.verdict <- v
}

// trace starts the span of a prepared item. A workflow's message starts its own trace, because no request causes it.
func (r *relayServer) trace(ctx context.Context, it *relayItem) {
	it.span = noop.Span{}
	if !kind.IsMessage(it.event.Event.Kind) {
		return
	}
	ctx, it.span = telemetry.StartRequest(ctx, r.service.tracer, "ingest.publish", time.Now())
	it.span.SetAttributes(attribute.String(telemetry.KeyEventID, it.event.Event.ID.String()))
	it.event.Traceparent = telemetry.TraceParent(ctx)
}

// submit passes an event that ingest has signed through the queue that clients' events of its kind take.
func (s *Service) submit(ctx context.Context, ve *policy.ValidatedEvent) policy.Verdict {
	queue := s.commits
	failure := policy.Overloaded
	if ve.Event.Kind.IsEphemeral() {
		queue = s.ephemerals
		failure = policy.Undelivered
	}
	it := &relayItem{event: ve, verdict: make(chan policy.Verdict, 1)}
	if queue.Submit(ctx, it) != nil {
		return failure
	}
	select {
	case v := <-it.verdict:
		return v
	case <-ctx.Done():
		return failure
	}
}

// PublishAsRelay implements ingestv1.RelayServiceServer.
func (r *relayServer) PublishAsRelay(
	ctx context.Context, req *ingestv1.PublishAsRelayRequest,
) (*ingestv1.PublishAsRelayResponse, error) {
	if req.GetCommunity() <= 0 || len(req.GetDrafts()) > maxRelayDrafts {
		return nil, fault.New(fault.Invalid, fmt.Sprintf("need a community and at most %d drafts", maxRelayDrafts))
	}
	start := time.Now()
	var items []*relayItem
	for _, draft := range req.GetDrafts() {
		it := &relayItem{verdict: make(chan policy.Verdict, 1)}
		items = append(items, it)
		if v := r.prepare(it, tenant.ID(req.GetCommunity()), draft); !v.Accepted() {
			it.verdict <- v
			continue
		}
		r.trace(ctx, it)
		if err := r.service.commits.Submit(ctx, it); err != nil {
			it.span.End()
			return nil, err
		}
	}
	resp := &ingestv1.PublishAsRelayResponse{}
	for _, it := range items {
		select {
		case v := <-it.verdict:
			r.service.metrics.recordVerdict(ctx, it.event, v, time.Since(start))
			resp.Results = append(resp.Results, &ingestv1.RelayResult{Id: it.id, Reason: v.Reason, Message: v.Message})
		case <-ctx.Done():
			return nil, context.Cause(ctx)
		}
	}
	return resp, nil
}

// ResolveMentions implements ingestv1.RelayServiceServer.
func (r *relayServer) ResolveMentions(
	ctx context.Context, req *ingestv1.ResolveMentionsRequest,
) (*ingestv1.ResolveMentionsResponse, error) {
	if len(req.GetOnBehalfOf()) != len(nostr.PubKey{}) {
		return nil, fault.New(fault.Invalid, "need the key of a user")
	}
	resp := &ingestv1.ResolveMentionsResponse{}
	var tags nostr.Tags
	err := r.service.store.Precheck(ctx, tenant.ID(req.GetCommunity()), nostr.PubKey{}, func(db txn.Reader) (err error) {
		author := nostr.PubKey(req.GetOnBehalfOf())
		tags, resp.Missed, err = names.Resolve(ctx, db, req.GetChannel(), author, req.GetText())
		if err != nil || !req.GetSkipAgents() {
			return err
		}
		if tags, err = names.WithoutAgents(ctx, db, tags); err != nil {
			return err
		}
		reach, err := names.CheckReach(ctx, db, req.GetChannel(), author, req.GetText())
		resp.Problem = reach.Problem
		resp.Notifies = reach.Notifies
		return err
	})
	for _, tag := range tags {
		resp.Tags = append(resp.Tags, &ingestv1.OverlayTag{Values: tag})
	}
	return resp, txn.RPCError(err, "resolve mentions")
}

// TranslateSlackIDs implements ingestv1.RelayServiceServer.
func (r *relayServer) TranslateSlackIDs(
	ctx context.Context, req *ingestv1.TranslateSlackIDsRequest,
) (*ingestv1.TranslateSlackIDsResponse, error) {
	if len(req.GetOnBehalfOf()) != len(nostr.PubKey{}) || len(req.GetIds()) > mrkdwn.MaxIDs {
		return nil, fault.New(fault.Invalid, fmt.Sprintf("need the key of a user and at most %d IDs", mrkdwn.MaxIDs))
	}
	resp := &ingestv1.TranslateSlackIDsResponse{}
	author := nostr.PubKey(req.GetOnBehalfOf())
	err := r.service.store.Precheck(ctx, tenant.ID(req.GetCommunity()), author, func(db txn.Reader) (err error) {
		resp.Known, err = bots.TranslateSlackIDs(ctx, db, req.GetIds())
		return err
	})
	return resp, txn.RPCError(err, "translate Slack's IDs")
}

// PublishRepositoryState implements ingestv1.RelayServiceServer.
func (r *relayServer) PublishRepositoryState(
	ctx context.Context, req *ingestv1.PublishRepositoryStateRequest,
) (*ingestv1.PublishRepositoryStateResponse, error) {
	return &ingestv1.PublishRepositoryStateResponse{},
		r.service.repos.PublishState(ctx, tenant.ID(req.GetCommunity()), req.GetName())
}

// AnnounceNotifications implements ingestv1.RelayServiceServer.
func (r *relayServer) AnnounceNotifications(
	ctx context.Context, req *ingestv1.AnnounceNotificationsRequest,
) (*ingestv1.AnnounceNotificationsResponse, error) {
	if req.GetCommunity() <= 0 || len(req.GetPubkey()) != len(nostr.PubKey{}) {
		return nil, fault.New(fault.Invalid, "need a community and the key of a user")
	}
	user := nostr.PubKey(req.GetPubkey())
	err := r.devices.Tell(ctx, tenant.ID(req.GetCommunity()), user, nostr.KindNotificationsChanged, "")
	return &ingestv1.AnnounceNotificationsResponse{}, txn.RPCError(err, "announce notification settings")
}

// prepare signs and validates a draft, and stores the result in it.
func (r *relayServer) prepare(it *relayItem, community tenant.ID, draft *ingestv1.RelayDraft) (v policy.Verdict) {
	if r.key == nil {
		return policy.NoKey
	}
	ev := &nostr.Event{Kind: nostr.Kind(draft.GetKind()), CreatedAt: draft.GetCreatedAt(), Content: draft.GetContent()}
	w := signer.Write{Community: community, Event: ev, Key: r.key, AsRelay: true, AnyAge: true}
	if user := draft.GetOnBehalfOf(); len(user) == len(w.OnBehalfOf) {
		w.OnBehalfOf = nostr.PubKey(user)
		w.Origin = origin.Origin(draft.GetOrigin())
	}
	for _, tag := range draft.GetTags() {
		ev.Tags = append(ev.Tags, tag.GetValues())
	}
	if ev.Tags.Count(kind.WebhookTag) > 0 && ev.Tags.Count("p") > 0 {
		// Buzz's clients attribute the relay's message to its first p tag, which must not be someone it mentions.
		ev.Tags = slices.Insert(ev.Tags, 0, nostr.Tag{"p", r.key.PubKey().String()})
	}
	if draft.GetKind() > math.MaxUint16 || !policy.RelayMaySign(ev, w.OnBehalfOf) {
		return policy.Restricted(fmt.Sprintf("the relay does not sign this kind %d event", draft.GetKind()))
	}
	it.event, v = r.service.signer.Prepare(w)
	it.id = ev.ID[:]
	return v
}
