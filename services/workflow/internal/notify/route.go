package notify

import (
	"cmp"
	"context"
	"fmt"
	"maps"
	"slices"
	"strings"
	"time"
	"uuid"

	"github.com/jackc/pgx/v5"
	"github.com/riverqueue/river"

	"github.com/apiary-relay/apiary/pkg/api"
	"github.com/apiary-relay/apiary/pkg/model/tenant"
	"github.com/apiary-relay/apiary/pkg/nostr"
	"github.com/apiary-relay/apiary/pkg/nostr/kind"
	"github.com/apiary-relay/apiary/pkg/platform/commitlog"
	"github.com/apiary-relay/apiary/pkg/platform/limit"
	"github.com/apiary-relay/apiary/pkg/platform/postgres"
	"github.com/apiary-relay/apiary/pkg/platform/postgres/stmt"
)

var sqlCommunityRole = stmt.Query2[tenant.ID, nostr.PubKey, string](`
SELECT coalesce(workflow.community_role($1, $2), '')`)

// maxTerms is the number of distinct terms of a message that are looked up among the keywords.
const maxTerms = 4096

// maxRecipients is the number of users whom one message notifies.
const maxRecipients = 10_000

// routeTimeSlice is the time after which a route job leaves its remaining messages to a new job.
const routeTimeSlice = 500 * time.Millisecond

// maxCommunityRoutes is the number of a community's route jobs that a replica works on at their
// usual priority.
const maxCommunityRoutes = 8

// maxScanned limits the search for keywords in one message: its size in bytes, times the number of
// keywords. The same person can choose the text and, with many keys, any number of keywords.
const maxScanned = 32 << 20

// maxAge is how long after its commit a message can be routed or pushed.
const maxAge = 24 * time.Hour

// messageKinds are the kinds that can notify. An edit notifies only the users in its p tags.
var messageKinds = append(api.MessageKinds(), nostr.KindMessageEdit)

var sqlMessages = stmt.Query3[tenant.ID, []int64, time.Duration, *message](`
SELECT m.seq, m.channel_id AS channel_key, m.h AS channel, m.in_conversation, m.in_thread, m.root_id AS root,
    m.payer AS quota_owner,
    m.body
FROM unnest($2::bigint[]) AS q (seq)
CROSS JOIN workflow.recent_messages_by_seq($1, q.seq) AS m
WHERE m.committed_at > now() - $3::interval ORDER BY m.seq`)

var sqlPerson = stmt.Query2[tenant.ID, nostr.PubKey, []byte](`SELECT workflow.person($1, $2)`)

// sqlRunPerson returns $3 if the run is gone.
var sqlRunPerson = stmt.Query3[tenant.ID, uuid.UUID, []byte, []byte](`
SELECT coalesce((SELECT nullif(person, '') FROM workflow.runs WHERE community_id = $1 AND id = $2), $3)`)

var sqlWatchers = stmt.Query3[tenant.ID, []string, int, watcher](`
SELECT s.pubkey, s.keywords, s.watched FROM workflow.watchers($1, $2) AS w (pubkey)
CROSS JOIN workflow.reachable_subscribers_by_pubkey($1, w.pubkey) AS s
ORDER BY s.is_member DESC LIMIT $3`, stmt.Uses("devices_user"))

// subscriberColumns selects a subscriber from s, a row of workflow.reachable_subscribers.
const subscriberColumns = `s.pubkey, s.preferences, s.is_member,
    ARRAY(SELECT d.id FROM workflow.devices d WHERE d.community_id = @community AND d.pubkey = s.pubkey) AS devices,
    (SELECT e.subscribed FROM workflow.email_addresses e WHERE e.community_id = @community
        AND e.pubkey = s.pubkey) IS TRUE AS has_address`

type recipientsArgs struct {
	Community     tenant.ID
	ChannelKey    int64
	Users         [][]byte
	Reasons       []reasons
	Members       reasons
	Thread        []byte
	Seq           int64
	FollowsThread reasons
	Limit         int
	Groups        []string
	InAudience    reasons
}

// sqlRecipients takes the reasons of the users in @users from @reasons, of the channel's members from
// @members, of the followers of thread @thread from @follows_thread, and of the members of groups
// @groups from @in_audience.
var sqlRecipients = stmt.Query[recipientsArgs, *recipient](`
SELECT `+subscriberColumns+`, c.reasons, a.role <> '' AS joined
FROM (
    SELECT pubkey, bit_or(reasons) AS reasons FROM (
        SELECT * FROM unnest(@users::bytea[], @reasons::integer[])
        UNION ALL
        SELECT pubkey, @members::integer FROM workflow.channel_members WHERE community_id = @community
            AND channel_id = @channel_key AND @members <> 0
        UNION ALL
        SELECT f, @follows_thread::integer FROM workflow.thread_followers(@community, @channel_key, @thread, @seq) AS f
        WHERE @thread::bytea IS NOT NULL
        UNION ALL
        SELECT pubkey, @in_audience::integer FROM unnest(@groups::text[]) AS wanted (key) CROSS JOIN LATERAL (
            SELECT * FROM workflow.group_members WHERE community_id = @community AND handle = wanted.key OFFSET 0
        ) AS m
    ) AS c (pubkey, reasons) GROUP BY pubkey
) AS c
CROSS JOIN workflow.reachable_subscribers_by_pubkey(@community, c.pubkey) AS s
CROSS JOIN LATERAL (SELECT workflow.channel_role(@community, @channel_key, s.pubkey, false) OFFSET 0) AS a (role)
WHERE a.role IS NOT NULL ORDER BY s.is_member DESC, c.reasons & -c.reasons, random() LIMIT @limit`,
	stmt.Uses("channel_members_pkey", "devices_user", "group_members_pkey"))

type addDigestItemsArgs struct {
	Community tenant.ID
	Users     [][]byte
	Messages  [][]byte
	Reasons   []reasons
}

// The lock keeps an address from being deleted before the foreign key is checked.
var sqlAddDigestItems = stmt.Exec[addDigestItemsArgs](`
INSERT INTO workflow.digest_items (community_id, pubkey, message, reasons)
SELECT @community, q.pubkey, q.message, q.reasons
FROM unnest(@users::bytea[], @messages::bytea[], @reasons::integer[]) AS q (pubkey, message, reasons)
WHERE EXISTS (SELECT FROM workflow.email_addresses a WHERE a.community_id = @community
    AND a.pubkey = q.pubkey FOR KEY SHARE)
ON CONFLICT DO NOTHING`)

// HasMessages reports whether b has an entry that Enqueue would route.
func HasMessages(b *commitlog.Batch) bool {
	return slices.ContainsFunc(b.Messages, func(m *commitlog.Message) bool { return m.Due || isMessage(m) })
}

func isMessage(m *commitlog.Message) bool {
	return !m.Removed && slices.Contains(messageKinds, nostr.Kind(m.Envelope.GetHeader().GetKind()))
}

// Enqueue queues the routing of b's messages and due reminders, in the transaction that moves the cursor
// past them.
func (s *Service) Enqueue(ctx context.Context, tx pgx.Tx, b *commitlog.Batch) error {
	job := routeArgs{Community: b.Community}
	for _, m := range b.Messages {
		h := m.Envelope.GetHeader()
		if m.Due {
			job.Reminders = append(job.Reminders, reminder{nostr.ID(h.GetId()), nostr.PubKey(h.GetPubkey()), m.Time})
		} else if isMessage(m) {
			job.Seqs = append(job.Seqs, h.GetSeq())
		}
	}
	if len(job.Seqs)+len(job.Reminders) == 0 {
		return nil
	}
	if _, err := s.jobs.InsertTx(ctx, tx, job, &river.InsertOpts{Queue: Queue, Priority: directPriority}); err != nil {
		return fmt.Errorf("queue notifications: %w", err)
	}
	return nil
}

// routeArgs is the job that finds the recipients of some entries of a community's log. A failover
// that loses the entries also loses the job.
type routeArgs struct {
	Community tenant.ID  `json:"community"`
	Seqs      []int64    `json:"seqs"`
	Reminders []reminder `json:"reminders,omitempty"`
	// Demoted is set if the job has lowPriority.
	Demoted bool `json:"demoted,omitempty"`
}

func (routeArgs) Kind() string { return "route" }

func (a routeArgs) priority() int {
	if a.Demoted {
		return lowPriority
	}
	return directPriority
}

// message is a row of sqlMessages.
type message struct {
	Seq, ChannelKey          int64
	Channel                  string
	InConversation, InThread bool
	Root, QuotaOwner         []byte
	Body                     commitlog.JSON
}

// watcher is a row of sqlWatchers.
type watcher struct {
	PubKey            []byte
	Keywords, Watched []string
}

// subscriber is a user who has a device or wants email.
type subscriber struct {
	PubKey      []byte
	Preferences api.Preferences
	IsMember    bool
	Devices     []string
	HasAddress  bool
}

// recipient is a row of sqlRecipients.
type recipient struct {
	subscriber
	Reasons reasons
	Joined  bool
}

// router collects the jobs and digest items of one route job.
type router struct {
	*Service
	community tenant.ID
	watchers  []watcher
	members   map[nostr.PubKey]bool // caches isMember
	inserts   []river.InsertManyParams
	items     struct {
		users, messages [][]byte
		reasons         []reasons
	}
}

// route runs a job, or demotes it if its community has a backlog. River starts the jobs of one priority
// in order, so the backlog would otherwise hold up every other community.
func (s *Service) route(ctx context.Context, job routeArgs) (time.Duration, error) {
	if !job.Demoted {
		slot, refusal := s.routes.TryAcquire(limit.QuotaOwner{Community: job.Community}, 1)
		if refusal != nil {
			job.Demoted = true
			_, err := s.jobs.Insert(ctx, job, &river.InsertOpts{Queue: Queue, Priority: job.priority()})
			return 0, err
		}
		defer slot.Release()
	}
	r := &router{Service: s, community: job.Community, members: map[nostr.PubKey]bool{}}
	return 0, s.withDB(ctx, job.Community, func() error { return r.run(ctx, job) })
}

func (r *router) run(ctx context.Context, job routeArgs) error {
	messages, err := sqlMessages(r.community, job.Seqs, maxAge).All(ctx, r.db)
	if err != nil {
		return fmt.Errorf("read messages: %w", err)
	}
	covered, err := r.findWatchers(ctx, messages)
	if err != nil {
		return err
	}
	if err := r.routeReminders(ctx, job.Reminders); err != nil {
		return err
	}
	deadline := time.Now().Add(routeTimeSlice)
	rest := routeArgs{Community: r.community, Demoted: job.Demoted}
	for i, m := range messages {
		if i >= covered || i > 0 && time.Now().After(deadline) {
			rest.Seqs = append(rest.Seqs, m.Seq)
		} else if err := r.routeMessage(ctx, m); err != nil {
			return err
		}
	}
	if len(rest.Seqs) > 0 {
		r.insert(rest, rest.priority(), 0)
	}
	if len(r.inserts) == 0 {
		return nil
	}
	return postgres.InTx(ctx, r.db, pgx.TxOptions{}, func(tx pgx.Tx) error {
		if len(r.items.users) > 0 {
			args := addDigestItemsArgs{
				Community: r.community, Users: r.items.users, Messages: r.items.messages, Reasons: r.items.reasons,
			}
			_, err := sqlAddDigestItems(args).Exec(ctx, tx)
			if err != nil {
				return fmt.Errorf("save digest items: %w", err)
			}
		}
		_, err := r.jobs.InsertManyTx(ctx, tx, r.inserts)
		return err
	})
}

// audience holds the candidates for one message's notifications. See sqlRecipients.
type audience struct {
	users   [][]byte
	reasons []reasons
	members reasons
	thread  []byte
	groups  []string
}

func (a *audience) add(user []byte, r reasons) {
	a.users = append(a.users, user)
	a.reasons = append(a.reasons, r)
}

func (a *audience) isEmpty() bool {
	return len(a.users) == 0 && a.members == 0 && a.thread == nil && len(a.groups) == 0
}

func directAudience(m *message, ev *nostr.Event) (a audience) {
	for _, user := range mentions(ev) {
		a.add(user, mentioned)
	}
	if ev.Kind == nostr.KindApprovalRequested { // it tags those who can decide
		return a
	}
	if m.InConversation && !m.InThread && ev.Kind != nostr.KindMessageEdit {
		a.members = inConversation
	}
	a.thread = m.Root
	return a
}

// findWatchers sets r.watchers to the users who may have a keyword in the first messages or watch their
// channels, members first. It returns the number of those messages, which is at least one if there are any.
func (r *router) findWatchers(ctx context.Context, messages []*message) (covered int, err error) {
	terms := map[string]bool{"": true}
	for ; covered < len(messages) && len(terms) < maxTerms; covered++ {
		m := messages[covered]
		terms[m.Channel] = true
		ev, err := decode(m.Body)
		if err != nil {
			continue
		}
		most := len(terms) + maxTerms
		for term := range api.Terms(strings.ToLower(ev.Content)) {
			if len(terms) == most {
				break
			}
			terms[term] = true
		}
	}
	query := sqlWatchers(r.community, slices.Collect(maps.Keys(terms)), maxRecipients)
	if r.watchers, err = query.All(ctx, r.db); err != nil {
		return 0, fmt.Errorf("read keywords: %w", err)
	}
	return covered, nil
}

func (r *router) bulkAudience(m *message, ev *nostr.Event) (a audience) {
	if ev.Kind == nostr.KindMessageEdit {
		return a
	}
	if !m.InThread && mentionsChannel(ev) {
		a.members = inAudience
	}
	a.groups = api.GroupMentions(ev)
	var text string
	if ev.Kind != nostr.KindApprovalRequested && ev.Kind != nostr.KindHuddleStarted { // their content is JSON
		text = strings.ToLower(ev.Content)
	}
	scanned := 0
	for _, w := range r.watchers {
		if !m.InThread && slices.Contains(w.Watched, m.Channel) {
			a.add(w.PubKey, watchesChannel)
		}
		scanned += len(w.Keywords) * len(text)
		if scanned <= maxScanned && api.HasKeyword(text, w.Keywords) {
			a.add(w.PubKey, usedKeyword)
		}
	}
	return a
}

// withinBudget empties an audience that its budget cannot pay for.
func (r *router) withinBudget(ctx context.Context, a audience, key budget) audience {
	if a.isEmpty() || r.budgets.charge(key, time.Now()) {
		return a
	}
	r.count(ctx, "any", outcomeLimited)
	return audience{}
}

// quotaOwnerOf returns the person who is charged for a message's notifications.
func (r *router) quotaOwnerOf(ctx context.Context, m *message, ev *nostr.Event) (nostr.PubKey, error) {
	person := m.QuotaOwner
	var err error
	if user := kind.BylineOf(ev).Person; user != ev.PubKey {
		err = sqlPerson(r.community, user).Scan(ctx, r.db, &person)
	} else if user, ok := pusherOf(ev); ok {
		err = sqlPerson(r.community, user).Scan(ctx, r.db, &person)
	} else if agent, ok := askingAgent(ev); ok {
		err = sqlPerson(r.community, agent).Scan(ctx, r.db, &person)
	} else if ev.Kind == nostr.KindApprovalRequested {
		text, _ := ev.Tags.First("run")
		run, _ := uuid.Parse(text) // a malformed ID matches no run
		err = sqlRunPerson(r.community, run, m.QuotaOwner).Scan(ctx, r.db, &person)
	}
	if err != nil {
		return nostr.PubKey{}, fmt.Errorf("find quota owner: %w", err)
	}
	return nostr.PubKey(person), nil
}

func (r *router) isMember(ctx context.Context, user nostr.PubKey) (bool, error) {
	if member, ok := r.members[user]; ok {
		return member, nil
	}
	var role string
	if err := sqlCommunityRole(r.community, user).Scan(ctx, r.db, &role); err != nil {
		return false, fmt.Errorf("read the author's role: %w", err)
	}
	r.members[user] = role != ""
	return role != "", nil
}

// nonMemberReasons returns the reasons for which quota owner's budgets can notify non-members.
func (r *router) nonMemberReasons(quotaOwner nostr.PubKey) (affordable reasons) {
	if !r.budgets.exhausted(budget{r.community, quotaOwner, false, true}, time.Now()) {
		affordable |= direct
	}
	if !r.budgets.exhausted(budget{r.community, quotaOwner, true, true}, time.Now()) {
		affordable |= ^direct
	}
	return affordable
}

func (r *router) routeMessage(ctx context.Context, m *message) error {
	ev, err := decode(m.Body)
	if err != nil {
		return nil //nolint:nilerr // retrying cannot help, and would hold up the other messages
	}
	quotaOwner, err := r.quotaOwnerOf(ctx, m, ev)
	if err != nil {
		return err
	}
	a := directAudience(m, ev)
	b := r.bulkAudience(m, ev)
	if a.isEmpty() && b.isEmpty() {
		return nil
	}
	byMember, err := r.isMember(ctx, quotaOwner)
	if err != nil {
		return err
	}
	affordable := r.nonMemberReasons(quotaOwner)
	a = r.withinBudget(ctx, a, budget{r.community, quotaOwner, false, !byMember})
	b = r.withinBudget(ctx, b, budget{r.community, quotaOwner, true, !byMember})
	if a.isEmpty() && b.isEmpty() {
		return nil
	}
	args := recipientsArgs{
		Community: r.community, ChannelKey: m.ChannelKey, Users: slices.Concat(a.users, b.users),
		Reasons: slices.Concat(a.reasons, b.reasons), Members: a.members | b.members, Thread: a.thread, Seq: m.Seq,
		FollowsThread: followsThread, Limit: maxRecipients, Groups: b.groups, InAudience: inAudience,
	}
	recipients, err := sqlRecipients(args).All(ctx, r.db)
	if err != nil {
		return fmt.Errorf("find recipients: %w", err)
	}
	pusher, _ := pusherOf(ev)
	for _, to := range recipients {
		if !to.Joined {
			to.Reasons &^= usedKeyword | watchesChannel
		}
		to.Reasons = to.Reasons.wanted(&to.Preferences, m.Channel)
		if to.Reasons == 0 || nostr.PubKey(to.PubKey) == cmp.Or(pusher, ev.PubKey) {
			continue
		}
		if !to.IsMember {
			to.Reasons &= affordable
		}
		if to.Reasons == 0 {
			r.count(ctx, "any", outcomeLimited)
			continue
		}
		key := budget{r.community, quotaOwner, to.Reasons&direct == 0, !byMember || !to.IsMember}
		r.deliver(ctx, subject{Message: ev.ID}, to, key)
	}
	return nil
}
