package access_test

import (
	"slices"
	"testing"

	"github.com/jackc/pgx/v5"
	"github.com/jackc/pgx/v5/pgxpool"
	"github.com/stretchr/testify/require"

	"github.com/apiary-relay/apiary/pkg/model/tenant"
	"github.com/apiary-relay/apiary/pkg/nostr/kind"
	"github.com/apiary-relay/apiary/pkg/platform/commitlog"
	"github.com/apiary-relay/apiary/pkg/testkit/pgtest"
)

// world is a database and the model of its communities.
type world struct {
	db          *pgxpool.Pool
	communities []*community
}

func newWorld(t *testing.T) *world {
	t.Helper()
	w := &world{db: pgtest.New(t), communities: append(completeCommunities(), differingCommunities()...)}
	_, err := w.db.Exec(t.Context(), `
CREATE TABLE public.users (name text, key bytea);
CREATE TABLE public.readers (name text, keys bytea[])`)
	require.NoError(t, err)
	b := &pgx.Batch{}
	for _, user := range users {
		b.Queue(`INSERT INTO public.users VALUES ($1, $2)`, user, bytesOf(user))
	}
	for _, reader := range readers {
		keys := [][]byte{}
		for _, user := range namesOf(reader) {
			keys = append(keys, bytesOf(user))
		}
		b.Queue(`INSERT INTO public.readers VALUES ($1, $2)`, reader, keys)
	}
	for i, c := range w.communities {
		c.id = int64(i + 1)
		insertDirectory(b, c)
		insertChannels(b, c)
		insertMedia(b, c)
		insertReports(b, c)
		insertSubscribers(b, c)
		for name, e := range events {
			insertEvent(b, c, name, e)
		}
	}
	require.NoError(t, w.db.SendBatch(t.Context(), b).Close())
	return w
}

func bytesOf(name string) []byte {
	k := key(name)
	return k[:]
}

// The ways in which a subscriber can be reached.
const (
	byDevice = iota
	byEmail
	unsubscribed
	reachCount
)

// reachOf differs between users and between communities.
func reachOf(c *community, user string) int {
	return (int(c.id) + slices.Index(users, user)) % reachCount
}

func insertSubscribers(b *pgx.Batch, c *community) {
	for _, user := range users {
		b.Queue(`INSERT INTO workflow.subscribers VALUES ($1, $2, '')`, c.id, bytesOf(user))
		if reach := reachOf(c, user); reach == byDevice {
			b.Queue(`INSERT INTO workflow.devices VALUES ($1, $2, $3, '', $2, '', '')`, c.id, user, bytesOf(user))
		} else {
			b.Queue(`INSERT INTO workflow.email_addresses VALUES ($1, $2, $3, $3, $4)`,
				c.id, bytesOf(user), user, reach == byEmail)
		}
	}
}

// insertEvent is the only function that knows how events are stored.
func insertEvent(b *pgx.Batch, c *community, name string, e event) {
	ev := e.signed(name)
	stored := commitlog.Event{Event: ev, JSON: []byte("{}"), ChannelID: channelIDs[e.channel], ExpiresAt: e.expires}
	stored.Readers = e.readerKeys()
	(&commitlog.Append{Logs: []*commitlog.Log{{Community: tenant.ID(c.id), Events: []commitlog.Event{stored}}}}).Queue(b)
	if e.orphan {
		b.Queue(`UPDATE ingest.events SET audience = '{}' WHERE community_id = $1 AND id = $2`, c.id, ev.ID[:])
	}
	if c.attached[name] {
		b.Queue(`INSERT INTO ingest.attachments
			(community_id, sha256, event_id, pubkey, kind, created_at, channel_id, expires_at)
			VALUES ($1, $2, $2, $3, $4, $5, nullif($6, 0), nullif($7::bigint, 0))`,
			c.id, ev.ID[:], ev.PubKey[:], int32(ev.Kind), ev.CreatedAt, channelIDs[e.channel], e.expires)
	}
}

func insertDirectory(b *pgx.Batch, c *community) {
	b.Queue(`INSERT INTO ingest.communities (id, access, archived_at, agents) OVERRIDING SYSTEM VALUE
		VALUES ($1, $2, CASE WHEN $3 THEN now() END, CASE WHEN $4 THEN 'refuse' ELSE 'admit' END)`,
		c.id, c.access, c.archived, c.refusesAgents)
	for user, role := range c.roles {
		b.Queue(`INSERT INTO ingest.community_members (community_id, pubkey, role) VALUES ($1, $2, $3)`,
			c.id, bytesOf(user), role)
	}
	for user := range c.bots {
		b.Queue(`INSERT INTO ingest.bots (community_id, pubkey, name, sealed_key) VALUES ($1, $2, $3, '')`,
			c.id, bytesOf(user), user)
	}
	for user, a := range c.agents {
		b.Queue(`INSERT INTO ingest.agents (community_id, pubkey, owner, until, provisional, suspended)
			VALUES ($1, $2, $3, to_timestamp(nullif($4::bigint, 0)), $5, $6)`,
			c.id, bytesOf(user), bytesOf(a.owner), a.until, a.provisional, a.suspended)
	}
	for user, i := range c.identities {
		b.Queue(`INSERT INTO ingest.archived_identities (community_id, pubkey, imported, replaced_by)
			VALUES ($1, $2, $3, CASE WHEN $4 THEN $5::bytea END)`,
			c.id, bytesOf(user), i.imported, i.replacedBy != "", bytesOf(i.replacedBy))
	}
	for table, rows := range map[string]map[string]int64{"banned_pubkeys": c.bans, "timeouts": c.timeouts} {
		for user, expiration := range rows {
			b.Queue(`INSERT INTO ingest.`+table+` (community_id, pubkey, decided_by, expires_at)
				VALUES ($1, $2, $2, to_timestamp(nullif($3::bigint, 0)))`, c.id, bytesOf(user), expiration)
		}
	}
	b.Queue(`UPDATE ingest.banned_pubkeys SET former_rank = $2 WHERE community_id = $1`, c.id, formerRank)
	for user, until := range c.leases {
		b.Queue(`INSERT INTO ingest.leases VALUES ($1, $2, to_timestamp($3::bigint))`, c.id, bytesOf(user), until)
	}
	for user, until := range c.vanished {
		b.Queue(`INSERT INTO ingest.vanished (community_id, pubkey, until, request_id) VALUES ($1, $2, $3, $2)`,
			c.id, bytesOf(user), until)
	}
}

func insertChannels(b *pgx.Batch, c *community) {
	for h, ch := range c.channels {
		b.Queue(`INSERT INTO ingest.channels (community_id, id, h, visibility, archived_at, created_by,
				type, participants, restricted, announcement)
			OVERRIDING SYSTEM VALUE
			VALUES ($1, $2, $3, CASE WHEN $4 THEN 'private' ELSE 'open' END, CASE WHEN $5 THEN now() END, $6,
				CASE WHEN $7 THEN 'dm' ELSE 'stream' END, CASE WHEN $7 THEN sha256($6) END, $8, $9)`,
			c.id, channelIDs[h], h, ch.private, ch.archived, bytesOf("owner"), ch.conversation,
			ch.restricted, ch.announcement)
	}
	for member, role := range c.channelRoles {
		b.Queue(`INSERT INTO ingest.channel_members (community_id, channel_id, pubkey, role) VALUES ($1, $2, $3, $4)`,
			c.id, channelIDs[member.object], bytesOf(member.user), role)
	}
}

func insertMedia(b *pgx.Batch, c *community) {
	b.Queue(`INSERT INTO media.communities (id) VALUES ($1)`, c.id)
	for name, e := range events {
		if kind.Of(e.kind).Readers == kind.Public {
			b.Queue(`INSERT INTO media.blobs (community_id, sha256, object_key, size, quota_bytes, type, ext)
				VALUES ($1, $2, $3, 1, 1, '', '')`, c.id, bytesOf(name), c.name+"/"+name)
		}
	}
	for upload, signedAt := range c.uploads {
		b.Queue(`INSERT INTO media.uploads (community_id, sha256, pubkey, quota_bytes, signed_at, credential)
			VALUES ($1, $2, $3, 1, $4, $5)`, c.id, bytesOf(upload.object), bytesOf(upload.user), signedAt, upload.user)
	}
	for file := range c.blocked {
		b.Queue(`INSERT INTO media.blocked (community_id, sha256) VALUES ($1, $2)`, c.id, bytesOf(file))
	}
	for file := range c.channelFiles {
		b.Queue(`INSERT INTO ingest.channel_files (community_id, sha256) VALUES ($1, $2)`, c.id, bytesOf(file))
	}
	for name, r := range repositories {
		b.Queue(`INSERT INTO media.repositories
			(community_id, name, owner, channel_id, announcement, rules, pusher, orphaned_at)
			VALUES ($1, $2, $3, $4, '', '[]', $3, CASE WHEN $5 THEN now() END)`,
			c.id, name, bytesOf(r.owner), channelIDs[r.channel], r.orphaned)
	}
}
