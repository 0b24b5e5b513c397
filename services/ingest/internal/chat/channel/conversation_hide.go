package channel

import (
	"context"
	"fmt"
	"slices"

	"github.com/apiary-relay/apiary/pkg/api/errcode"
	"github.com/apiary-relay/apiary/pkg/model/audit"
	"github.com/apiary-relay/apiary/pkg/model/tenant"
	"github.com/apiary-relay/apiary/pkg/nostr"
	"github.com/apiary-relay/apiary/pkg/platform/postgres/stmt"
	"github.com/apiary-relay/apiary/services/ingest/internal/write/command"
	"github.com/apiary-relay/apiary/services/ingest/internal/write/policy"
	"github.com/apiary-relay/apiary/services/ingest/internal/write/txn"
)

type hideConversationArgs struct {
	Community tenant.ID
	H         string
	Actor     nostr.PubKey
	Hide      bool
}

// sqlHideConversation sets the hidden flag to @hide. Affects no row if the flag already has that value.
var sqlHideConversation = stmt.Exec[hideConversationArgs](`
UPDATE ingest.channel_members m SET hidden_at = CASE WHEN @hide THEN now() END
WHERE m.community_id = @community AND m.pubkey = @actor
    AND m.channel_id = (SELECT id FROM ingest.channels WHERE community_id = @community AND h = @h)
    AND (m.hidden_at IS NOT NULL) <> @hide`)

var sqlHidden = stmt.Query3[tenant.ID, nostr.PubKey, int, string](`
SELECT c.h FROM ingest.channel_members m
CROSS JOIN ingest.channels_by_id(m.community_id, m.channel_id) AS c
WHERE m.community_id = $1 AND m.pubkey = $2 AND m.hidden_at IS NOT NULL
ORDER BY m.hidden_at, c.id LIMIT $3`, stmt.Uses("channel_members_hidden"))

type unhideArgs struct {
	Community tenant.ID
	ChannelID int64
	Author    nostr.PubKey
}

var sqlUnhideForOthers = stmt.Query[unhideArgs, nostr.PubKey](`
UPDATE ingest.channel_members m SET hidden_at = NULL
WHERE m.community_id + 0 = @community AND m.channel_id + 0 = @channel_id AND num_nulls(m.hidden_at) = 0
    AND m.pubkey IS DISTINCT FROM @author
RETURNING m.pubkey`, stmt.Uses("channel_members_order"))

// sqlClearHidden clears the flags set up to and including second $3.
var sqlClearHidden = stmt.Exec3[tenant.ID, nostr.PubKey, int64](`
UPDATE ingest.channel_members SET hidden_at = NULL
WHERE community_id = $1 AND pubkey = $2 AND hidden_at IS NOT NULL AND hidden_at < to_timestamp($3::bigint + 1)`,
	stmt.Uses("channel_members_hidden"))

// MaxHidden is the maximum number of conversations that a user can hide. They must all fit in one
// event.
const MaxHidden = 1000

var (
	// Hidden is the OK response to kind 41012.
	Hidden = policy.Response(map[string]any{})
	// TooManyHidden rejects hiding more than MaxHidden conversations.
	TooManyHidden = policy.Restricted(fmt.Sprintf("hidden conversation limit reached (maximum %d)", MaxHidden)).
			WithCode(errcode.QuotaReached)
)

// Hide is the payload of kind 41012. It hides conversation H from the author's list
// until the author opens it again, or someone else posts in it. Other participants are not notified.
type Hide struct{ H string }

var hideHandler = command.Handler[*Hide]{
	Kind: nostr.KindHideConversation,
	// Clients learn what is hidden only from a relay-signed event.
	Rules:   policy.CommandRules{Scope: scope, NeedsKey: true, EmitBytes: policy.ConversationEmitBytes},
	Parse:   parseHide,
	Execute: hideConversation,
	Action:  audit.ConversationHidden,
	// The record omits the conversation because an admin who reads it could be a participant.
	Object: func(tx *txn.Tx, _ *Hide) audit.Object { return audit.User(tx.Actor) },
}

func parseHide(ve *policy.ValidatedEvent) (*Hide, policy.Verdict) {
	h, v := parseConversation(ve)
	return &Hide{h}, v
}

func hideConversation(ctx context.Context, tx *txn.Tx, hide *Hide) (policy.Verdict, error) {
	ch, err := Load(ctx, tx, hide.H, tx.Actor)
	if err != nil {
		return policy.Verdict{}, err
	}
	if v := authorizeConversation(ch); !v.Accepted() {
		return v, nil
	}
	hidden, err := listHidden(ctx, tx, tx.Actor)
	switch {
	case err != nil:
		return policy.Verdict{}, err
	case len(hidden) >= MaxHidden && !slices.Contains(hidden, hide.H):
		return TooManyHidden, nil
	}
	return Hidden, setHidden(ctx, tx, hide.H, true)
}

// setHidden hides or unhides a conversation for the actor.
func setHidden(ctx context.Context, tx *txn.Tx, h string, hide bool) error {
	args := hideConversationArgs{Community: tx.Community, H: h, Actor: tx.Actor, Hide: hide}
	tag, err := sqlHideConversation(args).Exec(ctx, tx.Conn)
	if err != nil {
		return fmt.Errorf("update hidden flag: %w", err)
	}
	if tag.RowsAffected() == 0 {
		return nil
	}
	return emitHidden(ctx, tx, tx.Actor)
}

// unhideForOthers brings a conversation back for everyone but the author of a new message.
func unhideForOthers(ctx context.Context, tx *txn.Tx, channel int64, author nostr.PubKey) error {
	args := unhideArgs{Community: tx.Community, ChannelID: channel, Author: author}
	users, err := sqlUnhideForOthers(args).All(ctx, tx.Conn)
	if err != nil {
		return fmt.Errorf("unhide conversation: %w", err)
	}
	for _, user := range users {
		if err := emitHidden(ctx, tx, user); err != nil {
			return err
		}
	}
	return nil
}

// clearHidden undoes the hide commands that a vanish request erases. The user remains a
// participant, so the others keep their side of each conversation.
func clearHidden(ctx context.Context, tx *txn.Tx) error {
	until := tx.Now
	if tx.Event != nil {
		until = tx.Event.CreatedAt
	}
	tag, err := sqlClearHidden(tx.Community, tx.Actor, until).Exec(ctx, tx.Conn)
	if err != nil {
		return fmt.Errorf("clear hidden conversations: %w", err)
	}
	if tag.RowsAffected() == 0 {
		return nil
	}
	return emitHidden(ctx, tx, tx.Actor)
}

// listHidden returns a user's hidden conversations in the order they were hidden.
func listHidden(ctx context.Context, tx *txn.Tx, user nostr.PubKey) ([]string, error) {
	list, err := sqlHidden(tx.Community, user, MaxHidden).All(ctx, tx.Conn)
	if err != nil {
		return nil, fmt.Errorf("read hidden conversations: %w", err)
	}
	return list, nil
}

// emitHidden emits a user's list of hidden conversations (kind 30622). Only that user can read it.
func emitHidden(ctx context.Context, tx *txn.Tx, user nostr.PubKey) error {
	list, err := listHidden(ctx, tx, user)
	if err != nil {
		return err
	}
	viewer := user.String()
	d := txn.Draft{Kind: nostr.KindHiddenConversations, Tags: nostr.Tags{{"d", viewer}, {"p", viewer}}}
	for _, h := range list {
		d.Tags = append(d.Tags, nostr.Tag{"h", h})
	}
	tx.Emit(d)
	return nil
}

// ImportHidden hides or unhides a conversation for a user who did so on another relay.
func ImportHidden(ctx context.Context, tx *txn.Tx, h string, user nostr.PubKey, hide bool) error {
	operator := tx.Actor
	tx.Actor = user
	defer func() { tx.Actor = operator }()
	return setHidden(ctx, tx, h, hide)
}
