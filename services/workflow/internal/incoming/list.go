package incoming

import (
	"context"
	"fmt"
	"strconv"
	"uuid"

	"github.com/apiary-relay/apiary/pkg/api"
	"github.com/apiary-relay/apiary/pkg/api/errcode"
	"github.com/apiary-relay/apiary/pkg/model/tenant"
	"github.com/apiary-relay/apiary/pkg/nostr"
	"github.com/apiary-relay/apiary/pkg/platform/fault"
	"github.com/apiary-relay/apiary/pkg/platform/httpapi"
	"github.com/apiary-relay/apiary/pkg/platform/postgres/stmt"
)

// pageSize limits a page of the community's webhooks.
const pageSize = 200

// webhookColumns describes the webhook w of the channel c.
const webhookColumns = `w.id, c.h AS channel, c.name AS channel_name, w.name, w.creator, w.issued_by,
    floor(extract(epoch FROM w.created_at))::bigint AS created_at,
    coalesce(floor(extract(epoch FROM w.last_posted_at))::bigint, 0) AS last_posted_at,
    w.last_problem, coalesce(floor(extract(epoch FROM w.last_problem_at))::bigint, 0) AS last_problem_at,
    coalesce(workflow.channel_role($1, c.id, w.creator, true), '') NOT IN ('owner', 'admin')
        OR workflow.is_revoked($1, w.made_by) AS paused`

var sqlList = stmt.Query2[tenant.ID, int64, api.Webhook](`
SELECT `+webhookColumns+`
FROM workflow.webhooks w CROSS JOIN workflow.webhook_channels_by_id($1, w.channel_id) AS c
WHERE w.community_id = $1 AND w.channel_id = $2 ORDER BY w.created_at, w.id`, stmt.Uses("webhooks_channel"))

// sqlListAll returns the page after ID $3, for user $2. uuid_send keeps the primary key, which has every
// community's rows, from supplying the order.
var sqlListAll = stmt.Query3[tenant.ID, nostr.PubKey, uuid.UUID, api.Webhook](`
SELECT `+webhookColumns+`, workflow.channel_role($1, c.id, $2, false) IS NULL AS hidden
FROM workflow.webhooks w CROSS JOIN workflow.webhook_channels_by_id($1, w.channel_id) AS c
WHERE w.community_id = $1 AND public.whole_community(w.community_id) AND NOT c.deleted
    AND uuid_send(w.id) > uuid_send($3)
ORDER BY uuid_send(w.id) LIMIT `+strconv.Itoa(pageSize), stmt.ScansCommunity("webhooks"))

var sqlCommunityRole = stmt.Query2[tenant.ID, nostr.PubKey, bool](`
SELECT (workflow.community_role($1, $2) IN ('owner', 'admin')) IS TRUE`)

// List returns a channel's webhooks to an admin of it or of the community. Without a channel, it returns a page of all
// webhooks to an admin of the community.
func (s *Service) List(ctx context.Context, caller httpapi.Caller, in api.WebhookQuery) (api.WebhookList, error) {
	if in.Channel == "" {
		return s.listAll(ctx, caller, in.After)
	}
	if !isLabel(in.Channel) {
		return api.WebhookList{}, fault.New(fault.Invalid, "the channel parameter must be a channel ID")
	}
	ch, err := s.administered(ctx, sqlChannelByID(caller.Community, caller.PubKey, in.Channel), errNoChannel)
	if err != nil {
		return api.WebhookList{}, err
	}
	webhooks, err := sqlList(caller.Community, ch.Key).All(ctx, s.db)
	return api.WebhookList{Webhooks: webhooks}, err
}

func (s *Service) listAll(ctx context.Context, caller httpapi.Caller, after uuid.UUID) (list api.WebhookList, _ error) {
	switch moderates, err := sqlCommunityRole(caller.Community, caller.PubKey).One(ctx, s.db); {
	case err != nil:
		return list, fmt.Errorf("read role: %w", err)
	case !moderates:
		return list, fault.New(fault.Restricted,
			"only the community's owners and admins may list all webhooks; name a channel that you administer").
			WithCode(errcode.ModeratorRequired)
	}
	webhooks, err := sqlListAll(caller.Community, caller.PubKey, after).All(ctx, s.db)
	if err != nil {
		return list, fmt.Errorf("list webhooks: %w", err)
	}
	for i, w := range webhooks {
		if w.Hidden { // the audit log shows admins as much
			webhooks[i] = api.Webhook{ID: w.ID, Creator: w.Creator, IssuedBy: w.IssuedBy, Hidden: true}
		}
	}
	list.Webhooks = webhooks
	if len(webhooks) == pageSize {
		list.Next = webhooks[pageSize-1].ID
	}
	return list, nil
}
