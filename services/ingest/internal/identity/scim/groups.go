package scim

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"regexp"
	"slices"
	"strings"

	"github.com/elimity-com/scim"
	scimerrors "github.com/elimity-com/scim/errors"
	"github.com/jackc/pgx/v5"

	"github.com/apiary-relay/apiary/pkg/api"
	"github.com/apiary-relay/apiary/pkg/model/tenant"
	"github.com/apiary-relay/apiary/pkg/nostr"
	"github.com/apiary-relay/apiary/pkg/platform/fault"
	"github.com/apiary-relay/apiary/pkg/platform/postgres/stmt"
	"github.com/apiary-relay/apiary/services/ingest/internal/chat/groups"
	"github.com/apiary-relay/apiary/services/ingest/internal/write/txn"
)

// maxListedMembers is the maximum number of members in one page of groups.
const maxListedMembers = 3 * api.MaxGroupMembers

// Joins the person p of user q.id.
const joinPerson = `CROSS JOIN LATERAL (
    SELECT p.id FROM ingest.people p WHERE p.community_id = @community AND p.scim_id = q.id
        AND p.user_name IS NOT NULL OFFSET 0
) AS p`

// Returns the keys of the people in the relation changed.
const selectChangedKeys = `
SELECT ARRAY(SELECT p.pubkey FROM changed
    CROSS JOIN ingest.people_by_id(@community, changed.person) AS p WHERE p.pubkey IS NOT NULL)`

// sqlGroups returns the groups whose attribute $2 equals $3, or all if $2 is empty. A community has few.
var sqlGroups = stmt.Query3[tenant.ID, string, string, groupRow](`
SELECT scim_id::text AS id, handle, name, external_id FROM ingest.groups
WHERE community_id = $1 AND source = 'scim' AND CASE $2::text
    WHEN 'id' THEN scim_id::text = $3
    WHEN 'displayname' THEN ingest.fold_case(name) = (SELECT ingest.fold_case($3))
    WHEN 'externalid' THEN external_id = $3 AND $3 <> '' ELSE true END
ORDER BY handle`, stmt.ScansCommunity("groups"))

var sqlGroupMembers = stmt.Query2[tenant.ID, string, string](`
SELECT p.scim_id::text FROM ingest.scim_members m
JOIN ingest.people_by_id($1, m.person) AS p ON p.user_name IS NOT NULL
WHERE m.community_id = $1 AND m.handle = $2 ORDER BY m.person`, stmt.Uses("scim_members_pkey"))

type namedMembersArgs struct {
	Community tenant.ID
	Handle    string
	Only      []string
}

// Is like sqlGroupMembers for users @only.
var sqlNamedMembers = stmt.Query[namedMembersArgs, string](`
SELECT q.id::text FROM unnest(@only::uuid[]) AS q (id) ` + joinPerson + `
WHERE EXISTS (SELECT FROM ingest.scim_members_by_key(@community, @handle, p.id))`)

// sqlGroupsOfUser returns the groups of user $2.
var sqlGroupsOfUser = stmt.Query2[tenant.ID, string, []string](`
SELECT ARRAY(SELECT m.handle FROM ingest.scim_members m WHERE m.community_id = $1 AND m.person = (
    SELECT p.id FROM ingest.people p WHERE p.community_id = $1 AND p.scim_id = $2 AND p.user_name IS NOT NULL))`,
	stmt.Uses("scim_members_person"))

type saveGroupArgs struct {
	Community  tenant.ID
	Handle     string
	SCIMID     string
	ExternalID string
}

var sqlSaveGroup = stmt.Exec[saveGroupArgs](`
UPDATE ingest.groups SET scim_id = @scim_id, external_id = @external_id WHERE community_id = @community
    AND handle = @handle`)

type addMembersArgs struct {
	Community tenant.ID
	Handle    string
	Members   []string
	Actor     nostr.PubKey
}

// sqlAddMembers adds users @members on behalf of owner @actor.
var sqlAddMembers = stmt.Query[addMembersArgs, [][]byte](`
WITH changed AS (
    INSERT INTO ingest.scim_members (community_id, handle, person, added_by)
    SELECT @community, @handle, p.id, @actor::bytea FROM unnest(@members::uuid[]) AS q (id) ` + joinPerson + `
    ON CONFLICT DO NOTHING RETURNING person
)` + selectChangedKeys)

type keepMembersArgs struct {
	Community tenant.ID
	Handle    string
	Members   []string
	Only      []string
}

// Among users @only, or everybody if that is NULL, removes the members who are not in @members.
var sqlKeepMembers = stmt.Query[keepMembersArgs, [][]byte](`
WITH changed AS (
    DELETE FROM ingest.scim_members WHERE community_id = @community AND handle = @handle AND person = ANY (ARRAY(
        SELECT p.id FROM unnest(@only::uuid[]) AS q (id) `+joinPerson+`
        UNION ALL SELECT person FROM ingest.scim_members WHERE community_id = @community AND handle = @handle
            AND @only IS NULL
        EXCEPT SELECT p.id FROM unnest(@members::uuid[]) AS q (id) `+joinPerson+`))
    RETURNING person
)`+selectChangedKeys, stmt.Uses("scim_members_pkey"))

// The count is known once a member has been added.
var sqlCountMembers = stmt.Query2[tenant.ID, string, int](`
SELECT coalesce(scim_count, 0) FROM ingest.groups WHERE community_id = $1 AND handle = $2`)

var (
	errGroupExists    = fault.New(fault.Exists, "another group has this displayName")
	errTooManyMembers = badRequest(scimerrors.ScimTypeInvalidValue,
		fmt.Sprintf("too many members (maximum %d)", api.MaxGroupMembers))

	notInHandle = regexp.MustCompile(`[^a-z0-9]+`)
)

// scimGroups stores SCIM groups as rows of ingest.groups.
type scimGroups struct {
	// base is the URL of the service.
	base string
	// listMembers is false if the request has excluded the members, which saves reading them.
	listMembers bool
	// only, unless it is nil, holds the IDs of the users who are read and written. The other members stay.
	only []string
}

// narrow returns g limited to the users whom operations name, so that a patch costs what it changes. It
// returns g itself if an operation affects other members too.
func (g scimGroups) narrow(operations []scim.PatchOperation) scimGroups {
	named := []string{}
	for _, op := range operations {
		if op.Path == nil || !strings.EqualFold(op.Path.AttributePath.AttributeName, "members") {
			continue
		}
		var q query
		switch {
		case op.Path.AttributePath.SubAttributeName() != "" || op.Path.SubAttributeName() != "":
			return g
		case op.Path.ValueExpression == nil:
			if op.Op == scim.PatchOperationReplace || op.Value == nil {
				return g
			}
		case q.add(op.Path.ValueExpression, "") != nil || q.attribute != "value":
			return g
		}
		named = append(named, q.value)
		for _, item := range items(op.Value) {
			user, _ := item["value"].(string)
			named = append(named, user)
		}
	}
	slices.Sort(named)
	g.only = slices.DeleteFunc(slices.Compact(named), func(id string) bool { return !validID(id) })
	return g
}

// groupRow is a row of sqlGroups.
type groupRow struct{ ID, Handle, Name, ExternalID string }

func findGroups(ctx context.Context, r txn.Reader, attribute, value string) ([]groupRow, error) {
	list, err := sqlGroups(r.Community, attribute, value).All(ctx, r.Conn)
	if err != nil {
		return nil, fmt.Errorf("read groups: %w", err)
	}
	return list, nil
}

func findGroup(ctx context.Context, r txn.Reader, id string) (groupRow, error) {
	found, err := findGroups(ctx, r, "id", id)
	if err != nil || len(found) == 0 {
		return groupRow{}, cmp.Or[error](err, errNotFound)
	}
	return found[0], nil
}

func (g scimGroups) list(ctx context.Context, r txn.Reader, q query) (page []resource, total int, err error) {
	if !slices.Contains([]string{"", "id", "displayname", "externalid"}, q.attribute) {
		return nil, 0, errFilter
	}
	found, err := findGroups(ctx, r, q.attribute, q.value)
	if err == nil && q.list != "" {
		found, err = withMember(ctx, r, found, q)
	}
	if err != nil {
		return nil, 0, err
	}
	members := 0
	for _, row := range found[min(q.offset, len(found)):min(q.offset+q.limit, len(found))] {
		doc, err := g.document(ctx, r, row, g.listMembers)
		if err != nil {
			return nil, 0, err
		}
		members += len(items(doc["members"]))
		if members > maxListedMembers {
			return nil, 0, badRequest(scimerrors.ScimTypeTooMany,
				"too many members in one page; lower count, or set excludedAttributes=members")
		}
		page = append(page, resource{row.ID, doc})
	}
	return page, len(found), nil
}

// withMember returns the groups that have the member whom q names.
func withMember(ctx context.Context, r txn.Reader, found []groupRow, q query) ([]groupRow, error) {
	user, ok := q.element["value"].(string)
	if !ok || q.list != "members" || len(q.element) > 1 {
		return nil, errFilter
	}
	if !validID(user) {
		return nil, nil
	}
	var handles []string
	if err := sqlGroupsOfUser(r.Community, user).Scan(ctx, r.Conn, &handles); err != nil {
		return nil, fmt.Errorf("read user's groups: %w", err)
	}
	return slices.DeleteFunc(found, func(row groupRow) bool { return !slices.Contains(handles, row.Handle) }), nil
}

func (g scimGroups) document(ctx context.Context, r txn.Reader, row groupRow, withMembers bool) (document, error) {
	doc := document{"displayName": row.Name}
	if row.ExternalID != "" {
		doc["externalId"] = row.ExternalID
	}
	if !withMembers {
		return doc, nil
	}
	var members []any
	query := sqlGroupMembers(r.Community, row.Handle)
	if g.only != nil {
		query = sqlNamedMembers(namedMembersArgs{Community: r.Community, Handle: row.Handle, Only: g.only})
	}
	err := query.Each(ctx, r.Conn, func(id string) error {
		members = append(members, document{"value": id, "$ref": g.base + "/Users/" + id})
		return nil
	})
	if err != nil {
		return nil, fmt.Errorf("read group members: %w", err)
	}
	if len(members) > 0 {
		doc["members"] = members
	}
	return doc, nil
}

func (g scimGroups) load(ctx context.Context, r txn.Reader, id string) (document, error) {
	row, err := findGroup(ctx, r, id)
	if err != nil {
		return nil, err
	}
	return g.document(ctx, r, row, true)
}

// save ignores members that are not users, such as nested groups, so that the other changes in the
// request apply.
func (g scimGroups) save(ctx context.Context, tx *txn.Tx, id string, doc document) error {
	name, externalID, err := takeNames(doc, "displayName")
	if err != nil {
		return err
	}
	members := []string{}
	for _, item := range items(doc["members"]) {
		if user, _ := item["value"].(string); validID(user) {
			members = append(members, user)
		}
	}
	if len(members) > api.MaxGroupMembers {
		return errTooManyMembers
	}
	switch namesakes, err := findGroups(ctx, tx.Reader, "displayname", name); {
	case err != nil:
		return err
	case len(namesakes) > 0 && namesakes[0].ID != id:
		return errGroupExists
	}
	row, err := findGroup(ctx, tx.Reader, id)
	if errors.Is(err, errNotFound) {
		row.Handle, err = insertGroup(ctx, tx, id, name)
	}
	if err != nil {
		return err
	}
	if err := groups.Rename(ctx, tx, row.Handle, name); err != nil {
		return err
	}
	args := saveGroupArgs{Community: tx.Community, Handle: row.Handle, SCIMID: id, ExternalID: externalID}
	if err := tx.Run(ctx, "store group", sqlSaveGroup(args)); err != nil {
		return err
	}
	return g.setMembers(ctx, tx, row.Handle, members)
}

func (g scimGroups) setMembers(ctx context.Context, tx *txn.Tx, handle string, members []string) error {
	var joined, departed [][]byte
	var count int
	b := &pgx.Batch{}
	sqlKeepMembers(keepMembersArgs{
		Community: tx.Community, Handle: handle, Members: members, Only: g.only,
	}).QueueScan(b, &departed)
	sqlAddMembers(addMembersArgs{
		Community: tx.Community, Handle: handle, Members: members, Actor: tx.Actor,
	}).QueueScan(b, &joined)
	sqlCountMembers(tx.Community, handle).QueueScan(b, &count)
	if err := tx.Conn.SendBatch(ctx, b).Close(); err != nil {
		return fmt.Errorf("store group members: %w", err)
	}
	if count > api.MaxGroupMembers {
		return errTooManyMembers
	}
	if err := groups.Remove(ctx, tx, handle, departed); err != nil {
		return err
	}
	return groups.Add(ctx, tx, handle, joined)
}

// insertGroup creates a group and returns its handle. It never takes over an existing group, whose
// channels were linked on other terms.
func insertGroup(ctx context.Context, tx *txn.Tx, id, name string) (string, error) {
	const suffixBytes = 8
	slug := strings.Trim(notInHandle.ReplaceAllString(strings.ToLower(name), "-"), "-")
	slug = cmp.Or(strings.TrimRight(slug[:min(len(slug), api.MaxHandleBytes-suffixBytes-1)], "-"), "group")
	g := api.Group{Handle: slug, Name: name, Source: api.SourceSCIM}
	if api.ValidHandle(slug) {
		if err := groups.Insert(ctx, tx, g); !errors.Is(err, groups.ErrExists) {
			return g.Handle, err
		}
	}
	g.Handle += "-" + id[:suffixBytes]
	return g.Handle, groups.Insert(ctx, tx, g)
}

func (scimGroups) drop(ctx context.Context, tx *txn.Tx, id string) error {
	row, err := findGroup(ctx, tx.Reader, id)
	if err != nil {
		return err
	}
	return groups.Drop(ctx, tx, row.Handle)
}
