package stmttest

import (
	"context"
	"errors"
	"slices"
	"strings"

	"github.com/jackc/pgx/v5"

	"github.com/apiary-relay/apiary/pkg/platform/postgres/stmt"
)

// CheckPrivileges returns an error if the role of conn may not run a statement. conn must force
// generic plans, as a service's connection does, because the arguments are NULL.
func CheckPrivileges(ctx context.Context, conn *pgx.Conn, d *stmt.Declaration) error {
	if utility.MatchString(d.SQL) {
		return nil
	}
	const name = "privileged"
	if _, err := conn.PgConn().Prepare(ctx, name, d.SQL, nil); err != nil {
		return err
	}
	// Postgres checks privileges when it starts a plan, which EXPLAIN does and PREPARE does not.
	_, err := conn.Exec(ctx, "EXPLAIN "+execute(name, slices.Repeat([]string{"NULL"}, len(d.Params))))
	return errors.Join(err, conn.PgConn().Deallocate(ctx, name))
}

// execute returns the command that runs a prepared statement.
func execute(name string, args []string) string {
	return strings.TrimSuffix("EXECUTE "+name+"("+strings.Join(args, ", ")+")", "()")
}
