package account

import (
	"context"
	"fmt"

	"github.com/apiary-relay/apiary/pkg/model/tenant"
	"github.com/apiary-relay/apiary/pkg/platform/postgres/stmt"
	"github.com/apiary-relay/apiary/services/ingest/internal/write/txn"
)

// sqlMismatched returns the leavers whose re-created SCIM user has either the subject or the external ID of a
// sign-in, but not both.
var sqlMismatched = stmt.Query[identityArgs, personRow](`
SELECT ` + personColumns + ` FROM (
    SELECT * FROM ingest.people WHERE community_id = @community AND external_id = @external_id
    UNION ALL
    SELECT * FROM ingest.people WHERE community_id = @community AND issuer = @issuer AND subject = @subject
    OFFSET 0) AS p
WHERE p.recreated AND p.active AND p.user_name IS NOT NULL
    AND (p.external_id = @external_id) <> (p.issuer = @issuer AND p.subject = @subject)`)

// sqlUnmatch moves the SCIM user and groups of person $2 to a new row, if there is such a user. The insert reads
// released, so that the unique values are free by then.
var sqlUnmatch = stmt.Exec2[tenant.ID, string](`
WITH leaver AS MATERIALIZED (
    SELECT external_id, scim_id, user_name, scim_attributes, active FROM ingest.people
    WHERE community_id = $1 AND id = $2 AND num_nulls(user_name) = 0
), released AS (
    UPDATE ingest.people
    SET external_id = NULL, scim_id = NULL, user_name = NULL, scim_attributes = '{}', recreated = false
    WHERE community_id = $1 AND id = $2 RETURNING community_id
), hire AS (
    INSERT INTO ingest.people (community_id, external_id, scim_id, user_name, scim_attributes, active)
    SELECT released.community_id, leaver.* FROM released, leaver RETURNING id
)
UPDATE ingest.scim_members SET person = (SELECT id FROM hire)
WHERE person = $2 AND community_id = $1 AND EXISTS (TABLE hire)`,
	stmt.Uses("scim_members_person"))

// unmatchLeavers deactivates a leaver again if a sign-in shows that their re-created SCIM user is someone else.
// For example, the external ID is an email address, and the company has given it to a new hire.
func (s *Store) unmatchLeavers(ctx context.Context, tx *txn.Tx, issuer string, c Claims) error {
	identity := identityArgs{Community: tx.Community, Issuer: issuer, Subject: c.Subject, ExternalID: c.ExternalID}
	leavers, err := sqlMismatched(identity).All(ctx, tx.Conn)
	if err != nil {
		return fmt.Errorf("find re-created users: %w", err)
	}
	for _, leaver := range leavers {
		if err := tx.Run(ctx, "unmatch SCIM user", sqlUnmatch(tx.Community, leaver.ID)); err != nil {
			return err
		}
		if err := s.SetActive(ctx, tx, leaver.person(), false); err != nil {
			return err
		}
	}
	return nil
}
