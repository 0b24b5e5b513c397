package authstate

import (
	"github.com/jackc/pgx/v5"

	"github.com/apiary-relay/apiary/pkg/access"
	"github.com/apiary-relay/apiary/pkg/nostr"
	"github.com/apiary-relay/apiary/pkg/postgres"
	"github.com/apiary-relay/apiary/services/ingest/internal/genericplan"
	"github.com/apiary-relay/apiary/services/ingest/internal/policy"
)

// sqlReadTargets returns one targetRow for each (candidate, target) pair. Its inputs are:
//
//   - id: the target's ID.
//   - own: the candidate's ID.
//   - writer: the candidate's author if it inherits the target's channel, else NULL.
//   - root: the root that a reply names if the target is its parent, else NULL.
//   - by: the candidate's author if its relation to the target matters, else NULL.
//
// OFFSET 0 keeps each subquery an index lookup. Statistics lag behind recent writes, so the planner
// might otherwise scan all of a community's events. Indexes: event_ids_pkey, events_time,
// vanished_pkey, channels_pkey, channel_members_pkey, replies_pkey, agents_pkey, agents_owner,
// event_tags_value.
var sqlReadTargets = `
SELECT q.n, EXISTS (SELECT FROM ingest.event_ids s WHERE s.community_id = q.community_id AND s.id = q.own OFFSET 0),
    CASE WHEN e.channel_id IS NULL OR c.id IS NOT NULL THEN e.kind END, e.pubkey,
    coalesce(e.expires_at, 0), c.restricted,
    c.h, c.id, c.visibility = 'private', c.archived_at IS NOT NULL, c.previous_required, c.acl_version,
    ` + access.InChannel("q.community_id", "c.id", "q.writer") + `,
    r.root_id, coalesce(r.depth, 0), EXISTS (SELECT FROM ingest.event_tags t
        WHERE t.community_id = q.community_id AND t.name = 'e' AND t.value = q.root
            AND t.created_at = e.created_at AND t.id = q.id OFFSET 0),
    ` + access.Owns("q.community_id", "q.by", "e.pubkey") + `,
    EXISTS (SELECT FROM ingest.event_tags t
        WHERE t.community_id = q.community_id AND t.name = 'p' AND t.value = ingest.tag_key(q.by)
            AND t.created_at = e.created_at AND t.id = q.id OFFSET 0),
    EXISTS (SELECT FROM ingest.agents a
        WHERE a.owner = q.by AND a.community_id = q.community_id AND NOT a.provisional
        AND EXISTS (SELECT FROM ingest.event_tags t
            WHERE t.community_id = q.community_id AND t.name = 'p'
                AND t.value = ingest.tag_key(a.pubkey)
                AND t.created_at = e.created_at AND t.id = q.id OFFSET 0) OFFSET 0)
FROM unnest($1::bigint[], $2::bytea[], $3::bytea[], $4::bytea[], $5::bytea[], $6::bytea[])
    WITH ORDINALITY AS q (community_id, id, own, writer, root, by, n)
LEFT JOIN LATERAL (
    SELECT i.created_at FROM ingest.event_ids i WHERE i.community_id = q.community_id AND i.id = q.id OFFSET 0
) AS i ON true
LEFT JOIN LATERAL (
    SELECT e.kind, e.pubkey, e.channel_id, e.created_at, e.expires_at FROM ingest.events e
    WHERE e.community_id = q.community_id AND e.created_at = i.created_at AND e.id = q.id
        AND ` + access.Live("q.community_id", "e", access.DatabaseTime) + `
    OFFSET 0
) AS e ON true
LEFT JOIN LATERAL (
    SELECT c.* FROM ingest.channels c WHERE c.community_id = q.community_id AND c.id = e.channel_id OFFSET 0
) AS c ON true
LEFT JOIN LATERAL (
    SELECT r.root_id, r.depth FROM ingest.replies r
    WHERE r.community_id = q.community_id AND r.id = q.id AND e.kind IS NOT NULL OFFSET 0
) AS r ON true`

// queueTargets loads the events that the candidates react, reply or refer to.
func (q *query) queueTargets(b *pgx.Batch, st *policy.State) {
	st.Targets = map[policy.EventKey]policy.Target{}
	st.RootNamed = map[policy.EventKey]bool{}
	st.Relations = map[policy.EventKey]policy.Relation{}
	var candidates []*policy.Candidate
	var communities []int64
	var ids, own, writers, roots, authors [][]byte
	for _, c := range q.all {
		for _, id := range c.Targets() {
			candidates = append(candidates, c)
			communities = append(communities, c.Community)
			ids = append(ids, bytesOf(id))
			own = append(own, c.Event.ID[:])
			var writer, root, author []byte
			if c.NeedsRelation() {
				author = c.Event.PubKey[:]
			}
			if c.InheritsChannel() {
				writer = c.Event.PubKey[:]
			}
			if c.Reply != nil && id == c.Reply.Parent && !c.Reply.Root.IsZero() {
				root = postgres.TagKey(c.Reply.Root.String())
			}
			writers = append(writers, writer)
			roots = append(roots, root)
			authors = append(authors, author)
		}
	}
	if len(candidates) == 0 {
		return
	}
	genericplan.Queue(b, sqlReadTargets, communities, ids, own, writers, roots, authors).Query(func(rows pgx.Rows) error {
		for rows.Next() {
			var r targetRow
			if err := r.scan(rows); err != nil {
				return err
			}
			r.apply(candidates[r.n-1], nostr.ID(ids[r.n-1]), st)
		}
		return rows.Err()
	})
}

// targetRow is a row of sqlReadTargets. kind is nil if the target or its channel does not exist. h
// is nil if the target has no channel.
type targetRow struct {
	n                 int64
	stored            bool
	kind              *int32
	pubkey            []byte
	expiresAt         int64
	restricted        *bool
	h                 *string
	id, acl           *int64
	private, archived *bool
	previous          *bool
	member            bool
	root              []byte
	depth             int
	rootNamed         bool
	relation          policy.Relation
}

func (r *targetRow) scan(rows pgx.Rows) error {
	return rows.Scan(
		&r.n, &r.stored, &r.kind, &r.pubkey, &r.expiresAt,
		&r.restricted, &r.h, &r.id, &r.private, &r.archived, &r.previous, &r.acl, &r.member,
		&r.root, &r.depth, &r.rootNamed, &r.relation.OwnsAuthor, &r.relation.Named, &r.relation.OwnsNamed)
}

func (r *targetRow) apply(c *policy.Candidate, id nostr.ID, st *policy.State) {
	if r.stored {
		st.Stored[c.Key()] = true
	}
	if r.kind == nil {
		return
	}
	target := policy.Target{
		Kind: nostr.Kind(*r.kind), PubKey: nostr.PubKey(r.pubkey), Depth: r.depth, ExpiresAt: r.expiresAt,
	}
	if r.root != nil {
		target.Root = nostr.ID(r.root)
	}
	if c.NeedsRelation() {
		st.Relations[c.Key()] = r.relation
	}
	if r.rootNamed {
		st.RootNamed[c.Key()] = true
	}
	if r.h != nil {
		target.Channel = *r.h
	}
	st.Targets[policy.EventKey{Community: c.Community, ID: id}] = target
	if r.h == nil || !c.InheritsChannel() {
		return
	}
	key := policy.ChannelKey{Community: c.Community, H: *r.h}
	st.Channels[key] = policy.Channel{
		ID: *r.id, Private: *r.private, Archived: *r.archived, PreviousRequired: *r.previous, ACLVersion: uint64(*r.acl),
		Restricted: *r.restricted,
	}
	if r.member {
		st.ChannelMembers[policy.ChannelMemberKey{ChannelKey: key, PubKey: c.Event.PubKey}] = true
	}
}
