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

// commonSettings returns the settings that all of our SQL assumes.
func commonSettings() Settings {
	return Settings{"default_transaction_isolation": "read committed", "standard_conforming_strings": "on"}
}

// sessionSettings returns the settings of a pool for role, which is empty unless the pool belongs
// to a service.
func (c *Config) sessionSettings(role string) Settings {
	ms := func(d time.Duration) string { return strconv.FormatInt(d.Milliseconds(), 10) }
	s := Settings{
		"statement_timeout": ms(c.StatementTimeout), "lock_timeout": ms(c.LockTimeout),
		"idle_in_transaction_session_timeout": ms(c.IdleTxTimeout),
		// Compiling costs far more than the index lookups that services run.
		"jit": "off",
	}
	if role != "" {
		maps.Copy(s, IndexPlans())
	}
	return s
}

// Both statements skip the parameters that this version of Postgres lacks, such as transaction_timeout.
const (
	applySettings = `
SELECT /* pkg/platform/postgres/settings.go */
    set_config(name, value, false) FROM unnest($1::text[], $2::text[]) AS q (name, value)
WHERE current_setting(name, true) IS NOT NULL`
	wrongSettings = `
SELECT /* pkg/platform/postgres/settings.go */
    array_agg(name ORDER BY name) FROM unnest($1::text[], $2::text[]) AS q (name, value)
JOIN pg_settings USING (name) WHERE setting <> value`
)

// Apply sets the parameters for the rest of conn's session, which a pooler must not share.
func (s Settings) Apply(ctx context.Context, conn *pgx.Conn) error {
	names, values := s.columns()
	if _, err := conn.Exec(ctx, applySettings, pgx.QueryExecModeExec, names, values); err != nil {
		return fmt.Errorf("configure postgres session: %w", err)
	}
	return nil
}

// verify checks that s is in effect on conn. The error lists the SQL that makes s the defaults of login.
func (s Settings) verify(ctx context.Context, conn *pgx.Conn, login string) error {
	names, values := s.columns()
	var wrong []string
	if err := conn.QueryRow(ctx, wrongSettings, pgx.QueryExecModeExec, names, values).Scan(&wrong); err != nil {
		return fmt.Errorf("verify postgres session: %w", err)
	}
	if len(wrong) == 0 {
		return nil
	}
	for i, name := range wrong {
		wrong[i] = s.alterRole(login, name)
	}
	return fmt.Errorf("session settings must be role defaults behind a connection pooler; run this SQL and "+
		"make the pooler reconnect: %s", strings.Join(wrong, " "))
}

func (s Settings) columns() (names, values []string) {
	names = slices.Sorted(maps.Keys(s))
	for _, name := range names {
		values = append(values, s[name])
	}
	return names, values
}

// alterRole returns the statement that makes one parameter a default of login.
func (s Settings) alterRole(login, name string) string {
	return fmt.Sprintf("ALTER ROLE %s SET %s = '%s';", pgx.Identifier{login}.Sanitize(), name, s[name])
}

// RoleScript returns idempotent SQL for an administrator. It creates the service roles, grants them
// to the database's owner, and sets the defaults that pools configured by c need behind a pooler.
func (c *Config) RoleScript(owner string) string {
	var b strings.Builder
	for _, role := range Roles() {
		fmt.Fprintf(&b, "DO $$ BEGIN CREATE ROLE %s; EXCEPTION WHEN duplicate_object THEN NULL; END $$;\n", role)
		fmt.Fprintf(&b, "GRANT %s TO %s;\n", role, pgx.Identifier{owner}.Sanitize())
		defaults := c.sessionSettings(role)
		maps.Copy(defaults, commonSettings())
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
