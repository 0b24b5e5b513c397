package bots

import (
	"context"
	"fmt"
	"regexp"
	"slices"

	"github.com/apiary-relay/apiary/pkg/model/access"
	"github.com/apiary-relay/apiary/pkg/model/tenant"
	"github.com/apiary-relay/apiary/pkg/nostr"
	"github.com/apiary-relay/apiary/pkg/platform/postgres/stmt"
	"github.com/apiary-relay/apiary/services/ingest/internal/write/txn"
)

// An import records Slack's IDs of channels and authors, and admins give groups theirs. An ID then stands for the local
// one, so the same rules decide what it reveals.

// slackID matches the form of Slack's IDs.
var slackID = regexp.MustCompile(`^[A-Z][A-Z0-9_]{1,39}$`)

// fromSlackChannel selects the channel that has the Slack ID id, if user $2 can see it.
func fromSlackChannel(id string) string {
	return `
FROM (SELECT * FROM ingest.channels WHERE slack_id = ` + id + ` AND community_id = $1 OFFSET 0) AS ch
WHERE ` + access.SeesChannel("$1", "ch", "$2")
}

var sqlBySlackID = stmt.Query3[tenant.ID, nostr.PubKey, string, destination](
	selectDestination+fromSlackChannel("$3"), stmt.Uses("channels_slack"))

type translation struct{ ID, Local string }

// sqlTranslate leads an author's ID to the current key of the person who has claimed the author.
var sqlTranslate = stmt.Query3[tenant.ID, nostr.PubKey, []string, translation](`
SELECT q.id, found.local FROM unnest($3::text[]) AS q (id) CROSS JOIN LATERAL (
    SELECT encode(coalesce(a.replaced_by, a.pubkey), 'hex') AS local FROM ingest.archived_identities a
    WHERE a.slack_id = q.id AND a.community_id = $1
    UNION ALL
    SELECT ch.name`+fromSlackChannel("q.id")+` AND ch.visibility = 'open'
    OFFSET 0) AS found
UNION ALL
SELECT slack_id, handle FROM ingest.groups WHERE community_id = $1 AND slack_id = ANY ($3)`,
	stmt.Uses("archived_identities_slack", "channels_slack"), stmt.ScansCommunity("groups"))

var sqlForgetSlackID = stmt.Exec2[tenant.ID, nostr.PubKey](`
UPDATE ingest.archived_identities SET slack_id = NULL WHERE community_id = $1 AND pubkey = $2`)

// TranslateSlackIDs returns what the IDs in a message of r.Actor stand for, in the form of mrkdwn.Converter.Known. It
// omits private channels, because the message's readers need not be in them.
func TranslateSlackIDs(ctx context.Context, r txn.Reader, ids []string) (map[string]string, error) {
	known := map[string]string{}
	ids = slices.DeleteFunc(slices.Clone(ids), func(id string) bool { return !slackID.MatchString(id) })
	if len(ids) == 0 {
		return known, nil
	}
	err := sqlTranslate(r.Community, r.Actor, ids).Each(ctx, r.Conn, func(t translation) error {
		known[t.ID] = t.Local
		return nil
	})
	if err != nil {
		return nil, fmt.Errorf("translate Slack's IDs: %w", err)
	}
	return known, nil
}
