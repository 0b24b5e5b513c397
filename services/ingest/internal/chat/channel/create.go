package channel

import (
	"cmp"
	"context"
	"fmt"
	"time"

	"github.com/apiary-relay/apiary/pkg/model/audit"
	"github.com/apiary-relay/apiary/pkg/model/tenant"
	"github.com/apiary-relay/apiary/pkg/nostr"
	"github.com/apiary-relay/apiary/pkg/platform/fault"
	"github.com/apiary-relay/apiary/pkg/platform/postgres/stmt"
	"github.com/apiary-relay/apiary/services/ingest/internal/write/command"
	"github.com/apiary-relay/apiary/services/ingest/internal/write/policy"
	"github.com/apiary-relay/apiary/services/ingest/internal/write/txn"
)

type createChannelArgs struct {
	Community        tenant.ID
	H                string
	Name             string
	About            string
	Picture          string
	Banner           string
	Topic            string
	Purpose          string
	Type             Type
	Labels           []string
	Private          bool
	TTL              int32
	PreviousRequired bool
	SnapshotDue      bool
	Actor            nostr.PubKey
	Restricted       bool
	Closed           bool
	Announcement     bool
}

type createChannelRow struct {
	ID          int64
	ACLVersion  uint64
	TTLDeadline *time.Time
	Default     bool
	CreatedAt   time.Time
}

// The community lock rules out a conflict.
var sqlCreateChannel = stmt.Query[createChannelArgs, createChannelRow](`
INSERT INTO ingest.channels (community_id, h, name, about, picture, banner, topic, purpose, type, visibility,
    ttl_seconds, ttl_deadline, previous_required, snapshot_due, created_by, restricted, closed, announcement, labels)
VALUES (@community, @h, @name, @about, @picture, @banner, @topic, @purpose, @type, CASE WHEN @private THEN 'private'
    ELSE 'open' END,
    nullif(@ttl, 0), now() + make_interval(secs => nullif(@ttl, 0)), @previous_required, @snapshot_due, @actor,
    @restricted, @closed, @announcement, coalesce(@labels::text[], '{}'))
RETURNING id, acl_version, ttl_deadline, created_at, ` + isDefault + ` AS default`)

// AlreadyExists rejects the creation of a channel whose ID is taken.
var AlreadyExists = policy.Verdict{Reason: fault.Exists, Message: "channel already exists"}

// Create is the payload of kind 9007. The author becomes the channel's owner.
type Create struct {
	Spec
	// GeneratedID is true if the event has no h tag, so the relay chose the ID.
	GeneratedID bool
	// Members are added with the channel, all or none.
	Members []PutUser
}

func (s *Store) createHandler() command.Handler[*Create] {
	return command.Handler[*Create]{
		Kind:    nostr.KindCreateChannel,
		Rules:   policy.CommandRules{DenyGuests: true, EmitBytes: policy.MaxEmitBytes},
		Parse:   parseCreate,
		Execute: s.create,
		Replay:  replayCreate,
		Action:  audit.ChannelCreated,
		Object: func(tx *txn.Tx, c *Create) audit.Object {
			object := audit.Channel(tx.Channel).With("type", string(c.Type)).With("visibility", visibilityName(c.Private))
			if c.Announcement {
				object = object.With("join_role", string(RoleGuest))
			}
			return object
		},
	}
}

func parseCreate(ve *policy.ValidatedEvent) (*Create, policy.Verdict) {
	fields, v := parseFields(ve.Event.Tags)
	if !v.Accepted() {
		return nil, v
	}
	spec := Spec{Type: Stream}
	if text, ok := ve.Event.Tags.First("channel_type"); ok {
		switch spec.Type = Type(text); spec.Type {
		case Stream, Forum, Workflow:
		case System:
			spec.Private = true // unless the event says otherwise
		case Direct:
			return nil, policy.Invalid("use kind 41010 to open a DM")
		default:
			return nil, policy.Invalid("channel_type must be stream, forum, workflow or system")
		}
	}
	if fields.Archived != nil && *fields.Archived {
		return nil, policy.Invalid("a new channel cannot be archived")
	}
	if v := fields.checkAccessFlags(spec.Private); !v.Accepted() {
		return nil, v
	}
	fields.apply(&spec)
	_, hasID := ve.Event.Channel()
	members, v := parseFirstMembers(ve)
	return &Create{Spec: spec, GeneratedID: !hasID, Members: members}, v
}

func (s *Store) create(ctx context.Context, tx *txn.Tx, c *Create) (policy.Verdict, error) {
	ch, err := Load(ctx, tx, tx.Channel, tx.Actor)
	if err != nil {
		return policy.Verdict{}, err
	}
	if ch.Exists {
		return AlreadyExists, nil
	}
	if v, err := CheckName(ctx, tx, c.Name); err != nil || !v.Accepted() {
		return v, err
	}
	v, err := s.quota.Check(ctx, tx, "channels", string(Stream), string(Forum), string(Workflow), string(System))
	if err != nil || !v.Accepted() {
		return v, err
	}
	var row createChannelRow
	args := createChannelArgs{
		Community: tx.Community, H: ch.H, Name: c.Name, About: c.About, Picture: c.Picture, Banner: c.Banner,
		Topic: c.Topic, Purpose: c.Purpose, Type: c.Type, Private: c.Private, TTL: c.TTL,
		PreviousRequired: c.PreviousRequired, SnapshotDue: tx.Key == nil, Actor: tx.Actor,
		Restricted: c.Restricted, Closed: c.Closed, Announcement: c.Announcement, Labels: c.Labels,
	}
	err = sqlCreateChannel(args).Scan(ctx, tx.Conn, &row)
	ch.ID = row.ID
	ch.aclVersion = row.ACLVersion
	ch.deadline = row.TTLDeadline
	ch.Default = row.Default
	ch.Creator = tx.Actor
	ch.CreatedAt = row.CreatedAt
	if err != nil {
		return policy.Verdict{}, fmt.Errorf("create channel: %w", err)
	}
	if err := seatCreator(ctx, tx, ch); err != nil {
		return policy.Verdict{}, err
	}
	ch.Exists = true
	ch.Spec = c.Spec
	updateState(tx, ch)
	EmitNotice(tx, ch, notice{Type: "channel_created", Actor: tx.Actor.String()})
	notify(tx, ch, nostr.KindMemberAdded, tx.Actor)
	if err := emitSnapshot(ctx, tx, ch, allParts); err != nil {
		return policy.Verdict{}, err
	}
	return c.response(ch.H), addFirstMembers(ctx, tx, c.Members)
}

// seatCreator makes tx.Actor the owner of a new channel. A bot manages no channel, so it is only a member, and
// people stand in for the owner (access.StandsIn).
func seatCreator(ctx context.Context, tx *txn.Tx, ch *Channel) error {
	creator := Member{Key: tx.Actor, Role: RoleOwner}
	switch bot, err := tx.IsBot(ctx, tx.Actor); {
	case err != nil:
		return err
	case bot:
		creator.Role = RoleMember
	}
	_, err := putMembers(ctx, tx, ch.seats(creator), false)
	return err
}

func replayCreate(_ context.Context, tx *txn.Tx, c *Create) (policy.Verdict, error) {
	return cmp.Or(c.response(tx.Channel), policy.Processed), nil
}

// response tells the author the channel's ID if the relay generated it.
func (c *Create) response(h string) policy.Verdict {
	if !c.GeneratedID {
		return policy.Verdict{}
	}
	return policy.Response(map[string]any{"channel_id": h})
}
