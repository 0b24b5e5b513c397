package channel

import (
	"cmp"
	"context"
	"fmt"

	"github.com/apiary-relay/apiary/pkg/fault"
	"github.com/apiary-relay/apiary/pkg/nostr"
	"github.com/apiary-relay/apiary/services/ingest/internal/audit"
	"github.com/apiary-relay/apiary/services/ingest/internal/command"
	"github.com/apiary-relay/apiary/services/ingest/internal/policy"
	"github.com/apiary-relay/apiary/services/ingest/internal/txn"
)

// The community lock rules out a conflict. Index: channels_h_key.
const sqlCreateChannel = `
INSERT INTO ingest.channels (community_id, h, name, about, picture, banner, topic, purpose, type, visibility,
    ttl_seconds, ttl_deadline, previous_required, snapshot_due, created_by, restricted, closed)
VALUES ($1, $2, $3, $4, $5, $6, $7, $8, $9, CASE WHEN $10 THEN 'private' ELSE 'open' END,
    nullif($11, 0), now() + make_interval(secs => nullif($11, 0)), $12, $13, $14, $15, $16)
RETURNING id, acl_version, ttl_deadline`

// AlreadyExists rejects the creation of a channel whose ID is taken.
var AlreadyExists = policy.Verdict{Reason: fault.Exists, Message: "channel already exists"}

// Create is the payload of kind 9007. The author becomes the channel's owner.
type Create struct {
	Spec
	// GeneratedID is true if the event has no h tag, so the relay chose the ID.
	GeneratedID bool
}

func (s *Store) createHandler() command.Handler[*Create] {
	return command.Handler[*Create]{
		Kind:    nostr.KindCreateGroup,
		Rules:   policy.CommandRules{DenyGuests: true, EmitBytes: policy.MaxEmitBytes},
		Parse:   parseCreate,
		Execute: s.create,
		Replay:  replayCreate,
		Action:  audit.ChannelCreated,
		Object: func(tx *txn.Tx, c *Create) audit.Object {
			return audit.Channel(tx.Channel).With("type", string(c.Type)).With("visibility", visibilityName(c.Private))
		},
	}
}

func parseCreate(c *policy.Candidate) (*Create, policy.Verdict) {
	fields, v := parseFields(c.Event.Tags)
	if !v.Accepted() {
		return nil, v
	}
	spec := Spec{Type: Stream}
	if text, ok := c.Event.Tags.First("channel_type"); ok {
		switch spec.Type = Type(text); spec.Type {
		case Stream, Forum, Workflow:
		case Direct:
			return nil, policy.Invalid("use kind 41010 to open a DM")
		default:
			return nil, policy.Invalid("channel_type must be stream, forum or workflow")
		}
	}
	if fields.Archived != nil && *fields.Archived {
		return nil, policy.Invalid("a new channel cannot be archived")
	}
	if v := fields.checkAccessFlags(false); !v.Accepted() {
		return nil, v
	}
	fields.apply(&spec)
	_, hasID := c.Event.Channel()
	return &Create{Spec: spec, GeneratedID: !hasID}, policy.Verdict{}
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
	v, err := s.quota.Check(ctx, tx, "channels", string(Stream), string(Forum), string(Workflow))
	if err != nil || !v.Accepted() {
		return v, err
	}
	err = tx.Conn.QueryRow(ctx, sqlCreateChannel,
		tx.Community, ch.H, c.Name, c.About, c.Picture, c.Banner, c.Topic, c.Purpose,
		c.Type, c.Private, c.TTL, c.PreviousRequired, tx.Key == nil, tx.Actor[:], c.Restricted, c.Closed,
	).Scan(&ch.ID, &ch.aclVersion, &ch.deadline)
	if err != nil {
		return policy.Verdict{}, fmt.Errorf("create channel: %w", err)
	}
	if _, err := putMembers(ctx, tx, ch.seats(Member{Key: tx.Actor, Role: RoleOwner}), false); err != nil {
		return policy.Verdict{}, err
	}
	ch.Exists = true
	ch.Spec = c.Spec
	updateState(tx, ch)
	EmitNotice(tx, ch, notice{Type: "channel_created", Actor: tx.Actor.String()})
	notify(tx, ch, nostr.KindMemberAdded, tx.Actor)
	return c.response(ch.H), emitSnapshot(ctx, tx, ch, allParts)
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
