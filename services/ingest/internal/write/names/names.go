// Package names decides what each key is called, and whether another person had a similar name first (ADR 107). It
// records the names in profiles and from company sign-in. The view ingest.shown_names has the rules.
package names

import (
	"context"
	"fmt"
	"slices"

	"github.com/jackc/pgx/v5"

	"github.com/apiary-relay/apiary/pkg/api"
	"github.com/apiary-relay/apiary/pkg/api/errcode"
	"github.com/apiary-relay/apiary/pkg/model/access"
	"github.com/apiary-relay/apiary/pkg/model/tenant"
	"github.com/apiary-relay/apiary/pkg/nostr"
	"github.com/apiary-relay/apiary/pkg/platform/fault"
	"github.com/apiary-relay/apiary/pkg/platform/httpapi"
	"github.com/apiary-relay/apiary/pkg/platform/postgres/stmt"
	"github.com/apiary-relay/apiary/services/ingest/internal/write/command"
	"github.com/apiary-relay/apiary/services/ingest/internal/write/policy"
	"github.com/apiary-relay/apiary/services/ingest/internal/write/txn"
)

type putArgs struct {
	Community    tenant.ID
	PubKey       nostr.PubKey
	FromProvider bool
	Name         string
	Skeleton     []byte
}

// A change of spelling keeps the key's seniority.
var sqlPut = stmt.Exec[putArgs](`
INSERT INTO ingest.names AS n (community_id, pubkey, from_provider, name, skeleton) VALUES (@community, @pubkey,
    @from_provider, @name, @skeleton)
ON CONFLICT (community_id, pubkey, from_provider) DO UPDATE
SET name = @name, skeleton = @skeleton, since = CASE WHEN n.skeleton = @skeleton THEN n.since ELSE now() END
WHERE n.name <> @name`)

var sqlForget = stmt.Exec3[tenant.ID, nostr.PubKey, bool](`
DELETE FROM ingest.names WHERE community_id = $1 AND pubkey = $2 AND from_provider = $3`)

var sqlRequiredName = stmt.Query2[tenant.ID, nostr.PubKey, string](`
SELECT coalesce((SELECT p.name FROM ingest.people p WHERE p.community_id = $1 AND p.pubkey = $2
    AND EXISTS (SELECT FROM ingest.communities c WHERE c.id = $1 AND c.provider_names)), '')`)

var sqlAccountName = stmt.Query2[tenant.ID, nostr.PubKey, string](`
SELECT coalesce((SELECT name FROM ingest.people WHERE community_id = $1 AND pubkey = $2), '')`)

type shownArgs struct {
	Community tenant.ID
	Actor     nostr.PubKey
	Keys      [][]byte
	Channels  []string
}

// sqlShown returns the names and standings of keys @keys whose profiles user @actor can read. Unless
// @channels is NULL, they must be members of one of those channels, or have written there recently. A key
// without a name keeps its standing, so that a guest cannot shed the mark.
var sqlShown = stmt.Query[shownArgs, api.Name](`
SELECT q.pubkey, coalesce(n.name, '') AS name, n.borrowed IS TRUE AS borrowed,
    n.from_provider IS TRUE AS from_provider, s.standing, `+access.Bot("@community", "q.pubkey")+` AS bot,
    (SELECT a.owner FROM ingest.agents a WHERE a.community_id = @community AND a.pubkey = q.pubkey
        AND NOT a.provisional)
FROM unnest(@keys::bytea[]) AS q (pubkey)
LEFT JOIN LATERAL (SELECT * FROM ingest.shown_names n WHERE n.community_id = @community
    AND n.pubkey = q.pubkey OFFSET 0) AS n ON true
CROSS JOIN LATERAL (SELECT `+access.Standing("@community", "q.pubkey")+` AS standing OFFSET 0) AS s
WHERE (n.name IS NOT NULL OR s.standing <> '') AND `+access.Admitted("@community", "@actor")+`
    AND (q.pubkey = @actor OR NOT `+access.Guest("@community", "@actor")+`
        OR `+access.SharesChannel("@community", "@actor", "q.pubkey")+`)
    AND (@channels::text[] IS NULL OR q.pubkey = @actor OR EXISTS (
        SELECT FROM unnest(@channels) AS wanted (key)
        CROSS JOIN ingest.channels_by_h(@community, wanted.key) AS ch
        WHERE `+access.SeesChannel("@community", "ch", "@actor")+`
            AND (`+access.InChannel("@community", "ch.id", "q.pubkey")+` OR ch.id IN (
                SELECT e.channel_id FROM ingest.events e
                WHERE e.community_id = @community AND e.author_key = ingest.author_key(q.pubkey) AND e.pubkey = q.pubkey
                ORDER BY e.ord DESC LIMIT 200))))`,
	stmt.Uses("events_author", "names_pkey", "names_skeleton"))

// QueueCheck calls reject if the community takes names from its provider, and a profile has another.
func QueueCheck(b *pgx.Batch, community tenant.ID, profile *nostr.Event, reject func(policy.Verdict)) {
	sqlRequiredName(community, profile.PubKey).QueueEach(b, func(required string) error {
		required = clean(required)
		differs := func(name string) bool { return name != "" && name != required }
		if required != "" && slices.ContainsFunc(inProfile(profile.Content), differs) {
			reject(policy.Restricted(fmt.Sprintf("names come from company sign-in here, and yours is %q", required)).
				WithCode(errcode.NameManaged))
		}
		return nil
	})
}

// QueuePut records the name in a profile that is being stored.
func QueuePut(b *pgx.Batch, community tenant.ID, profile *nostr.Event) {
	name := ofProfile(profile.Content)
	sqlPut(putArgs{
		Community: community, PubKey: profile.PubKey, FromProvider: false, Name: name, Skeleton: skeleton(name),
	}).Queue(b)
}

// QueueForget removes the name of a profile that is being deleted.
func QueueForget(b *pgx.Batch, community tenant.ID, key nostr.PubKey) {
	sqlForget(community, key, false).Queue(b)
}

// FollowProvider records the name that company sign-in gives for a key, unless it is empty.
func FollowProvider(ctx context.Context, tx *txn.Tx, key nostr.PubKey, name string) error {
	name = clean(name)
	if name == "" {
		return nil
	}
	return tx.Run(ctx, "store name", sqlPut(putArgs{
		Community: tx.Community, PubKey: key, FromProvider: true, Name: name, Skeleton: skeleton(name),
	}))
}

// Register makes a vanish request erase the name from the provider. The other goes with the profile.
// A replacement key gets the name of the account that it takes over.
func Register(r *command.Registry) {
	r.OnReplace(func(ctx context.Context, tx *txn.Tx, k command.Replacement) error {
		var name string
		if err := sqlAccountName(tx.Community, k.New).Scan(ctx, tx.Conn, &name); err != nil {
			return fmt.Errorf("read account name: %w", err)
		}
		return FollowProvider(ctx, tx, k.New, name)
	})
	r.OnVanish(func(ctx context.Context, tx *txn.Tx) error {
		return tx.Run(ctx, "delete name", sqlForget(tx.Community, tx.Actor, true))
	})
}

// Database is the part of events.Store that a Server needs.
type Database interface {
	Precheck(ctx context.Context, community tenant.ID, actor nostr.PubKey, fn func(txn.Reader) error) error
}

// Server serves names. It is safe for concurrent use.
type Server struct{ DB Database }

// Handle registers the lookup.
func (s *Server) Handle(m *httpapi.Mux) { m.Handle(api.LookUpNames, s.LookUp) }

// errScopedProfiles leaves a token's limits on kinds and channels to the gateway, which applies them to queries.
var errScopedProfiles = fault.New(fault.Restricted, "an API token cannot ask for profiles here; query their events")

// LookUp implements api.LookUpNames.
func (s *Server) LookUp(ctx context.Context, c httpapi.Caller, in api.NameLookup) (list api.NameList, err error) {
	if in.Profiles && c.Grant.IsScoped() {
		return list, errScopedProfiles
	}
	var channels []string
	if c.Grant.LimitsChannels() {
		channels = append([]string{}, c.Grant.Channels...)
	}
	keys := nostr.ByteSlices(in.PubKeys)
	err = s.DB.Precheck(ctx, c.Community, c.PubKey, func(r txn.Reader) (err error) {
		args := shownArgs{Community: r.Community, Actor: r.Actor, Keys: keys, Channels: channels}
		list.Names, err = sqlShown(args).All(ctx, r.Conn)
		if err == nil && in.Profiles {
			list.Events, err = readProfiles(ctx, r, keys)
		}
		return err
	})
	return list, err
}
