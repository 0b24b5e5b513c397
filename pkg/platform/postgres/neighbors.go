package postgres

import (
	"context"
	"fmt"

	"github.com/jackc/pgx/v5"
)

// sqlExposures finds the installations on this server by the privileges that their schemas give to a service role.
// The current database counts even before its first migration.
//
// An installation's logins are the current one, the service roles that can log in, and the roles that have been
// granted a service role. A superuser is none of them, and neither is the administrator who has created the service
// roles and so has the admin option on them.
const sqlExposures = `
WITH installations AS (
    SELECT d.oid, d.datname, d.datdba FROM pg_catalog.pg_database d
    WHERE d.datname = current_database() OR d.oid IN (
        SELECT dbid FROM pg_catalog.pg_shdepend
        WHERE refclassid = 'pg_catalog.pg_authid'::regclass AND refobjid = to_regrole('apiary_ingest'))
), services AS (
    SELECT oid, rolcanlogin FROM pg_catalog.pg_roles WHERE rolname = ANY ($1::text[])
), logins AS (
    SELECT oid, rolname, rolcreaterole FROM pg_catalog.pg_roles
    WHERE NOT rolsuper AND (rolname = session_user OR oid IN (SELECT oid FROM services WHERE rolcanlogin) OR oid IN (
        SELECT member FROM pg_catalog.pg_auth_members WHERE roleid IN (SELECT oid FROM services) AND NOT admin_option))
), entries AS (
    SELECT * FROM (
        SELECT l.rolname, d.datname, CASE
            WHEN l.oid = d.datdba THEN 'as its owner'
            WHEN pg_has_role(l.oid, d.datdba, 'MEMBER')
                THEN format('as a member of its owner %I', pg_get_userbyid(d.datdba))
            WHEN has_database_privilege(l.oid, d.oid, 'CONNECT') THEN 'with CONNECT'
            WHEN l.rolcreaterole AND current_setting('server_version_num')::int < 160000 THEN 'with CREATEROLE'
        END AS how
        FROM logins l, installations d
    ) AS e WHERE how IS NOT NULL
)
SELECT format('the login %I can enter the databases of several installations: %s', rolname,
    string_agg(format('%I %s', datname, how), ', ' ORDER BY datname))
FROM entries GROUP BY rolname HAVING count(*) > 1 AND bool_or(datname = current_database())
ORDER BY rolname`

// ExposureRemedy tells an operator how to end the problems that [Exposures] returns.
const ExposureRemedy = `Follow "Share a server" in the Postgres guide.`

type rowsQuerier interface {
	Query(ctx context.Context, sql string, args ...any) (pgx.Rows, error)
}

// Exposures describes each login that can enter both the connected database and that of another installation on the
// server. The service roles belong to the whole server, so that login can read and change the data of both.
func Exposures(ctx context.Context, q rowsQuerier) ([]string, error) {
	rows, _ := q.Query(ctx, sqlExposures, pgx.QueryExecModeExec, Roles()) // CollectRows reports the error
	list, err := pgx.CollectRows(rows, pgx.RowTo[string])
	if err != nil {
		return nil, fmt.Errorf("look for other installations on the server: %w", err)
	}
	return list, nil
}
