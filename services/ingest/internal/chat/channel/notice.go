package channel

import (
	"context"
	"encoding/json"

	"github.com/apiary-relay/apiary/pkg/nostr"
	"github.com/apiary-relay/apiary/services/ingest/internal/write/txn"
)

// notice is the content of a system message (kind 40099).
type notice struct {
	Type         string   `json:"type"`
	Actor        string   `json:"actor,omitempty"`
	Target       string   `json:"target,omitempty"`
	Replacement  string   `json:"replacement,omitempty"`
	Group        string   `json:"group,omitempty"`
	Topic        *string  `json:"topic,omitempty"`
	Purpose      *string  `json:"purpose,omitempty"`
	Visibility   string   `json:"visibility,omitempty"`
	Participants []string `json:"participants,omitempty"`
	TTLSeconds   *int32   `json:"ttl_seconds,omitempty"`
	// Targets lists all users, starting with Target, if a change of members concerns several.
	Targets []nostr.PubKey `json:"targets,omitempty"`
	// Added and Removed count the users, if they are too many to list.
	Added   int `json:"added,omitempty"`
	Removed int `json:"removed,omitempty"`
}

// EmitNotice posts a system message (kind 40099) in the channel. content must encode as a JSON object.
func EmitNotice(tx *txn.Tx, ch *Channel, content any) {
	tx.Emit(txn.Draft{
		Kind: nostr.KindSystemMessage, Channel: ch.H, Tags: nostr.Tags{{"h", ch.H}}, Content: encode(content),
	})
}

// emitEditNotices posts a system message for each notable change in an edit.
func emitEditNotices(tx *txn.Tx, before, after *Channel) {
	actor := tx.Actor.String()
	if before.Topic != after.Topic {
		EmitNotice(tx, after, notice{Type: "topic_changed", Actor: actor, Topic: &after.Topic})
	}
	if before.Purpose != after.Purpose {
		EmitNotice(tx, after, notice{Type: "purpose_changed", Actor: actor, Purpose: &after.Purpose})
	}
	if before.Private != after.Private {
		EmitNotice(tx, after, notice{Type: "visibility_changed", Actor: actor, Visibility: visibilityName(after.Private)})
	}
	if before.TTL != after.TTL {
		EmitNotice(tx, after, notice{Type: "ttl_changed", Actor: actor, TTLSeconds: &after.TTL})
	}
	switch {
	case !before.Archived && after.Archived:
		EmitNotice(tx, after, notice{Type: "channel_archived", Actor: actor})
	case before.Archived && !after.Archived:
		EmitNotice(tx, after, notice{Type: "channel_unarchived", Actor: actor})
	}
}

// notify tells a user that they were added to (kind 44100) or removed from (kind 44101) the
// channel.
func notify(tx *txn.Tx, ch *Channel, kind nostr.Kind, key nostr.PubKey) {
	tx.Emit(notification(ch, kind, key, tx.Actor))
}

func notification(ch *Channel, kind nostr.Kind, key, actor nostr.PubKey) txn.Draft {
	content := struct {
		Type    string `json:"type"`
		Channel string `json:"channel_id"`
		Actor   string `json:"actor"`
	}{"member_added", ch.H, actor.String()}
	if kind == nostr.KindMemberRemoved {
		content.Type = "member_removed"
	}
	tags := nostr.Tags{{"p", key.String()}, {"h", ch.H}, {"t", string(ch.Type)}}
	return txn.Draft{Kind: kind, Tags: tags, Content: encode(content)}
}

// notifyMembers calls notify for up to MaxNotified members.
func notifyMembers(ctx context.Context, tx *txn.Tx, ch *Channel, kind nostr.Kind) error {
	if tx.Key == nil {
		return nil
	}
	list, err := listMembers(ctx, tx.Reader, ch, MaxNotified)
	if err != nil {
		return err
	}
	for _, m := range list {
		notify(tx, ch, kind, m.key)
	}
	return nil
}

// encode marshals a struct of strings and numbers, which cannot fail.
func encode(content any) string {
	text, _ := json.Marshal(content)
	return string(text)
}
