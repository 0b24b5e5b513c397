package channel

import (
	"context"
	"fmt"
	"slices"

	"github.com/apiary-relay/apiary/pkg/model/access"
	"github.com/apiary-relay/apiary/pkg/model/tenant"
	"github.com/apiary-relay/apiary/pkg/nostr"
	"github.com/apiary-relay/apiary/pkg/platform/postgres/stmt"
	"github.com/apiary-relay/apiary/services/ingest/internal/write/txn"
)

// briefMembers is the length of a brief list, unless the channel has more owners and admins.
const briefMembers = 16

type ownRoleRow struct {
	Role    Role
	Members int
}

var sqlOwnRole = stmt.Query3[tenant.ID, int64, nostr.PubKey, ownRoleRow](`
SELECT ` + access.ActiveChannelRole("$1", "$2", "$3") + `
        AS role,
    coalesce((SELECT member_count FROM ingest.channels WHERE community_id = $1 AND id = $2), 0) AS members`)

// OwnList returns the tags of a kind 39002 for channel h that names those of keys that are members, or nil if
// none is. It continues the stored list. If that list is truncated and brief is true, it keeps only its first
// entries. They include all of kind 39001, which Buzz's clients check against it.
func OwnList(ctx context.Context, r txn.Reader, h string, keys []nostr.PubKey, brief bool) (nostr.Tags, error) {
	ch, err := Read(ctx, r, h)
	if err != nil || !ch.Exists {
		return nil, err
	}
	var own []member
	for _, key := range keys {
		row, err := sqlOwnRole(r.Community, ch.ID, key).One(ctx, r.Conn)
		if err != nil {
			return nil, fmt.Errorf("read channel role: %w", err)
		}
		ch.Members = row.Members
		if row.Role != "" {
			own = append(own, member{key: key, role: row.Role})
		}
	}
	if len(own) == 0 {
		return nil, nil
	}
	limit := MaxMembersListed
	if brief && ch.Members > MaxMembersListed {
		limit = briefMembers
	}
	list, err := listMembers(ctx, r, ch, limit)
	if err == nil && len(list) == limit && limit < MaxAdminsListed && list[limit-1].role.Manages() {
		list, err = listMembers(ctx, r, ch, MaxAdminsListed)
	}
	for _, m := range own {
		if !slices.ContainsFunc(list, func(listed member) bool { return listed.key == m.key }) {
			list = append(list, m)
		}
	}
	tags := ch.listTags()
	for _, m := range list {
		tags = append(tags, m.tag())
	}
	return tags, err
}
