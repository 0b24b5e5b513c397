package postgres

import (
	"context"
	"fmt"
	"maps"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/jackc/pgx/v5"
)

// Settings maps the names of server parameters to their values, as pg_settings shows them.
// Durations are therefore in milliseconds, without a unit.
type Settings map[string]string

// IndexPlans returns the planner settings of every service. They force generic plans with
// nested loops over indexes, because table statistics say little about one community. They
// also disable parallel workers and JIT compilation.
func IndexPlans() Settings {
	return Settings{
		"plan_cache_mode": "force_generic_plan", "max_parallel_workers_per_gather": "0", "jit": "off",
		"enable_seqscan": "off", "enable_bitmapscan": "off", "enable_hashjoin": "off", "enable_mergejoin": "off",
		"enable_memoize": "off", "enable_incremental_sort": "off",
	}
}

// sessionSettings returns the settings of every service.
func (c *Config) sessionSettings() Settings {
	ms := func(d time.Duration) string { return strconv.FormatInt(d.Milliseconds(), 10) }
	return Settings{
		"statement_timeout": ms(c.StatementTimeout), "lock_timeout": ms(c.LockTimeout),
		"idle_in_transaction_session_timeout": ms(c.IdleTxTimeout),
		// Compiling costs far more than the index lookups that services run.
		"jit": "off",
	}
}

// Apply ensures that s is in effect for all transactions on conn. On a direct connection, it sets
// the parameters for the session. A pooler shares sessions between clients, so there it only
// verifies that they are the login's defaults. The error then lists the SQL that fixes them.
func (s Settings) Apply(ctx context.Context, conn *pgx.Conn) error {
	sess, err := inspect(ctx, conn)
	if err != nil {
		return err
	}
	return sess.apply(ctx, s)
}

// alterRole returns the statement that makes one parameter a default of login.
func (s Settings) alterRole(login, name string) string {
	return fmt.Sprintf("ALTER ROLE %s SET %s = '%s';", pgx.Identifier{login}.Sanitize(), name, s[name])
}

// session describes the server side of a connection.
type session struct {
	conn              *pgx.Conn
	pooled            bool
	login, role       string
	synchronousCommit string
}

func inspect(ctx context.Context, conn *pgx.Conn) (session, error) {
	s := session{conn: conn}
	var pid uint32
	err := conn.QueryRow(ctx, `SELECT pg_backend_pid(), session_user, current_user, current_setting('synchronous_commit')`,
		pgx.QueryExecModeExec).Scan(&pid, &s.login, &s.role, &s.synchronousCommit)
	if err != nil {
		return s, fmt.Errorf("inspect postgres session: %w", err)
	}
	s.pooled = pid != conn.PgConn().PID() // a pooler generates its own PID for cancel requests
	return s, nil
}

func (s session) apply(ctx context.Context, want Settings) error {
	names := slices.Sorted(maps.Keys(want))
	values := make([]string, len(names))
	for i, name := range names {
		values[i] = want[name]
	}
	const from = ` FROM unnest($1::text[], $2::text[]) AS q (name, value)`
	if !s.pooled {
		_, err := s.conn.Exec(ctx, `SELECT set_config(name, value, false)`+from, pgx.QueryExecModeExec, names, values)
		if err != nil {
			return fmt.Errorf("configure postgres session: %w", err)
		}
		return nil
	}
	var wrong []string
	err := s.conn.QueryRow(ctx, `SELECT array_agg(name ORDER BY name)`+from+
		` JOIN pg_settings USING (name) WHERE setting <> value`, pgx.QueryExecModeExec, names, values).Scan(&wrong)
	if err != nil {
		return fmt.Errorf("verify postgres session: %w", err)
	}
	if len(wrong) == 0 {
		return nil
	}
	for i, name := range wrong {
		wrong[i] = want.alterRole(s.login, name)
	}
	return fmt.Errorf("session settings must be role defaults behind a connection pooler; run this SQL and "+
		"make the pooler reconnect: %s", strings.Join(wrong, " "))
}

// configure sets or verifies the role, timeouts and durability of a new connection. Startup
// parameters cannot do that: poolers reject them, and a read-only default would fail the check for
// target_session_attrs=read-write.
func (c *Config) configure(ctx context.Context, conn *pgx.Conn, readOnly bool) error {
	ctx, cancel := context.WithTimeout(ctx, c.ConnectTimeout)
	defer cancel()
	s, err := inspect(ctx, conn)
	if err != nil {
		return err
	}
	want := c.sessionSettings()
	if c.Role != "" {
		maps.Copy(want, IndexPlans())
	}
	if c.Role != "" && c.Role != s.role {
		if s.pooled {
			return fmt.Errorf("each service needs its own login behind a connection pooler; connect as %s instead "+
				"of %s (see `apiary migrate roles`)", c.Role, s.login)
		}
		want["role"] = c.Role
	}
	switch {
	case readOnly && s.pooled: // only the role's privileges apply
	case readOnly:
		want["default_transaction_read_only"] = "on"
	case s.synchronousCommit == "off":
		want["synchronous_commit"] = "on"
	default:
		// Any other value is durable. Setting it protects the session from a configuration reload.
		want["synchronous_commit"] = s.synchronousCommit
	}
	return s.apply(ctx, want)
}

// RoleScript returns idempotent SQL for an administrator. It creates the service roles, grants them
// to the database's owner, and sets the defaults that pools configured by c need behind a pooler.
func (c *Config) RoleScript(owner string) string {
	var b strings.Builder
	for _, role := range Roles() {
		fmt.Fprintf(&b, "DO $$ BEGIN CREATE ROLE %s; EXCEPTION WHEN duplicate_object THEN NULL; END $$;\n", role)
		fmt.Fprintf(&b, "GRANT %s TO %s;\n", role, pgx.Identifier{owner}.Sanitize())
		defaults := c.sessionSettings()
		maps.Copy(defaults, IndexPlans())
		for _, name := range slices.Sorted(maps.Keys(defaults)) {
			fmt.Fprintln(&b, defaults.alterRole(role, name))
		}
	}
	return b.String()
}

// Roles returns the names of the service roles.
func Roles() []string {
	return []string{"apiary_ingest", "apiary_search", "apiary_audit", "apiary_workflow", "apiary_media"}
}
