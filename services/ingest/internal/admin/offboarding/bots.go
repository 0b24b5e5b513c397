package offboarding

import (
	"github.com/apiary-relay/apiary/pkg/api"
	"github.com/apiary-relay/apiary/pkg/model/access"
	"github.com/apiary-relay/apiary/pkg/platform/postgres/stmt"
)

// sqlBotSecrets returns the bots' secrets that the leavers issued. Of those in channels that @viewer cannot see, it
// returns only the ID and the bot, which is enough to stop them.
var sqlBotSecrets = stmt.Query[orphanArgs, api.Orphan](withLeavers+`, issued (type, id, name, bot, channel_id) AS (
    SELECT 'token', t.id, t.name, t.issuer, NULL::bigint FROM ingest.credentials t
    WHERE t.issuer = ANY (ARRAY(SELECT pubkey FROM ingest.bots WHERE community_id = @community))
        AND t.community_id = @community AND t.expires_at > now() AND t.issued_by = ANY (`+leaverKeys+`)
    UNION ALL
    SELECT 'webhook', w.id::text, w.name, w.creator, w.channel_id FROM workflow.webhooks w
    WHERE w.community_id = @community AND public.whole_community(w.community_id) AND w.issued_by = ANY (`+leaverKeys+`)
    UNION ALL
    SELECT 'workflow', d.id::text, d.name, d.owner, d.channel_id FROM workflow.definitions d
    WHERE d.community_id = @community AND public.whole_community(d.community_id) AND d.issued_by = ANY (`+leaverKeys+`)
        AND coalesce(d.secret_hash, d.signing_key) IS NOT NULL
        AND EXISTS (SELECT FROM ingest.events_by_id(@community, d.version) AS e
            WHERE `+access.Live("@community", "e", access.DatabaseTime)+`)
)
SELECT i.type, i.id, CASE WHEN v.visible THEN i.name ELSE '' END AS name,
    CASE WHEN v.visible THEN coalesce(ch.name, '') ELSE '' END AS channel_name, b.name AS bot_name
FROM issued i
CROSS JOIN LATERAL (SELECT name FROM ingest.bots WHERE community_id = @community AND pubkey = i.bot OFFSET 0) AS b
LEFT JOIN ingest.channels_by_id(@community, i.channel_id) AS ch ON true
CROSS JOIN LATERAL (
    SELECT i.channel_id IS NULL OR `+access.SeesChannel("@community", "ch", "@viewer")+` AS visible OFFSET 0) AS v
WHERE i.channel_id IS NULL OR ch.id IS NOT NULL AND ch.deleted_at IS NULL
ORDER BY 1, 3, 2 LIMIT @limit`,
	stmt.Uses("agents_owner", "credentials_issuer"),
	stmt.ScansCommunity("archived_identities", "bots", "definitions", "webhooks"))
