package scim

import (
	"bytes"
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"strings"
	"unicode"

	scimerrors "github.com/elimity-com/scim/errors"
	"github.com/jackc/pgx/v5"

	"github.com/apiary-relay/apiary/pkg/api"
	"github.com/apiary-relay/apiary/pkg/model/audit"
	"github.com/apiary-relay/apiary/pkg/model/tenant"
	"github.com/apiary-relay/apiary/pkg/nostr"
	"github.com/apiary-relay/apiary/pkg/platform/fault"
	"github.com/apiary-relay/apiary/pkg/platform/postgres/stmt"
	"github.com/apiary-relay/apiary/services/ingest/internal/chat/groups"
	"github.com/apiary-relay/apiary/services/ingest/internal/identity/account"
	"github.com/apiary-relay/apiary/services/ingest/internal/write/txn"
)

const (
	// MaxUsers is the number of people, including deleted ones, at which a community accepts no new user.
	MaxUsers = 50_000
	// maxUserBytes is the maximum size of a user's stored attributes as JSON.
	maxUserBytes = 8 << 10
)

// The document of a row p of ingest.people. It has the active attribute if the provider has set it.
const userDocument = `p.scim_attributes || jsonb_strip_nulls(jsonb_build_object('userName', p.user_name,
    'externalId', p.external_id, 'active', CASE WHEN p.scim_attributes ? 'active' THEN p.active END))`

const selectUsers = `SELECT p.scim_id::text AS id, ` + userDocument + ` AS doc FROM ingest.people p
WHERE p.community_id = $1 AND p.user_name IS NOT NULL`

var sqlUsers = stmt.Query3[tenant.ID, int, int, resource](
	selectUsers+` AND public.whole_community(p.community_id) ORDER BY p.scim_id OFFSET $2 LIMIT $3`,
	stmt.ScansCommunity("people"))

var sqlUserByID = stmt.Query2[tenant.ID, string, resource](selectUsers + ` AND p.scim_id = $2`)

var sqlUserByName = stmt.Query2[tenant.ID, string, resource](
	selectUsers + ` AND ingest.fold_case(p.user_name) = ingest.fold_case($2)`)

var sqlUserByExternalID = stmt.Query2[tenant.ID, string, resource](selectUsers + ` AND p.external_id = $2`)

// Selects the users who have an email address with the sub-attributes in the JSON array $2, in any case.
func withEmail(element string) string {
	return ` AND ingest.fold_case(p.scim_attributes ->> 'emails')::jsonb @> ingest.fold_case(` + element + `)::jsonb`
}

type usersByEmailArgs struct {
	Community     tenant.ID
	Element       string
	Offset, Limit int
}

var sqlUsersByEmail = stmt.Query[usersByEmailArgs, resource](`
SELECT p.scim_id::text AS id, `+userDocument+` AS doc FROM ingest.people p
WHERE p.community_id = @community AND public.whole_community(p.community_id)
    AND p.user_name IS NOT NULL`+withEmail("@element")+`
ORDER BY p.scim_id OFFSET @offset LIMIT @limit`, stmt.ScansCommunity("people"))

var sqlCountUsersByEmail = stmt.Query2[tenant.ID, string, int](`
SELECT count(*) FROM ingest.people p WHERE p.community_id = $1 AND public.whole_community(p.community_id)
    AND p.user_name IS NOT NULL`+withEmail("$2"), stmt.ScansCommunity("people"))

var sqlCountUsers = stmt.Query1[tenant.ID, int](`
SELECT count(*) FROM ingest.people WHERE community_id = $1 AND public.whole_community(community_id)
    AND user_name IS NOT NULL`, stmt.ScansCommunity("people"))

var sqlPersonOfUser = stmt.Query2[tenant.ID, string, string](`
SELECT id::text FROM ingest.people WHERE community_id = $1 AND scim_id = $2 AND user_name IS NOT NULL`)

type conflictsArgs struct {
	Community  tenant.ID
	ID         string
	ExternalID string
	Name       string
}

type conflictsRow struct {
	Holder    string
	IDTaken   bool
	NameTaken bool
}

// sqlConflicts returns the person whose external ID is @external_id, whether that person is another user
// than @id, and whether another user has the name @name.
var sqlConflicts = stmt.Query[conflictsArgs, conflictsRow](`
SELECT coalesce(holder.id::text, '') AS holder, coalesce(holder.user_name IS NOT NULL AND holder.scim_id <> @id,
    false) AS id_taken,
    EXISTS (SELECT FROM ingest.people
        WHERE ingest.fold_case(user_name) = (SELECT ingest.fold_case(@name)) AND community_id = @community
        AND scim_id IS DISTINCT FROM @id) AS name_taken
FROM (SELECT) AS one LEFT JOIN ingest.people holder ON holder.external_id = @external_id
    AND holder.community_id = @community`)

var sqlInsertPerson = stmt.Query2[tenant.ID, int, string](`
INSERT INTO ingest.people (community_id)
SELECT $1 WHERE (SELECT count(*) FROM ingest.people WHERE community_id = $1
    AND public.whole_community(community_id)) < $2
RETURNING id::text`, stmt.ScansCommunity("people"))

// sqlMergePerson gives person $3 the groups of person $2, and deletes the latter.
var sqlMergePerson = stmt.Exec3[tenant.ID, string, string](`
WITH moved AS (
    INSERT INTO ingest.scim_members (community_id, handle, person)
    SELECT $1, handle, $3 FROM ingest.scim_members WHERE person = $2 AND community_id = $1
    ON CONFLICT DO NOTHING
)
DELETE FROM ingest.people WHERE community_id = $1 AND id = $2`, stmt.Uses("scim_members_person"))

type saveUserArgs struct {
	Community  tenant.ID
	Person     string
	SCIMID     string
	Name       string
	ExternalID string
	Attributes []byte
}

// sqlSaveUser notes when a deactivated or erased person gets a new user or external ID, which may be those of a
// new hire. The next sign-in decides that.
var sqlSaveUser = stmt.Exec[saveUserArgs](`
UPDATE ingest.people
SET scim_id = @scim_id, user_name = @name, external_id = nullif(@external_id, ''), scim_attributes = @attributes,
    recreated = recreated OR subject IS NOT NULL AND (NOT active OR scim_id IS NULL AND signed_in_at IS NULL)
        AND (scim_id IS DISTINCT FROM @scim_id OR external_id IS DISTINCT FROM nullif(@external_id, '')),
    updated_at = now()
WHERE community_id = @community AND id = @person`)

// sqlTakeOverGroups makes owner $3 answer for the groups of person $2.
var sqlTakeOverGroups = stmt.Exec3[tenant.ID, string, nostr.PubKey](`
UPDATE ingest.scim_members SET added_by = $3 WHERE person = $2 AND community_id = $1`,
	stmt.Uses("scim_members_person"))

// sqlDropUser keeps the external ID, so that the account cannot sign in.
var sqlDropUser = stmt.Exec2[tenant.ID, string](`
WITH left_groups AS (DELETE FROM ingest.scim_members WHERE person = $2 AND community_id = $1)
UPDATE ingest.people SET scim_id = NULL, user_name = NULL, scim_attributes = '{}', updated_at = now()
WHERE community_id = $1 AND id = $2`, stmt.Uses("scim_members_person"))

// sqlDropUnreachable deletes a person whom no sign-in could match.
var sqlDropUnreachable = stmt.Exec2[tenant.ID, string](`
DELETE FROM ingest.people WHERE community_id = $1 AND id = $2 AND subject IS NULL AND external_id IS NULL`)

var (
	errUserExists   = fault.New(fault.Exists, "another user has this userName or externalId")
	errTooManyUsers = fault.New(fault.Restricted, fmt.Sprintf("too many users (maximum %d)", MaxUsers))
)

// users stores SCIM users as rows of ingest.people.
type users struct {
	accounts *account.Store
	groups   *groups.Store
}

func (users) list(ctx context.Context, r txn.Reader, q query) (page []resource, total int, err error) {
	if q.list != "" {
		return usersByEmail(ctx, r, q)
	}
	if q.attribute == "" {
		if err := sqlCountUsers(r.Community).Scan(ctx, r.Conn, &total); err != nil {
			return nil, 0, fmt.Errorf("count users: %w", err)
		}
		page, err = queryUsers(ctx, r, sqlUsers(r.Community, q.offset, q.limit))
		return page, total, err
	}
	lookups := map[string]func(tenant.ID, string) *stmt.Rows[resource]{
		"id": sqlUserByID, "username": sqlUserByName, "externalid": sqlUserByExternalID,
	}
	if lookups[q.attribute] == nil {
		return nil, 0, errFilter
	}
	found, err := queryUsers(ctx, r, lookups[q.attribute](r.Community, q.value))
	if q.offset == 0 && q.limit > 0 {
		page = found
	}
	return page, len(found), err
}

func usersByEmail(ctx context.Context, r txn.Reader, q query) (page []resource, total int, err error) {
	element, err := json.Marshal([]any{q.element})
	if err != nil || q.list != "emails" || q.attribute != "" {
		return nil, 0, errFilter
	}
	if err := sqlCountUsersByEmail(r.Community, string(element)).Scan(ctx, r.Conn, &total); err != nil {
		return nil, 0, fmt.Errorf("count users: %w", err)
	}
	if total > 0 {
		page, err = queryUsers(ctx, r, sqlUsersByEmail(usersByEmailArgs{
			Community: r.Community, Element: string(element), Offset: q.offset, Limit: q.limit,
		}))
	}
	return page, total, err
}

func queryUsers(ctx context.Context, r txn.Reader, query *stmt.Rows[resource]) ([]resource, error) {
	list, err := query.All(ctx, r.Conn)
	if err != nil {
		return nil, fmt.Errorf("read users: %w", err)
	}
	return list, nil
}

func (users) load(ctx context.Context, r txn.Reader, id string) (document, error) {
	found, err := queryUsers(ctx, r, sqlUserByID(r.Community, id))
	if err != nil || len(found) == 0 {
		return nil, cmp.Or[error](err, errNotFound)
	}
	return found[0].Doc, nil
}

// personOf returns the person who is user id, or errNotFound.
func personOf(ctx context.Context, r txn.Reader, id string) (account.Person, error) {
	var person string
	switch err := sqlPersonOfUser(r.Community, id).Scan(ctx, r.Conn, &person); {
	case errors.Is(err, pgx.ErrNoRows):
		return account.Person{}, errNotFound
	case err != nil:
		return account.Person{}, fmt.Errorf("read user: %w", err)
	}
	return account.ByID(ctx, r, person)
}

// takeNames removes a required name and externalId from doc, and returns them.
func takeNames(doc document, attribute string) (name, externalID string, err error) {
	name, _ = doc[attribute].(string)
	externalID, _ = doc["externalId"].(string)
	delete(doc, attribute)
	delete(doc, "externalId")
	if name == "" || max(len(name), len(externalID)) > api.MaxGroupNameBytes ||
		strings.ContainsFunc(name+externalID, unicode.IsControl) {
		return "", "", badRequest(scimerrors.ScimTypeInvalidValue, fmt.Sprintf(
			"%s is required, and it and externalId must have at most %d bytes and no control characters",
			attribute, api.MaxGroupNameBytes))
	}
	return name, externalID, nil
}

func (u users) save(ctx context.Context, tx *txn.Tx, id string, doc document) error {
	name, externalID, err := takeNames(doc, "userName")
	if err != nil {
		return err
	}
	before, err := personOf(ctx, tx.Reader, id)
	isNew := errors.Is(err, errNotFound)
	if err != nil && !isNew {
		return err
	}
	// Omitting the attribute does not reactivate anyone.
	active, given := doc["active"].(bool)
	if !given {
		active = isNew || before.Active
	}
	if isNew {
		doc["active"] = active
	}
	attributes, err := json.Marshal(doc)
	if err != nil || len(attributes) > maxUserBytes || bytes.Contains(attributes, []byte(`\u0000`)) {
		return badRequest(scimerrors.ScimTypeInvalidValue,
			fmt.Sprintf("a user's attributes must have at most %d bytes and no NUL characters", maxUserBytes))
	}
	person, err := choosePerson(ctx, tx, before, id, name, externalID)
	if err != nil {
		return err
	}
	args := saveUserArgs{
		Community: tx.Community, Person: person, SCIMID: id, Name: name, ExternalID: externalID,
		Attributes: attributes,
	}
	if err := tx.Run(ctx, "store user", sqlSaveUser(args)); err != nil {
		return err
	}
	// A change of the external ID decides who can sign in as this user, and so who gets the groups.
	if isNew || externalID != before.ExternalID {
		tx.Audit(audit.PersonProvisioned, audit.Object{Type: "person", ID: person})
		if err := tx.Run(ctx, "attribute groups", sqlTakeOverGroups(tx.Community, person, tx.Actor)); err != nil {
			return err
		}
	}
	return u.setActive(ctx, tx, person, active)
}

// choosePerson returns the ID of the row that will hold a user. before is zero for a new user. A
// person who already has the external ID becomes the user, unless the user is someone else who has
// signed in.
func choosePerson(ctx context.Context, tx *txn.Tx, before account.Person, id, name, externalID string) (string, error) {
	args := conflictsArgs{Community: tx.Community, ID: id, ExternalID: externalID, Name: name}
	row, err := sqlConflicts(args).One(ctx, tx.Conn)
	holder := row.Holder
	switch {
	case err != nil:
		return "", fmt.Errorf("check for other users: %w", err)
	case row.IDTaken, row.NameTaken, holder != "" && holder != before.ID && before.Subject != "":
		return "", errUserExists
	case holder != "" && before.ID != "" && holder != before.ID:
		return holder, tx.Run(ctx, "merge people", sqlMergePerson(tx.Community, before.ID, holder))
	case holder != "" || before.ID != "":
		return cmp.Or(holder, before.ID), nil
	}
	switch err := sqlInsertPerson(tx.Community, MaxUsers).Scan(ctx, tx.Conn, &holder); {
	case errors.Is(err, pgx.ErrNoRows):
		return "", errTooManyUsers
	case err != nil:
		return "", fmt.Errorf("create person: %w", err)
	}
	return holder, nil
}

// setActive applies a user's state and groups to the person's key.
func (u users) setActive(ctx context.Context, tx *txn.Tx, person string, active bool) error {
	p, err := account.ByID(ctx, tx.Reader, person)
	if err != nil {
		return err
	}
	if err := u.accounts.SetActive(ctx, tx, p, active); err != nil || p.PubKey.IsZero() {
		return err
	}
	return u.groups.FollowProvider(ctx, tx, p.PubKey)
}

func (u users) drop(ctx context.Context, tx *txn.Tx, id string) error {
	p, err := personOf(ctx, tx.Reader, id)
	if err != nil {
		return err
	}
	if err := tx.Run(ctx, "delete user", sqlDropUser(tx.Community, p.ID)); err != nil {
		return err
	}
	if err := u.setActive(ctx, tx, p.ID, false); err != nil {
		return err
	}
	tx.Audit(audit.PersonDeprovisioned, audit.Object{Type: "person", ID: p.ID})
	return tx.Run(ctx, "delete person", sqlDropUnreachable(tx.Community, p.ID))
}
