package scaleout

import (
	"context"
	"errors"
	"io"
	"log/slog"
	"os"
	"path/filepath"

	"github.com/jackc/pgx/v5"

	"github.com/apiary-relay/apiary/pkg/nostr"
	"github.com/apiary-relay/apiary/tools/internal/local"
	"github.com/apiary-relay/apiary/tools/internal/sim/fixture"
	"github.com/apiary-relay/apiary/tools/internal/sim/scenario"
)

// sqlCalls counts statements as bench company does: those of the services, without transaction control.
const sqlCalls = `
SELECT coalesce(sum(calls), 0)::float8 FROM pg_stat_statements
WHERE pg_get_userbyid(userid) <> current_user AND query !~* '^\s*(BEGIN|COMMIT|ROLLBACK|SET)\M'`

// lab starts one cluster after another on the same data.
type lab struct {
	options
	cfg      local.Config
	operator *nostr.SecretKey
	seeded   map[string]bool // by run ID
}

// cluster is a running cluster with a superuser's connection to its database.
type cluster struct {
	*local.Cluster
	db *pgx.Conn
}

func newLab(ctx context.Context, o options, dir string) (*lab, error) {
	operator, err := nostr.GenerateSecretKey()
	if err != nil {
		return nil, err
	}
	l := &lab{options: o, operator: operator, seeded: map[string]bool{}, cfg: local.Config{
		Bin: o.bin, NATSServer: o.natsServer, Data: filepath.Join(dir, "data"),
		Log: slog.New(slog.NewTextHandler(os.Stderr, nil)), PostgresLog: slog.New(slog.DiscardHandler),
		Environment: append(local.NoRateLimitsEnvironment(),
			"APIARY_GATEWAY_OPERATOR_HOSTS="+scenario.LocalOperatorHost,
			"APIARY_GATEWAY_OPERATOR_KEYS="+operator.PubKey().String()),
	}}
	// Postgres loads the library at its next start.
	return l, l.withCluster(ctx, nil, func(c cluster) error {
		_, setErr := c.db.Exec(ctx, `ALTER SYSTEM SET shared_preload_libraries = pg_stat_statements`)
		_, err := c.db.Exec(ctx, `CREATE EXTENSION pg_stat_statements`)
		return errors.Join(setErr, err)
	})
}

func (l *lab) withCluster(ctx context.Context, replicas map[string]int, use func(cluster) error) (err error) {
	cfg := l.cfg
	cfg.Replicas = replicas
	c, err := local.Start(ctx, cfg)
	if err != nil {
		return err
	}
	defer func() { err = errors.Join(err, c.Close(ctx)) }()
	db, err := pgx.Connect(ctx, c.State().DatabaseURL)
	if err != nil {
		return err
	}
	return errors.Join(use(cluster{Cluster: c, db: db}), db.Close(ctx))
}

// company returns a scenario that targets c. It builds the scenario's data on first use.
func (l *lab) company(ctx context.Context, c cluster, text string) (*scenario.Scenario, error) {
	s, err := scenario.Parse("company", text, "ramp = [{users = 1, hold_secs = 5}]")
	if err != nil {
		return nil, err
	}
	s.UseLocal(c.Plan.Backends...)
	if l.seeded[s.RunID] {
		return s, nil
	}
	l.seeded[s.RunID] = true
	if err := fixture.Seed(ctx, s, l.operator, io.Discard); err != nil {
		return nil, err
	}
	return s, c.Analyze(ctx)
}

// statementsDuring returns the number of statements that the services run during work.
func (c cluster) statementsDuring(ctx context.Context, work func()) (float64, error) {
	var before, after float64
	if err := c.db.QueryRow(ctx, sqlCalls).Scan(&before); err != nil {
		return 0, err
	}
	work()
	err := c.db.QueryRow(ctx, sqlCalls).Scan(&after)
	return after - before, err
}
