package authstate

import (
	"github.com/jackc/pgx/v5"

	"github.com/apiary-relay/apiary/pkg/model/access"
	"github.com/apiary-relay/apiary/pkg/model/tenant"
	"github.com/apiary-relay/apiary/pkg/nostr"
	"github.com/apiary-relay/apiary/pkg/platform/postgres"
	"github.com/apiary-relay/apiary/pkg/platform/postgres/stmt"
	"github.com/apiary-relay/apiary/services/ingest/internal/write/policy"
)

// channelColumns selects a channelRow for channel c and user q.writer.
var channelColumns = `
    coalesce(c.h, '') AS h, coalesce(c.id, 0) AS channel_id, coalesce(c.acl_version, 0) AS acl_version,
    coalesce(c.visibility = 'private', false) AS private, coalesce(c.restricted, false) AS restricted,
    c.archived_at IS NOT NULL AS archived, coalesce(c.previous_required, false) AS previous_required,
    c.type IS NOT DISTINCT FROM '` + access.SystemType + `' AS system, c.participants IS NOT NULL AS direct,
    coalesce(c.announcement, false) AS announcement,
    ` + access.StoredChannelRole("q.community_id", "c.id", "q.writer") + ` AS role`

type readTargetsArgs struct {
	Communities []tenant.ID
	IDs         [][]byte
	Writers     [][]byte
	Roots       [][]byte
	Authors     [][]byte
	Parents     []bool
}

// sqlReadTargets returns one targetRow for each (event, target) pair whose target exists. If a
// reply's parent is gone but has a thread, the row describes one of the thread's 32 newest replies
// instead, and has orphaned set. Its inputs are:
//
// - id: the target's ID. - writer: the event's author if it inherits the target's channel, else
// NULL. - root: the root that a reply names if the target is its parent, else NULL. - by: the
// event's author if its relation to the target matters, else NULL. - parent: whether the target is
// the event's parent.
var sqlReadTargets = stmt.Query[readTargetsArgs, targetRow](`
SELECT q.n, e.orphaned, e.kind, e.pubkey, coalesce(e.expires_at, 0) AS expires_at,
    `+channelColumns+`,
    r.root_id, coalesce(r.depth, 0) AS depth,
    coalesce(ingest.index_key(q.community_id, 'e', q.root) = ANY (e.tag_keys), false) AS root_named,
    `+access.Owns("q.community_id", "q.by", "e.pubkey")+` AS owns_author,
    coalesce(ingest.index_key(q.community_id, 'p', ingest.tag_key(q.by)) = ANY (e.tag_keys), false) AS named,
    EXISTS (SELECT FROM ingest.agents a
        WHERE a.owner = q.by AND a.community_id = q.community_id AND NOT a.provisional
            AND ingest.index_key(q.community_id, 'p', ingest.tag_key(a.pubkey)) = ANY (e.tag_keys)) AS owns_named
FROM unnest(@communities::bigint[], @ids::bytea[], @writers::bytea[], @roots::bytea[], @authors::bytea[],
    @parents::boolean[])
    WITH ORDINALITY AS q (community_id, id, writer, root, by, parent, n)
CROSS JOIN LATERAL (
    SELECT k.orphaned, e.* FROM (
        SELECT q.id, false AS orphaned
        UNION ALL (
            SELECT r.id, true FROM ingest.replies r
            WHERE q.parent AND r.community_id = q.community_id AND r.root_id = q.id
            ORDER BY r.created_at DESC, r.id LIMIT 32)
    ) AS k
    JOIN ingest.events_by_id(q.community_id, k.id) AS e ON `+access.Live("q.community_id", "e", access.DatabaseTime)+`
    LIMIT 1
) AS e
LEFT JOIN ingest.channels_by_id(q.community_id, e.channel_id) AS c ON true
LEFT JOIN ingest.replies_by_id(q.community_id, q.id) AS r ON true
WHERE e.channel_id IS NULL OR c.id IS NOT NULL`, stmt.Uses("agents_owner", "replies_newest"))

// queueTargets loads the events that the events react, reply or refer to.
func (q *query) queueTargets(b *pgx.Batch, st *policy.State) {
	st.Targets = map[policy.EventKey]policy.Target{}
	st.Orphaned = map[policy.EventKey]string{}
	st.RootNamed = map[policy.EventKey]bool{}
	st.Relations = map[policy.EventKey]policy.Relation{}
	var validated []*policy.ValidatedEvent
	var communities []tenant.ID
	var ids, writers, roots, authors [][]byte
	var parents []bool
	for _, c := range q.all {
		for _, id := range c.Targets() {
			validated = append(validated, c)
			communities = append(communities, c.Community)
			ids = append(ids, bytesOf(id))
			var writer, root, author []byte
			if c.NeedsRelation() {
				author = c.Event.PubKey[:]
			}
			if c.InheritsChannel() {
				writer = c.Event.PubKey[:]
			}
			parent := c.Reply != nil && id == c.Reply.Parent
			if parent && !c.Reply.Root.IsZero() {
				root = postgres.TagKey(c.Reply.Root.String())
			}
			writers = append(writers, writer)
			roots = append(roots, root)
			authors = append(authors, author)
			parents = append(parents, parent)
		}
	}
	if len(validated) == 0 {
		return
	}
	sqlReadTargets(readTargetsArgs{
		Communities: communities, IDs: ids, Writers: writers, Roots: roots, Authors: authors, Parents: parents,
	}).QueueEach(b, func(r targetRow) error {
		r.apply(validated[r.N-1], nostr.ID(ids[r.N-1]), st)
		return nil
	})
}

// targetRow is a row of sqlReadTargets.
type targetRow struct {
	policy.Relation
	channelRow
	N         int
	Orphaned  bool
	Kind      nostr.Kind
	PubKey    []byte
	ExpiresAt int64

	RootID    []byte
	Depth     int
	RootNamed bool
}

func (r *targetRow) apply(ve *policy.ValidatedEvent, id nostr.ID, st *policy.State) {
	if r.Orphaned {
		st.Orphaned[policy.EventKey{Community: ve.Community, ID: id}] = r.H
		return
	}
	target := policy.Target{
		Kind: r.Kind, PubKey: nostr.PubKey(r.PubKey), Depth: r.Depth, ExpiresAt: r.ExpiresAt, Channel: r.H,
	}
	if r.RootID != nil {
		target.Root = nostr.ID(r.RootID)
	}
	st.Targets[policy.EventKey{Community: ve.Community, ID: id}] = target
	if ve.NeedsRelation() {
		st.Relations[ve.Key()] = r.Relation
	}
	if r.RootNamed {
		st.RootNamed[ve.Key()] = true
	}
	if ve.InheritsChannel() {
		r.inherit(ve, st)
	}
}

// channelRow describes the channel of a target or a subject. H is empty if it has none.
type channelRow struct {
	H                                                             string
	ChannelID                                                     int64
	ACLVersion                                                    uint64
	Private, Restricted, Archived, PreviousRequired, Announcement bool
	Role                                                          string
	System, Direct                                                bool
}

// inherit adds what Authorize needs to store ve in the channel.
func (r *channelRow) inherit(ve *policy.ValidatedEvent, st *policy.State) {
	if r.H == "" {
		return
	}
	key := policy.ChannelKey{Community: ve.Community, H: r.H}
	st.Channels[key] = policy.Channel{
		ID: r.ChannelID, Private: r.Private, Restricted: r.Restricted, Archived: r.Archived,
		Announcement: r.Announcement, PreviousRequired: r.PreviousRequired, ACLVersion: r.ACLVersion,
		System: r.System, MaybeHidden: r.Direct,
	}
	if r.Role != "" {
		st.ChannelRoles[policy.ChannelMemberKey{ChannelKey: key, PubKey: ve.Event.PubKey}] = r.Role
	}
}
