package engine

import (
	"context"
	"errors"
	"fmt"
	"strconv"
	"time"

	"github.com/google/uuid"
	"github.com/jackc/pgx/v5"

	"github.com/apiary-relay/apiary/pkg/commitlog"
	"github.com/apiary-relay/apiary/pkg/nostr"
	"github.com/apiary-relay/apiary/pkg/nostr/kind"
	"github.com/apiary-relay/apiary/pkg/nostr/wire"
	"github.com/apiary-relay/apiary/pkg/workflow"
	commonv1 "github.com/apiary-relay/apiary/proto/gen/apiary/common/v1"
)

const (
	// maxDepth is the maximum length of a chain of runs that trigger each other.
	maxDepth = 3
	// maxChainRuns is the number of runs at which a chain's events stop triggering workflows. Depth
	// alone is not enough, because each run can post 50 messages that each trigger 49 workflows.
	maxChainRuns = 100

	// A replica handles the events of all communities serially. One community may use half of that
	// time, in microseconds per second.
	triggerTimeRate    = 500_000
	triggerTimeBurst   = 5_000_000
	trackedCommunities = 1024
)

// Returns the chain of run $1 and its size. A run that no event triggered starts its own chain.
const sqlChain = `
SELECT c.id, (SELECT count(*) FROM workflow.runs WHERE chain = c.id)
FROM (SELECT coalesce((SELECT chain FROM workflow.runs WHERE id = $1), $1) AS id) c`

const sqlThreadPosition = `
SELECT encode(root_id, 'hex'), encode(parent_id, 'hex') FROM workflow.replies
WHERE community_id = $1 AND id = decode($2, 'hex')`

var triggerTypes = map[nostr.Kind]workflow.TriggerType{
	nostr.KindChat:        workflow.OnMessage,
	nostr.KindReaction:    workflow.OnReaction,
	nostr.KindMessageDiff: workflow.OnDiff,
}

// source is a type of event in one channel.
type source struct {
	community int64
	channel   string
	on        workflow.TriggerType
}

func sourceOf(h *commonv1.Header) source {
	return source{h.GetCommunity(), h.GetChannel(), triggerTypes[nostr.Kind(h.GetKind())]}
}

// HandleEvents starts and resumes runs for committed events. It is idempotent, apart from the
// counts of skipped triggers. It implements commitlog.Consumer.Handle.
func (e *Engine) HandleEvents(ctx context.Context, messages []*commitlog.Message) error {
	batchCtx, cancel := context.WithTimeout(ctx, jobTimeout)
	defer cancel()
	listeners, err := e.findListeners(batchCtx, messages)
	if err != nil {
		return err
	}
	s := e.newStarter()
	for _, m := range messages {
		if err := s.handle(batchCtx, m, listeners[sourceOf(m.Envelope.GetHeader())]); err != nil {
			m.Retry(err)
		}
	}
	// A separate timeout lets a batch that ran out of time keep its progress.
	flushCtx, cancel := context.WithTimeout(ctx, jobTimeout)
	defer cancel()
	return s.flush(flushCtx)
}

// findListeners returns the workflows in the messages' channels, using one query.
func (e *Engine) findListeners(ctx context.Context, messages []*commitlog.Message) (map[source][]*liveWorkflow, error) {
	listeners := map[source][]*liveWorkflow{}
	var communities []int64
	var channels []string
	for _, m := range messages {
		src := sourceOf(m.Envelope.GetHeader())
		if _, seen := listeners[src]; !seen && src.on != "" && src.channel != "" {
			listeners[src] = nil
			communities = append(communities, src.community)
			channels = append(channels, src.channel)
		}
	}
	if len(channels) == 0 {
		return listeners, nil
	}
	found, err := e.findWorkflows(ctx, `(community_id, h) IN (SELECT * FROM unnest($1::bigint[], $2::text[]))`,
		communities, channels)
	for _, w := range found {
		src := source{w.Community, w.Channel, w.On}
		listeners[src] = append(listeners[src], w)
	}
	return listeners, err
}

func (s *starter) handle(ctx context.Context, m *commitlog.Message, listeners []*liveWorkflow) error {
	src := sourceOf(m.Envelope.GetHeader())
	k := nostr.Kind(m.Envelope.GetHeader().GetKind())
	if k == nostr.KindTriggerWorkflow { // ingest has inserted the run
		s.communities[src.community] = true
	}
	isDecision := k == nostr.KindGrantApproval || k == nostr.KindDenyApproval
	if !isDecision && len(listeners) == 0 {
		return nil
	}
	limits := wire.DefaultLimits()
	limits.Frame = len(m.Envelope.GetRaw())
	ev, err := wire.DecodeEvent(m.Envelope.GetRaw(), limits)
	if err != nil {
		m.DeadLetter(err)
		return nil
	}
	if isDecision {
		return s.wakeApproval(ctx, ev.DTag())
	}
	start := time.Now()
	if _, ok := s.triggerTime.Allow(src.community, 1, start); !ok {
		return fmt.Errorf("community %d exceeded its share of trigger processing time", src.community)
	}
	defer func() { s.triggerTime.Spend(src.community, int(time.Since(start).Microseconds()), start) }()
	t, err := s.eventTrigger(ctx, src, ev)
	if err != nil {
		return err
	}
	chainRuns, err := s.joinChain(ctx, src.community, ev, t)
	if err != nil {
		return err
	}
	origin, _ := ev.Tags.First(kind.WorkflowTag)
	var errs []error
	for _, w := range listeners {
		reason := loopReason(w, t, origin, chainRuns)
		switch {
		case m.Time.Before(w.CreatedAt): // the event predates the workflow
		case reason != nil:
			_ = s.skip(w, t, reason)
		default:
			_, err := s.start(ctx, w, t, w.runID("event:"+ev.ID.String()), nil)
			errs = append(errs, err)
		}
	}
	return errors.Join(errs...)
}

// joinChain sets t.Chain and t.Depth. If a run published ev, it returns the number of runs in that
// run's chain. Any other event starts a new chain.
func (e *Engine) joinChain(ctx context.Context, community int64, ev *nostr.Event, t *workflow.Trigger) (int, error) {
	t.Chain = new(uuid.NewSHA1(uuid.Nil, fmt.Appendf(nil, "%d:%s", community, ev.ID)))
	var runs int
	for tag := range ev.Tags.All(kind.WorkflowTag) {
		if len(tag) != 5 { // name, workflow, run, step and depth; see publishAsOwner
			continue
		}
		parent, _ := uuid.Parse(tag[2])
		t.Depth, _ = strconv.Atoi(tag[4])
		if err := e.db.QueryRow(ctx, sqlChain, parent).Scan(t.Chain, &runs); err != nil {
			return 0, fmt.Errorf("count chained runs: %w", err)
		}
	}
	return runs, nil
}

// eventTrigger describes ev. Unlike Buzz, it ignores the actor tag, which any client could forge.
func (e *Engine) eventTrigger(ctx context.Context, src source, ev *nostr.Event) (*workflow.Trigger, error) {
	t := &workflow.Trigger{
		Type: src.on, Channel: src.channel, Timestamp: ev.CreatedAt,
		Text: ev.Content, Author: ev.PubKey.String(), MessageID: ev.ID.String(),
	}
	repliedTo, _ := ev.Tags.First(kind.AgentReplyTag)
	if id, err := nostr.ParseID(repliedTo); err == nil {
		t.AgentReply = id.String()
	}
	if src.on == workflow.OnReaction {
		t.Emoji = ev.Content
		for tag := range ev.Tags.All("e") {
			if id, err := nostr.ParseID(tag.Value()); err == nil {
				t.MessageID = id.String()
			}
		}
	}
	if ev.Tags.Count("e") > 0 {
		err := e.db.QueryRow(ctx, sqlThreadPosition, src.community, t.MessageID).Scan(&t.RootID, &t.ParentID)
		if err != nil && !errors.Is(err, pgx.ErrNoRows) {
			return nil, fmt.Errorf("read thread position: %w", err)
		}
	}
	return t, nil
}
