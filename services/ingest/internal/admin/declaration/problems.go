package declaration

import (
	"context"
	"fmt"

	"github.com/jackc/pgx/v5"

	"github.com/apiary-relay/apiary/pkg/api"
	"github.com/apiary-relay/apiary/pkg/platform/clusterstatus"
	"github.com/apiary-relay/apiary/pkg/platform/postgres/stmt"
)

// isRecent limits how long the operator is told that a community has left the declaration, which
// may be intended.
const isRecent = `since > now() - interval '7 days'`

// sqlForgetProblems keeps the recent rows of the communities that are still not declared. $1 has
// the declared hosts.
var sqlForgetProblems = stmt.Exec1[[]string](`
DELETE FROM ingest.declaration_problems WHERE conflict <> '' OR NOT `+isRecent+`
    OR array_position($1::text[], host) IS NOT NULL`,
	stmt.Scans("declaration_problems"), stmt.WallClock("only forgets a warning"))

var sqlRecordProblem = stmt.Exec2[string, string](`
INSERT INTO ingest.declaration_problems (host, conflict) VALUES ($1, $2)
ON CONFLICT (host) DO UPDATE SET conflict = excluded.conflict, since = excluded.since`)

type problemRow struct{ Host, Conflict string }

var sqlProblems = stmt.Query0[problemRow](`
SELECT p.host, p.conflict FROM ingest.declaration_problems p
WHERE p.conflict <> '' OR `+isRecent+` AND (
    SELECT c.archived_at IS NULL AND c.declared_in = '' FROM ingest.communities c
    WHERE c.id = (SELECT h.community_id FROM ingest.community_hosts h WHERE h.host = p.host))`,
	stmt.Scans("declaration_problems"), stmt.CrossesCommunities("community_hosts"))

// recordProblems replaces the problems of the previous declaration with those of this one.
func (s *Server) recordProblems(ctx context.Context, applied []api.AppliedCommunity) error {
	hosts := make([]string, len(applied))
	for i, c := range applied {
		hosts[i] = c.Host
	}
	err := s.DB.InTx(ctx, func(conn *pgx.Conn) error {
		b := &pgx.Batch{}
		sqlForgetProblems(hosts).Queue(b)
		for _, c := range applied {
			if c.Conflict != "" || c.Status == api.StatusUndeclared {
				sqlRecordProblem(c.Host, c.Conflict).Queue(b)
			}
		}
		return conn.SendBatch(ctx, b).Close()
	})
	if err != nil {
		return fmt.Errorf("record the declaration's problems: %w", err)
	}
	return nil
}

// CountConflicts returns the number of communities that the latest declaration could not make
// match.
func CountConflicts(ctx context.Context, db stmt.DB) (n int64, err error) {
	err = sqlProblems().Each(ctx, db, func(row problemRow) error {
		if row.Conflict != "" {
			n++
		}
		return nil
	})
	return n, err
}

// Probe returns the check of "apiary doctor" for the latest declaration.
func Probe(db stmt.DB) clusterstatus.Probe {
	return func(ctx context.Context) (found []*clusterstatus.Finding, err error) {
		err = sqlProblems().Each(ctx, db, func(row problemRow) error {
			if row.Conflict != "" {
				found = append(found, clusterstatus.Error(row.Host+" does not match its declaration: "+row.Conflict,
					"Correct the declaration or the community, and apply the declaration again."))
			} else {
				found = append(found, clusterstatus.Warning(row.Host+" has left the declaration, but is still in use",
					"To rename a community, keep its old host under aliases. If you meant to remove it, archive it. "+
						"Otherwise, this warning disappears after a week."))
			}
			return nil
		})
		return found, err
	}
}
