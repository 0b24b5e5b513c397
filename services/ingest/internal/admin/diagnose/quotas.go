package diagnose

import (
	"context"

	"github.com/apiary-relay/apiary/pkg/api"
	"github.com/apiary-relay/apiary/pkg/platform/limit/headroom"
	"github.com/apiary-relay/apiary/pkg/platform/postgres/stmt"
	"github.com/apiary-relay/apiary/services/ingest/internal/admin/communities"
	"github.com/apiary-relay/apiary/services/ingest/internal/admin/keytransfer"
	"github.com/apiary-relay/apiary/services/ingest/internal/admin/moderation"
	"github.com/apiary-relay/apiary/services/ingest/internal/chat/channel"
	"github.com/apiary-relay/apiary/services/ingest/internal/chat/membership"
	"github.com/apiary-relay/apiary/services/ingest/internal/identity/scim"
)

// Quotas holds the community-wide limits that flags set. Zero is unlimited.
type Quotas struct {
	Channels, Conversations int
	EventSize               int64
}

var sqlQuotaUsage = stmt.Query[Quotas, headroom.Usage](headroom.Query(`
('channels', '--ingest.channels-per-community', `+channel.CountedChannels+`, @channels::bigint),
('conversations', '--ingest.conversations-per-community', `+channel.CountedConversations+`, @conversations::bigint),
('event-size', '--ingest.community-quota', (SELECT bytes FROM ingest.event_usage WHERE community_id = c.id),
    coalesce((c.quotas ->> 'event-size')::bigint, @event_size)),
('archived-identities', '', (SELECT count(*) FROM ingest.archived_identities
    WHERE {{all}} AND NOT imported AND replaced_by IS NULL), {{archived}}),
('blocked-networks', '', (SELECT count(*) FROM ingest.blocked_networks WHERE {{all}}), {{networks}}),
('groups', '', (SELECT count(*) FROM ingest.groups WHERE {{all}}), {{groups}}),
('hostnames', '', (SELECT count(*) FROM ingest.community_hosts WHERE community_id = c.id), {{hosts}}),
('invites', '', (SELECT count(*) FROM ingest.invites WHERE {{all}}), {{invites}}),
('scim-users', '', (SELECT count(*) FROM ingest.people WHERE {{all}}), {{users}})`),
	stmt.Fragments(map[string]any{
		"all":      "community_id = c.id AND public.whole_community(community_id)",
		"archived": keytransfer.MaxArchived, "networks": moderation.MaxNetworks, "groups": api.MaxGroups,
		"hosts": communities.MaxHosts, "invites": membership.MaxInvites, "users": scim.MaxUsers,
	}),
	stmt.Scans("communities"), stmt.Uses("channels_named", "channels_participants", "community_hosts_community"),
	stmt.ScansCommunity("archived_identities", "blocked_networks", "groups", "invites", "people"))

// Headroom returns a monitor of all that ingest stores up to a community-wide limit.
func Headroom(db stmt.DB, q Quotas) *headroom.Monitor {
	read := func(ctx context.Context) ([]headroom.Usage, error) { return sqlQuotaUsage(q).All(ctx, db) }
	return &headroom.Monitor{Read: read}
}
