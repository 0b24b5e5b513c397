package groups

import (
	"cmp"
	"context"
	"errors"
	"fmt"

	"github.com/apiary-relay/apiary/pkg/api"
	"github.com/apiary-relay/apiary/pkg/api/errcode"
	"github.com/apiary-relay/apiary/pkg/model/access"
	"github.com/apiary-relay/apiary/pkg/model/tenant"
	"github.com/apiary-relay/apiary/pkg/nostr"
	"github.com/apiary-relay/apiary/pkg/platform/fault"
	"github.com/apiary-relay/apiary/pkg/platform/httpapi"
	"github.com/apiary-relay/apiary/pkg/platform/postgres/stmt"
	"github.com/apiary-relay/apiary/pkg/platform/stepup"
	"github.com/apiary-relay/apiary/services/ingest/internal/chat/membership"
	"github.com/apiary-relay/apiary/services/ingest/internal/write/events"
	"github.com/apiary-relay/apiary/services/ingest/internal/write/policy"
	"github.com/apiary-relay/apiary/services/ingest/internal/write/txn"
)

type listArgs struct {
	Community tenant.ID
	Actor     nostr.PubKey
	Handle    string
	Channel   string
}

// sqlList returns the groups that user @actor can see: all of them, or a guest's own. Unless they are
// empty, @handle selects one group and @channel the groups that are linked to a channel.
var sqlList = stmt.Query[listArgs, api.Group](`
SELECT g.handle, g.name, g.source, CASE WHEN viewer.guest THEN '' ELSE g.claim END AS claim,
    CASE WHEN viewer.guest THEN '' ELSE coalesce(g.slack_id, '') END AS slack_id,
    CASE WHEN viewer.guest THEN 0 ELSE `+memberCount+` END AS member_count,
    own.joined
FROM ingest.groups g
CROSS JOIN (SELECT `+access.Guest("@community", "@actor")+` AS guest) AS viewer
CROSS JOIN LATERAL (
    SELECT EXISTS (SELECT FROM ingest.group_members_by_key(@community, g.handle, @actor)) AS joined) AS own
WHERE g.community_id = @community AND @handle::text IN ('', g.handle)
    AND `+access.Admitted("@community", "@actor")+`
    AND (own.joined OR NOT viewer.guest)
    AND (@channel::text = '' OR EXISTS (SELECT FROM ingest.channels ch
        CROSS JOIN ingest.group_channels_by_key(@community, ch.id, g.handle) AS l
        WHERE ch.community_id = @community AND ch.h = @channel
            AND `+access.SeesChannel("@community", "ch", "@actor")+`))
ORDER BY g.handle`, stmt.Uses("group_members_pkey"), stmt.ScansCommunity("groups"))

var sqlMembers = stmt.Query2[tenant.ID, string, nostr.PubKey](`
SELECT pubkey FROM ingest.group_members m
WHERE community_id = $1 AND handle = $2 AND NOT `+access.HasBan("$1", "m.pubkey")+` ORDER BY added_at, pubkey`,
	stmt.Uses("group_members_pkey"))

// sqlLinkedChannels returns the linked channels that user $3 can see.
var sqlLinkedChannels = stmt.Query3[tenant.ID, string, nostr.PubKey, []string](`
SELECT ARRAY(SELECT ch.h FROM ingest.group_channels l
    CROSS JOIN ingest.channels_by_id($1, l.channel_id) AS ch
    WHERE l.handle = $2 AND l.community_id = $1 AND `+access.SeesChannel("$1", "ch", "$3")+` ORDER BY ch.h)`,
	stmt.Uses("group_channels_handle"))

// sqlIneligible returns one of users $2 who is an agent, banned or not a member.
var sqlIneligible = stmt.Query2[tenant.ID, []nostr.PubKey, nostr.PubKey](`
SELECT q.pubkey FROM unnest($2::bytea[]) AS q (pubkey)
WHERE ` + access.StoredRole("$1", "q.pubkey") + ` = '' OR ` + access.OwnerOf("$1", "q.pubkey") + ` IS NOT NULL
    OR ` + access.HasBan("$1", "q.pubkey") + ` LIMIT 1`)

var (
	errNotOwner = fault.New(fault.Restricted, "only an owner can create or delete the identity provider's groups").
			WithCode(errcode.OwnerRequired)
	errManaged = fault.New(fault.Invalid, "the identity provider manages this group; change it there").
			WithCode(errcode.Conflict)
	errGuest = fault.New(fault.Restricted, "guests cannot see the members of a group").WithCode(errcode.NotForGuests)
)

// Store serves users' requests about groups, and updates linked channels. Errors that a user can
// cause are of type *fault.Error. It is safe for concurrent use.
type Store struct {
	DB *events.Store
	// Wake makes the background job call Sweep soon. Required.
	Wake func()
	// Observe receives the numbers of channel memberships that an announced change has added and removed. Required.
	Observe func(ctx context.Context, added, removed int)
}

// List implements api.ListGroups.
func (s *Store) List(ctx context.Context, c httpapi.Caller, in api.GroupQuery) (list api.GroupList, err error) {
	err = s.DB.Precheck(ctx, c.Community, c.PubKey, func(r txn.Reader) (err error) {
		list.Groups, err = listGroups(ctx, r, "", in.Channel)
		return err
	})
	return list, err
}

func listGroups(ctx context.Context, r txn.Reader, handle, channel string) ([]api.Group, error) {
	args := listArgs{Community: r.Community, Actor: r.Actor, Handle: handle, Channel: channel}
	list, err := sqlList(args).All(ctx, r.Conn)
	if err != nil {
		return nil, fmt.Errorf("list groups: %w", err)
	}
	return list, nil
}

// Get returns a group with its members and channels. It refuses guests.
func (s *Store) Get(ctx context.Context, c httpapi.Caller, in api.GroupRef) (d api.GroupDetails, err error) {
	handle := in.Handle
	err = s.DB.Precheck(ctx, c.Community, c.PubKey, func(r txn.Reader) error {
		if role, err := r.StoredRole(ctx, r.Actor); err != nil || role == policy.RoleGuest {
			return cmp.Or[error](err, errGuest)
		}
		list, err := listGroups(ctx, r, handle, "")
		if err != nil || len(list) == 0 {
			return cmp.Or[error](err, errNotFound)
		}
		d.Group = list[0]
		if d.Members, err = sqlMembers(r.Community, handle).All(ctx, r.Conn); err != nil {
			return fmt.Errorf("list group members: %w", err)
		}
		return sqlLinkedChannels(r.Community, handle, r.Actor).Scan(ctx, r.Conn, &d.Channels)
	})
	return d, err
}

// Create creates a group for a moderator.
func (s *Store) Create(ctx context.Context, c httpapi.Caller, req api.GroupRequest) (api.GroupDetails, error) {
	g := api.Group{
		Handle: req.Handle, Name: cmp.Or(req.Name, req.Handle), Source: api.SourceManual, Claim: req.Claim,
	}
	if req.Claim != "" {
		g.Source = api.SourceClaim
	}
	err := s.moderate(ctx, c, func(tx *txn.Tx) error {
		if err := authorizeSource(ctx, tx, g.Source); err != nil {
			return err
		}
		if err := Insert(ctx, tx, g); err != nil || g.Source != api.SourceClaim {
			return err
		}
		return addClaimants(ctx, tx, g.Handle, g.Claim)
	})
	if err != nil {
		return api.GroupDetails{}, err
	}
	return s.Get(ctx, c, api.GroupRef{Handle: req.Handle})
}

// authorizeSource leaves the provider's groups to owners. An admin could otherwise publish any
// group's members, or replace a group of approvers with one that they edit.
func authorizeSource(ctx context.Context, tx *txn.Tx, source api.GroupSource) error {
	role, err := tx.ActiveRole(ctx, tx.Actor)
	if err == nil && source != api.SourceManual && role != policy.RoleOwner {
		return errNotOwner
	}
	return err
}

// Update renames a group or changes its members for a moderator. It applies all of u or nothing.
func (s *Store) Update(ctx context.Context, c httpapi.Caller, u api.GroupUpdate) (api.Empty, error) {
	handle := u.Handle
	return api.Empty{}, s.moderate(ctx, c, func(tx *txn.Tx) error {
		switch source, err := sourceOf(ctx, tx.Reader, handle); {
		case err != nil:
			return err
		case source == api.SourceSCIM && u.Name != "", source != api.SourceManual && len(u.Add)+len(u.Remove) > 0:
			return errManaged
		}
		switch keys, err := sqlIneligible(tx.Community, u.Add).All(ctx, tx.Conn); {
		case err != nil:
			return fmt.Errorf("check new group members: %w", err)
		case len(keys) > 0:
			return fault.New(fault.Invalid, keys[0].String()+" is an agent or is not a member of the community").
				WithCode(errcode.TargetNotPerson)
		}
		if u.SlackID != nil {
			if err := setSlackID(ctx, tx, handle, *u.SlackID); err != nil {
				return err
			}
		}
		if u.Name != "" {
			if err := Rename(ctx, tx, handle, u.Name); err != nil {
				return err
			}
		}
		if err := addBy(ctx, tx, handle, nostr.ByteSlices(u.Add), tx.Actor[:]); err != nil {
			return err
		}
		return Remove(ctx, tx, handle, nostr.ByteSlices(u.Remove))
	})
}

// Delete deletes a group for a moderator.
func (s *Store) Delete(ctx context.Context, c httpapi.Caller, in api.GroupRef) (api.Empty, error) {
	handle := in.Handle
	return api.Empty{}, s.moderate(ctx, c, func(tx *txn.Tx) error {
		source, err := sourceOf(ctx, tx.Reader, handle)
		if err != nil {
			return err
		}
		if err := authorizeSource(ctx, tx, source); err != nil {
			return err
		}
		return Drop(ctx, tx, handle)
	})
}

// moderate runs fn under the community lock if the caller is a moderator, and then updates the
// channels.
func (s *Store) moderate(ctx context.Context, c httpapi.Caller, fn func(*txn.Tx) error) error {
	_, err := membership.AsModerator(ctx, s.DB, c.Community, c.PubKey, stepup.None, fn)
	if err != nil && !errors.Is(err, errNotFound) {
		return err
	}
	// A client that repeats a deletion takes "not found" for success, although the first can still be in progress.
	return cmp.Or(s.Settle(ctx, c.Community), err)
}
