package scim

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"regexp"
	"slices"
	"strings"

	scimerrors "github.com/elimity-com/scim/errors"
	"github.com/jackc/pgx/v5"

	"github.com/apiary-relay/apiary/pkg/api"
	"github.com/apiary-relay/apiary/pkg/fault"
	"github.com/apiary-relay/apiary/services/ingest/internal/groups"
	"github.com/apiary-relay/apiary/services/ingest/internal/txn"
)

// maxListedMembers is the maximum number of members in one page of groups.
const maxListedMembers = 3 * api.MaxGroupMembers

const (
	// Returns the groups whose attribute $2 equals $3, or all if $2 is empty. A community has few.
	// Index: groups_pkey.
	sqlGroups = `
SELECT scim_id::text, handle, name, external_id FROM ingest.groups
WHERE community_id = $1 AND source = 'scim' AND CASE $2::text
    WHEN 'id' THEN scim_id::text = $3 WHEN 'displayname' THEN lower(name) = lower($3)
    WHEN 'externalid' THEN external_id = $3 AND $3 <> '' ELSE true END
ORDER BY handle`

	// Indexes: scim_members_pkey, people_pkey.
	sqlGroupMembers = `
SELECT p.scim_id::text FROM ingest.scim_members m
CROSS JOIN LATERAL (
    SELECT p.scim_id FROM ingest.people p
    WHERE p.community_id = $1 AND p.id = m.person AND p.user_name IS NOT NULL OFFSET 0) AS p
WHERE m.community_id = $1 AND m.handle = $2 ORDER BY m.person`

	// Returns the groups of user $2. Indexes: people_scim_id, scim_members_person.
	sqlGroupsOfUser = `
SELECT ARRAY(SELECT m.handle FROM ingest.scim_members m WHERE m.community_id = $1 AND m.person = (
    SELECT p.id FROM ingest.people p WHERE p.community_id = $1 AND p.scim_id = $2 AND p.user_name IS NOT NULL))`

	// Index: groups_pkey.
	sqlSaveGroup = `UPDATE ingest.groups SET scim_id = $3, external_id = $4 WHERE community_id = $1 AND handle = $2`

	// Makes users $3 the members, and returns the keys of the people who joined and of those who left.
	// Indexes: people_scim_id, scim_members_pkey, people_pkey.
	sqlSetMembers = `
WITH wanted AS MATERIALIZED (
    SELECT p.id FROM unnest($3::uuid[]) AS q (id) CROSS JOIN LATERAL (
        SELECT p.id FROM ingest.people p
        WHERE p.community_id = $1 AND p.scim_id = q.id AND p.user_name IS NOT NULL OFFSET 0) AS p
), joined AS (
    INSERT INTO ingest.scim_members (community_id, handle, person) SELECT $1, $2, id FROM wanted
    ON CONFLICT DO NOTHING RETURNING person
), departed AS (
    DELETE FROM ingest.scim_members
    WHERE community_id = $1 AND handle = $2 AND person NOT IN (SELECT id FROM wanted) RETURNING person
)
SELECT ARRAY(SELECT p.pubkey FROM ingest.people p
        WHERE p.community_id = $1 AND p.id = ANY (ARRAY(SELECT person FROM joined)) AND p.pubkey IS NOT NULL),
    ARRAY(SELECT p.pubkey FROM ingest.people p
        WHERE p.community_id = $1 AND p.id = ANY (ARRAY(SELECT person FROM departed)) AND p.pubkey IS NOT NULL)`
)

var (
	errGroupExists = fault.New(fault.Exists, "another group has this displayName")

	notInHandle = regexp.MustCompile(`[^a-z0-9]+`)
)

// scimGroups stores SCIM groups as rows of ingest.groups.
type scimGroups struct {
	// base is the URL of the service.
	base string
	// listMembers is false if the request has excluded the members, which saves reading them.
	listMembers bool
}

// groupRow is a row of sqlGroups.
type groupRow struct{ ID, Handle, Name, ExternalID string }

func findGroups(ctx context.Context, r txn.Reader, attribute, value string) ([]groupRow, error) {
	rows, _ := r.Conn.Query(ctx, sqlGroups, r.Community, attribute, value) // CollectRows returns the error
	list, err := pgx.CollectRows(rows, pgx.RowToStructByPos[groupRow])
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
	if err := r.Conn.QueryRow(ctx, sqlGroupsOfUser, r.Community, user).Scan(&handles); err != nil {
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
	var id string
	rows, _ := r.Conn.Query(ctx, sqlGroupMembers, r.Community, row.Handle) // ForEachRow returns the error
	_, err := pgx.ForEachRow(rows, []any{&id}, func() error {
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
func (scimGroups) save(ctx context.Context, tx *txn.Tx, id string, doc document) error {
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
		return badRequest(scimerrors.ScimTypeInvalidValue, fmt.Sprintf("too many members (maximum %d)", api.MaxGroupMembers))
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
	if err := tx.Exec(ctx, "store group", sqlSaveGroup, tx.Community, row.Handle, id, externalID); err != nil {
		return err
	}
	var joined, departed [][]byte
	err = tx.Conn.QueryRow(ctx, sqlSetMembers, tx.Community, row.Handle, members).Scan(&joined, &departed)
	if err != nil {
		return fmt.Errorf("store group members: %w", err)
	}
	if err := groups.Remove(ctx, tx, row.Handle, departed); err != nil {
		return err
	}
	return groups.Add(ctx, tx, row.Handle, joined)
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
