package engine

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"
	"time"
	"uuid"

	"github.com/jackc/pgx/v5"

	"github.com/apiary-relay/apiary/pkg/api"
	"github.com/apiary-relay/apiary/pkg/model/origin"
	"github.com/apiary-relay/apiary/pkg/model/tenant"
	"github.com/apiary-relay/apiary/pkg/model/workflow"
	"github.com/apiary-relay/apiary/pkg/nostr"
	"github.com/apiary-relay/apiary/pkg/nostr/kind"
	"github.com/apiary-relay/apiary/pkg/nostr/wire"
	"github.com/apiary-relay/apiary/pkg/platform/commitlog"
	"github.com/apiary-relay/apiary/pkg/platform/limit"
	"github.com/apiary-relay/apiary/pkg/platform/postgres"
	"github.com/apiary-relay/apiary/pkg/platform/postgres/stmt"
	"github.com/apiary-relay/apiary/pkg/text/uuids"
	commonv1 "github.com/apiary-relay/apiary/proto/gen/apiary/common/v1"
	"github.com/apiary-relay/apiary/services/workflow/internal/notify"
)

const (
	// maxChainRuns is the number of runs at which a chain's events stop triggering workflows. Depth
	// alone is not enough, because each run can post 50 messages that each trigger 49 workflows.
	maxChainRuns = 100

	// maxEventAge is how long after its commit an event can start a run. Stored events never leave the
	// log, so the backlog after an outage or a restore can have any age.
	maxEventAge = 7 * 24 * time.Hour

	// timeSlice is the time after which a community commits its runs and yields to others.
	timeSlice = 250 * time.Millisecond

	// One community's events may occupy a replica for half of the time, in microseconds per second.
	triggerTimeRate    = 500_000
	triggerTimeBurst   = 5_000_000
	trackedCommunities = 1 << 16

	// The filters of one person's workflows may take a fifth of the time between events. One evaluation
	// counts up to maxFilterCharge, because the process may have been paused during it.
	filterTimeRate  = 200_000
	filterTimeBurst = 2_000_000
	maxFilterCharge = 100 * time.Millisecond
)

type passUnheardArgs struct {
	Move        string
	Community   tenant.ID
	Channels    []int64
	Types       []string
	HasCommand  bool
	HasMessages bool
}

type passUnheardRow struct {
	Notifies bool
	Passed   bool
}

// sqlPassUnheard moves the cursor, without waiting for the disk, unless the batch has a command
// (@has_command), a workflow may listen, or it has messages (@has_messages) and the community has a push
// device or an email address. It reads definitions because that is much cheaper than live_definitions.
var sqlPassUnheard = stmt.Query[passUnheardArgs, passUnheardRow](`
SELECT notifies, CASE WHEN notifies OR heard THEN false
    ELSE commitlog.advance(@move) AND set_config('synchronous_commit', 'off', true) = 'off' END AS passed
FROM (
    SELECT @has_messages AND coalesce(
        (SELECT true FROM workflow.devices WHERE community_id = @community AND public.whole_community(community_id)
            ORDER BY id LIMIT 1),
        (SELECT true FROM workflow.email_addresses WHERE community_id = @community
            AND public.whole_community(community_id) ORDER BY pubkey LIMIT 1), false)
        AS notifies, @has_command OR EXISTS (SELECT
            FROM unnest(@channels::bigint[]) AS wanted (key) CROSS JOIN LATERAL (
            SELECT * FROM workflow.definitions WHERE community_id = @community AND channel_id = wanted.key OFFSET 0
        ) AS d WHERE trigger_type = ANY (@types)) AS heard
    OFFSET 0
) AS batch`, stmt.Uses("definitions_channel"), stmt.ScansCommunity("devices", "email_addresses"))

type chainRow struct {
	ID   uuid.UUID
	Runs int
}

// sqlChain returns the chain of run $1 and its size. A run that no event triggered starts its own chain.
var sqlChain = stmt.Query1[uuid.UUID, chainRow](`
SELECT c.id, (SELECT count(*) FROM workflow.runs WHERE chain = c.id) AS runs
FROM (SELECT coalesce((SELECT chain FROM workflow.runs WHERE id = $1), $1) AS id) c`, stmt.Uses("runs_chain"),
	stmt.CrossesCommunities("runs"))

var sqlThreadPosition = stmt.Query2[tenant.ID, string, workflow.Trigger](`
SELECT encode(root_id, 'hex') AS root_id, encode(parent_id, 'hex') AS parent_id FROM workflow.replies
WHERE community_id = $1 AND id = decode($2, 'hex')`)

var commands = []nostr.Kind{nostr.KindTriggerWorkflow, nostr.KindGrantApproval, nostr.KindDenyApproval}

var triggerTypes = map[nostr.Kind]workflow.TriggerType{
	nostr.KindChat:        workflow.OnMessage,
	nostr.KindReaction:    workflow.OnReaction,
	nostr.KindMessageDiff: workflow.OnDiff,
}

// typesFor returns the triggers of the workflows that listen to a type of event.
func typesFor(on workflow.TriggerType) []workflow.TriggerType {
	if on == workflow.OnMessage {
		return []workflow.TriggerType{on, workflow.OnCommand}
	}
	return []workflow.TriggerType{on}
}

// source is a type of event in one channel. It holds the surrogate key, because a channel that reuses
// a deleted one's h value must not get its events.
type source struct {
	community tenant.ID
	channelID int64
	channel   string
	on        workflow.TriggerType
}

func sourceOf(h *commonv1.Header) source {
	return source{tenant.ID(h.GetCommunity()), h.GetChannelId(), h.GetChannel(), triggerTypes[nostr.Kind(h.GetKind())]}
}

var errOverShare = errors.New("the community exceeded its share of trigger processing time")

// EventKinds returns the kinds that HandleEvents acts on.
func EventKinds() []nostr.Kind {
	kinds := slices.AppendSeq(slices.Concat(commands, api.MessageKinds()), maps.Keys(triggerTypes))
	kinds = append(kinds, nostr.KindMessageEdit, nostr.KindReminder) // they can notify
	slices.Sort(kinds)
	return slices.Compact(kinds)
}

// HandleEvents starts and resumes runs for committed events and queues their notifications, in the
// transaction that moves the cursor. It implements commitlog.Consumer.Handle.
func (e *Engine) HandleEvents(ctx context.Context, b *commitlog.Batch) error {
	ctx, cancel := context.WithTimeout(ctx, jobTimeout)
	defer cancel()
	passed, notifies, err := e.passUnheard(ctx, b)
	if passed || err != nil {
		return err
	}
	listeners, err := e.findListeners(ctx, b.Messages)
	if err != nil {
		return err
	}
	unusable, err := e.loadDefinitions(ctx, listeners)
	if err != nil {
		return err
	}
	return postgres.InTx(ctx, e.db, pgx.TxOptions{}, func(tx pgx.Tx) error {
		s := e.newStarter()
		s.tx = tx
		deadline := time.Now().Add(timeSlice)
		for i, m := range b.Messages {
			src := sourceOf(m.Envelope.GetHeader())
			if err := unusable[src]; err != nil {
				m.DeadLetter(err)
			}
			err := s.handle(ctx, m, listeners[src])
			if errors.Is(err, errOverShare) && i > 0 {
				b.Keep(i)
				break
			}
			if err != nil {
				return err
			}
			if time.Now().After(deadline) {
				b.Keep(i + 1)
				break
			}
		}
		if err := b.Advance(ctx, tx); err != nil {
			return err
		}
		if notifies {
			if err := e.notify.Enqueue(ctx, tx, b); err != nil {
				return err
			}
		}
		return s.flush(ctx)
	})
}

// passUnheard moves the cursor past b if it has no commands, no workflow listens to its events and
// there is nobody to notify. It takes one statement.
func (e *Engine) passUnheard(ctx context.Context, b *commitlog.Batch) (passed, notifies bool, err error) {
	channels := map[int64]bool{}
	types := map[string]bool{}
	hasCommand := false
	for _, m := range b.Messages {
		h := m.Envelope.GetHeader()
		hasCommand = hasCommand || slices.Contains(commands, nostr.Kind(h.GetKind()))
		if on, isTrigger := triggerTypes[nostr.Kind(h.GetKind())]; isTrigger {
			channels[h.GetChannelId()] = true
			for _, listening := range typesFor(on) {
				types[string(listening)] = true
			}
		}
	}
	hasMessages := notify.HasMessages(b)
	if hasCommand && !hasMessages {
		return false, false, nil
	}
	var row passUnheardRow
	args := passUnheardArgs{
		Move: b.Move(), Community: b.Community, Channels: slices.Collect(maps.Keys(channels)),
		Types: slices.Collect(maps.Keys(types)), HasCommand: hasCommand, HasMessages: hasMessages,
	}
	err = sqlPassUnheard(args).Scan(ctx, e.db, &row)
	notifies = row.Notifies
	passed = row.Passed
	if err != nil {
		return false, false, fmt.Errorf("check for listening workflows: %w", err)
	}
	return passed, notifies, nil
}

// loadDefinitions caches the listeners' definitions, so that the transaction needs no second
// connection. It removes a listener whose definition cannot be read, which would otherwise hold up
// the cursor forever, and returns the error by source.
func (e *Engine) loadDefinitions(ctx context.Context, listeners map[source][]*liveWorkflow) (map[source]error, error) {
	unusable := map[source]error{}
	for src, list := range listeners {
		listeners[src] = nil
		for _, w := range list {
			switch _, err := e.definition(ctx, w.Key, w.Version); {
			case err == nil:
				listeners[src] = append(listeners[src], w)
			case ctx.Err() != nil || postgres.IsUnavailable(err) || postgres.IsTimeout(err):
				return nil, err
			default:
				unusable[src] = err
			}
		}
	}
	return unusable, nil
}

// findListeners returns the workflows that the messages can trigger, using one query.
func (e *Engine) findListeners(ctx context.Context, messages []*commitlog.Message) (map[source][]*liveWorkflow, error) {
	listeners := map[source][]*liveWorkflow{}
	var communities, channels []int64
	var types []string
	for _, m := range messages {
		src := sourceOf(m.Envelope.GetHeader())
		if _, seen := listeners[src]; !seen && src.on != "" && src.channelID != 0 {
			listeners[src] = nil
			for _, on := range typesFor(src.on) {
				communities = append(communities, int64(src.community))
				channels = append(channels, src.channelID)
				types = append(types, string(on))
			}
		}
	}
	if len(channels) == 0 {
		return listeners, nil
	}
	found, err := e.findWorkflows(ctx, sqlByTrigger(communities, channels, types))
	for _, w := range found {
		src := source{w.Community, w.ChannelID, w.Channel, w.On}
		if w.On == workflow.OnCommand {
			src.on = workflow.OnMessage
		}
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
	// A run could republish the text of a deleted message, or send it to a webhook.
	if !isDecision && (len(listeners) == 0 || m.Removed) {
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
		return s.wakeApproval(ctx, s.tx, ev.DTag())
	}
	if ev.Tags.Count(kind.NoticeTag) > 0 {
		return nil
	}
	start := time.Now()
	if at, ok := ev.Expiration(); ok && at <= start.Unix() { // hidden, but not yet deleted
		return nil
	}
	quotaOwner := limit.QuotaOwner{Community: src.community}
	if s.triggerTime.Charge(quotaOwner, 1, start) != nil {
		return errOverShare
	}
	defer func() { s.triggerTime.Spend(quotaOwner, int(time.Since(start).Microseconds()), start) }()
	t, err := s.eventTrigger(ctx, src, ev)
	if err != nil {
		return err
	}
	t.Origin = origin.Of(ev, m.Origin)
	chainRuns, err := s.joinChain(ctx, src.community, ev, t)
	if err != nil {
		return err
	}
	s.eventTime, _ = s.eventClocks.Get(src.community)
	if m.Time.After(s.eventTime) {
		s.eventTime = m.Time
		s.eventClocks.Add(src.community, m.Time)
	}
	for _, w := range listeners {
		t, err := s.triggerFor(ctx, w, ev, t)
		if err != nil {
			return err
		}
		if t == nil || m.Time.Before(w.CreatedAt) { // the event is not for the workflow, or predates it
			continue
		}
		reason := loopReason(w, t, chainRuns)
		switch {
		case start.Sub(m.Time) > maxEventAge:
			_ = s.skip(w, t, errTooOld)
		case reason != nil:
			_ = s.skip(w, t, reason)
		default:
			if _, err := s.start(ctx, w, t, w.runID("event:"+ev.ID.String()), nil); err != nil {
				return err
			}
		}
	}
	return nil
}

// joinChain sets t.Chain and t.Depth. If a run caused ev, it returns the number of runs in that
// run's chain. Any other event starts a new chain.
func (s *starter) joinChain(
	ctx context.Context, community tenant.ID, ev *nostr.Event, t *workflow.Trigger,
) (int, error) {
	t.Chain = new(uuids.NewV5(uuid.Nil(), fmt.Appendf(nil, "%d:%s", community, ev.ID)))
	var row chainRow
	if callers := t.Origin.Filter(origin.Workflow); len(callers) > 0 {
		t.Depth = len(callers)
		parent, _ := uuid.Parse(callers[t.Depth-1].Instance)
		if err := sqlChain(parent).Scan(ctx, s.tx, &row); err != nil {
			return 0, fmt.Errorf("count chained runs: %w", err)
		}
		*t.Chain = row.ID
	}
	return row.Runs, nil
}

// eventTrigger describes ev. Unlike Buzz, it ignores the actor tag, which any client could forge.
func (s *starter) eventTrigger(ctx context.Context, src source, ev *nostr.Event) (*workflow.Trigger, error) {
	t := &workflow.Trigger{
		Type: src.on, Channel: src.channel, Timestamp: ev.CreatedAt,
		Text: ev.Content, Author: ev.PubKey.String(), MessageID: ev.ID.String(),
	}
	switch by := kind.BylineOf(ev); by.Mark {
	case kind.WebhookTag:
		t.Webhook = by.Name
	case kind.AssistantTag:
		t.TokenOwner = by.Person.String()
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
		err := sqlThreadPosition(src.community, t.MessageID).Scan(ctx, s.tx, t)
		if err != nil && !errors.Is(err, pgx.ErrNoRows) {
			return nil, fmt.Errorf("read thread position: %w", err)
		}
	}
	return t, nil
}
