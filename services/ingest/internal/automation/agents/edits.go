package agents

import (
	"context"
	"errors"
	"fmt"
	"strconv"

	"github.com/apiary-relay/apiary/pkg/model/access"
	"github.com/apiary-relay/apiary/pkg/model/tenant"
	"github.com/apiary-relay/apiary/pkg/nostr"
	"github.com/apiary-relay/apiary/pkg/platform/httpapi"
	"github.com/apiary-relay/apiary/pkg/platform/postgres/stmt"
	"github.com/apiary-relay/apiary/services/ingest/internal/write/txn"
)

// An edit ends a turn that waits for its harness, for another attempt or for an approval. The turn would otherwise
// follow a text that its thread no longer shows. The new text never runs, because an edit can come from a weaker
// credential than the prompt (P12).

var editKind = strconv.Itoa(int(nostr.KindMessageEdit))

// isEdited is true if the message with the given ID has an edit, in community $1.
func isEdited(id string) string {
	return `EXISTS (SELECT FROM ingest.event_tags tag CROSS JOIN ingest.events_by_seq($1, tag.seq) AS edit
    WHERE tag.key = (SELECT ingest.index_key($1, 'e', ingest.tag_key(` + id + `))) AND tag.community_id = $1
        AND tag.kind = ` + editKind + ` AND ` + access.Live("$1", "edit", access.DatabaseTime) + ` OFFSET 0)`
}

var sqlIsEdited = stmt.Query2[tenant.ID, nostr.ID, bool](`SELECT `+isEdited("$2::bytea"), stmt.Uses("event_tags_key"))

// sqlEditedChannels returns the channels that have an edit after log position $2, and up to $3.
var sqlEditedChannels = stmt.Query3[tenant.ID, int64, int64, int64](`
SELECT DISTINCT e.channel_id
FROM (SELECT * FROM ingest.events WHERE community_id = $1 AND seq > $2 AND seq <= $3 OFFSET 0) AS e
WHERE e.kind = `+editKind+` AND e.channel_id IS NOT NULL`, stmt.Uses("events_pkey"))

// sqlEditedTurns returns the unfinished turns of channel $2 whose prompts have an edit.
var sqlEditedTurns = stmt.Query2[tenant.ID, int64, *turn](
	selectTurns+`t.channel_id = $2 AND t.state = 'open' AND `+isEdited("t.prompt")+` ORDER BY t.created_at`,
	stmt.Uses("event_tags_key", "turns_channel", "turn_approvals_turn"))

// withdrawal returns the reason why t must not continue after a wait, or "" if its thread still shows its prompt.
func (t *turn) withdrawal(ctx context.Context, r txn.Reader) (notice, error) {
	if !t.Stored {
		return stopped, nil
	}
	switch found, err := sqlIsEdited(r.Community, t.ID).One(ctx, r.Conn); {
	case err != nil:
		return "", fmt.Errorf("find edits of the prompt: %w", err)
	case found:
		return edited, nil
	}
	return "", nil
}

// endEdited ends the waiting turns whose prompts were edited in a part of the log. It only makes the notice
// timely, because a start and a renewal check again.
func (s *Server) endEdited(ctx context.Context, community tenant.ID, page logRange) error {
	var list []*turn
	err := s.DB.Precheck(ctx, community, nostr.PubKey{}, func(r txn.Reader) error {
		list = nil
		channels, err := sqlEditedChannels(community, page.After, page.Until).All(ctx, r.Conn)
		for _, channel := range channels {
			found, err := sqlEditedTurns(community, channel).All(ctx, r.Conn)
			if err != nil {
				return err
			}
			list = append(list, found...)
		}
		return err
	})
	for _, t := range list {
		if !t.Leased || t.Waiting {
			err = errors.Join(err, s.interrupt(ctx, httpapi.Caller{}, t, edited))
		}
	}
	return err
}
