// Package huddle keeps the state of voice rooms: it executes the commands that start and end a
// huddle, admits audio sockets, and ejects the peers that lose access (ADR 88).
//
// A huddle is started in a parent channel and has a private backing channel. Its roster changes only
// under the community lock, which puts the revisions in order. Audio never passes through ingest.
package huddle

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"time"
	"uuid"

	"github.com/jackc/pgx/v5"

	"github.com/apiary-relay/apiary/pkg/api/errcode"
	"github.com/apiary-relay/apiary/pkg/model/access"
	"github.com/apiary-relay/apiary/pkg/model/audit"
	"github.com/apiary-relay/apiary/pkg/model/tenant"
	"github.com/apiary-relay/apiary/pkg/nostr"
	"github.com/apiary-relay/apiary/pkg/platform/fault"
	"github.com/apiary-relay/apiary/pkg/platform/postgres/stmt"
	"github.com/apiary-relay/apiary/pkg/platform/stepup"
	"github.com/apiary-relay/apiary/pkg/text/uuids"
	"github.com/apiary-relay/apiary/services/ingest/internal/chat/channel"
	"github.com/apiary-relay/apiary/services/ingest/internal/write/command"
	"github.com/apiary-relay/apiary/services/ingest/internal/write/policy"
	"github.com/apiary-relay/apiary/services/ingest/internal/write/txn"
)

const (
	// MaxPeers is the maximum number of sockets in a room.
	MaxPeers = 25
	// MaxPeersPerKey is the maximum number of sockets that one key has in a room.
	MaxPeersPerKey = 3
	// MaxRooms is the maximum number of huddles in a community.
	MaxRooms = 64
	// MaxRoomsPerUser is the maximum number of those that one user and their agents have started.
	MaxRoomsPerUser = 4

	// lease is how long a peer stays in the roster without a renewal.
	lease = 15 * time.Second
	// grace is how long an empty room waits for its peers to reconnect.
	grace = 15 * time.Second
	// startGrace is how long a new room waits for its first peer.
	startGrace = time.Minute

	// backingTTL is the idle time in seconds that marks a backing channel in Buzz.
	backingTTL      = 3600
	maxContentBytes = 512
)

type mayStartArgs struct {
	Community tenant.ID
	Actor     nostr.PubKey
	Parent    int64
	Backing   int64
}

type mayStartRow struct {
	CanPost bool
	Created bool
	Started bool
	Total   int
	ByUser  int
}

// sqlMayStart returns whether user @actor can post in channel @parent, whether the user created channel
// @backing, whether a huddle would share that channel or be nested, and the number of huddles in the
// community and by the user and their agents.
var sqlMayStart = stmt.Query[mayStartArgs, mayStartRow](`
SELECT EXISTS (SELECT FROM ingest.channels p WHERE p.community_id = @community AND p.id = @parent
    AND `+posts("@actor")+`) AS can_post,
    EXISTS (SELECT FROM ingest.channels b WHERE b.community_id = @community AND b.id = @backing
        AND b.created_by = @actor) AS created,
    count(*) FILTER (WHERE r.channel_id IN (@parent, @backing) OR r.parent_id = @backing) > 0 AS started,
    count(*) AS total, count(*) FILTER (WHERE NOT r.ended
        AND `+responsible("r.started_by")+` = `+responsible("@actor")+`) AS by_user
FROM ingest.huddles r WHERE r.community_id = @community AND public.whole_community(r.community_id)`,
	stmt.ScansCommunity("huddles"))

type startArgs struct {
	Community  tenant.ID
	Backing    int64
	H          string
	Parent     int64
	Actor      nostr.PubKey
	StartGrace float64
}

var sqlStart = stmt.Exec[startArgs](`
INSERT INTO ingest.huddles (community_id, channel_id, h, parent_id, started_by, ends_at)
VALUES (@community, @backing, @h, @parent, @actor, now() + make_interval(secs => @start_grace))`)

// sqlFindByName finds the huddle with backing channel $2 in parent channel $3.
var sqlFindByName = stmt.Query3[tenant.ID, string, int64, uuid.UUID](`
SELECT id FROM ingest.huddles WHERE community_id = $1 AND public.whole_community(community_id) AND h = $2
    AND parent_id = $3 AND NOT ended LIMIT 1`, stmt.ScansCommunity("huddles"))

// responsible returns the owner of an agent in community @community, and otherwise the key itself.
func responsible(key string) string {
	return `coalesce((SELECT a.owner FROM ingest.agents a WHERE a.community_id = @community AND a.pubkey = ` + key + `),
    ` +
		key + `)`
}

// posts is true if the key has access to community @community and can post in its channel p.
func posts(key string) string {
	return `(` + access.Admitted("@community", key) + ` AND ` + access.Posts("@community", "p", key) + `)`
}

// entitled is true if the key may take part in huddle r of parent channel p: it can post in p, or it
// is a bot that someone who can has added to the backing channel. That does not let a guest of p in.
func entitled(key string) string {
	return `(` + posts(key) + ` OR ` + access.Admitted("@community", key) + ` AND EXISTS (
        SELECT FROM ingest.channel_members bot
        WHERE bot.community_id = @community AND bot.channel_id = r.channel_id AND bot.pubkey = ` + key + `
            AND bot.role = 'bot' AND ` + posts("bot.added_by") + `)
        AND ` + access.StoredChannelRole("@community", "p.id", key) + ` <> 'guest')`
}

// speaks is like entitled, but is false during a timeout.
func speaks(key string) string {
	return `(` + entitled(key) + ` AND NOT coalesce(` + access.TimedOutUntil("@community", key) + ` > now(), false))`
}

// Register adds the huddle commands to r, and makes every loss of access eject the affected peers.
func Register(r *command.Registry) {
	object := func(tx *txn.Tx, backing string) audit.Object { return audit.Channel(backing).In(tx.Channel) }
	r.Register(command.Handler[string]{
		Kind: nostr.KindHuddleStarted, Parse: parseBacking, Execute: start, Action: audit.HuddleStarted, Object: object,
	})
	r.Register(command.Handler[string]{
		Kind: nostr.KindHuddleEnded, Parse: parseBacking, Execute: end, Action: audit.HuddleEnded, Object: object,
	})
	r.OnAccessChange(enforce)
	r.OnAccessChange(dropReaders)
}

// content is the content of kinds 48100 to 48103.
type content struct {
	Channel   string `json:"ephemeral_channel_id"`
	Revision  int64  `json:"roster_revision,omitempty"`
	Admission string `json:"admission_id,omitempty"`
}

// parseBacking returns the ID of the backing channel that a command names.
func parseBacking(ve *policy.ValidatedEvent) (string, policy.Verdict) {
	if len(ve.Event.Content) > maxContentBytes {
		return "", policy.Invalid(fmt.Sprintf("huddle content exceeds %d bytes", maxContentBytes))
	}
	var parsed content
	var fields map[string]any
	text := []byte(ve.Event.Content)
	err := errors.Join(json.Unmarshal(text, &parsed), json.Unmarshal(text, &fields))
	// Go ignores the case of a field's name and most clients do not. They must all read the same huddle.
	unambiguous := fields["ephemeral_channel_id"] == parsed.Channel
	if err != nil || !unambiguous || !uuids.Valid(parsed.Channel) || !nostr.ValidChannelID(parsed.Channel) {
		return "", policy.Invalid("huddle content must be JSON with a UUID in ephemeral_channel_id")
	}
	return parsed.Channel, policy.Verdict{}
}

func start(ctx context.Context, tx *txn.Tx, h string) (policy.Verdict, error) {
	parent, err := channel.Load(ctx, tx, tx.Channel, tx.Actor)
	if err != nil {
		return policy.Verdict{}, err
	}
	backing, err := channel.Load(ctx, tx, h, tx.Actor)
	if err != nil {
		return policy.Verdict{}, err
	}
	var row mayStartRow
	args := mayStartArgs{Community: tx.Community, Actor: tx.Actor, Parent: parent.ID, Backing: backing.ID}
	err = sqlMayStart(args).Scan(ctx, tx.Conn, &row)
	switch {
	case err != nil:
		return policy.Verdict{}, fmt.Errorf("count huddles: %w", err)
	case !row.CanPost && parent.ActorRole == channel.RoleGuest:
		return policy.ReadOnly, nil
	case !row.CanPost:
		return policy.NotChannelMember, nil
	case parent.Archived:
		return policy.ChannelArchived, nil
	case !row.Created || backing.ActorRole != channel.RoleOwner: // also covers missing and hidden channels
		return policy.Invalid("a huddle needs a backing channel that you created and own"), nil
	case backing.ID == parent.ID, !backing.Private, backing.Archived, backing.Type != channel.Stream,
		backing.TTL != backingTTL:
		return policy.Invalid("the backing channel must be another private, unarchived stream with a ttl of 3600"), nil
	case row.Started:
		return policy.Verdict{Reason: fault.Exists, Message: "one of the channels already belongs to a huddle"}, nil
	case row.Total >= MaxRooms:
		return policy.Restricted(fmt.Sprintf("the community has reached its limit of %d huddles at a time", MaxRooms)).
			WithCode(errcode.HuddleLimit), nil
	case row.ByUser >= MaxRoomsPerUser:
		return policy.Restricted(
			fmt.Sprintf("you and your agents have reached the limit of %d huddles at a time", MaxRoomsPerUser)).
			WithCode(errcode.HuddleLimit), nil
	}
	if used, err := channel.InUse(ctx, tx, backing); err != nil || used {
		return policy.Invalid("the backing channel is in use; create a new one for each huddle"), err
	}
	return policy.Verdict{}, tx.Run(ctx, "start huddle", sqlStart(startArgs{
		Community: tx.Community, Backing: backing.ID, H: h, Parent: parent.ID, Actor: tx.Actor,
		StartGrace: startGrace.Seconds(),
	}))
}

// end ejects all peers. The backing channel stays writable for the grace period, because Buzz's
// clients go on to remove its agents and archive it.
func end(ctx context.Context, tx *txn.Tx, h string) (policy.Verdict, error) {
	parent, err := channel.Load(ctx, tx, tx.Channel, tx.Actor)
	if err != nil {
		return policy.Verdict{}, err
	}
	if v := parent.CheckWritable(); !v.Accepted() {
		return v, nil
	}
	var id uuid.UUID
	switch err := sqlFindByName(tx.Community, h, parent.ID).Scan(ctx, tx.Conn, &id); {
	case errors.Is(err, pgx.ErrNoRows):
		return policy.Invalid("this channel has no such huddle in progress").WithCode(errcode.HuddleEnded), nil
	case err != nil:
		return policy.Verdict{}, fmt.Errorf("find huddle: %w", err)
	}
	r, err := load(ctx, tx.Reader, id)
	if err != nil {
		return policy.Verdict{}, err
	}
	if r.starter != tx.Actor {
		if manages, err := parent.ActorManages(ctx, tx, stepup.None); err != nil || !manages {
			return policy.Invalid("only the user who started a huddle or an owner/admin of the channel may end it"), err
		}
	}
	r.ended = true
	r.changed = true
	r.eject()
	return policy.Verdict{}, r.save(ctx, tx)
}
