package operator

import (
	"context"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"time"

	"github.com/jackc/pgx/v5"
	"github.com/jackc/pgx/v5/pgxpool"

	"github.com/apiary-relay/apiary/pkg/model/tenant"
	"github.com/apiary-relay/apiary/pkg/platform/boot"
	"github.com/apiary-relay/apiary/pkg/platform/config"
	"github.com/apiary-relay/apiary/pkg/platform/datadir"
	"github.com/apiary-relay/apiary/pkg/platform/objstore"
	"github.com/apiary-relay/apiary/pkg/platform/postgres"
	"github.com/apiary-relay/apiary/pkg/platform/postgres/local"
	"github.com/apiary-relay/apiary/services/apiary/internal/backup"
	"github.com/apiary-relay/apiary/services/apiary/internal/cli/command"
)

const postgresStopTimeout = time.Minute

// StorageFlags locate a relay's data. They have the same names as the server's settings.
type StorageFlags struct {
	boot.DataConfig `embed:""`

	URL          config.Secret   `name:"postgres.url" help:"Postgres URL of the database's owner. By default, the server in the data directory is used." env:"DATABASE_URL" placeholder:"URL"`
	S3           objstore.Config `embed:"" prefix:"media.s3."`
	RelayKey     config.Secret   `name:"ingest.relay-key" help:"The relay's secret key. By default, it is read from the data directory." placeholder:"HEX"`
	AuditKey     config.Secret   `name:"audit.signing-key" help:"The relay's audit key. By default, it is read from the data directory." placeholder:"HEX"`
	EscrowSecret config.Secret   `name:"ingest.escrow-secret" help:"The secret for people's keys. By default, it is read from the data directory." placeholder:"SECRET"`
	AllowDamaged bool            `help:"Continue despite missing or modified files or a broken audit log." env:"-"`
}

// hostname is a flag that holds a normalized hostname.
type hostname string

// UnmarshalText implements encoding.TextUnmarshaler.
func (h *hostname) UnmarshalText(text []byte) error {
	host, err := tenant.NormalizeHost(string(text))
	*h = hostname(host)
	return err
}

// keys returns the relay's secret keys by name.
func (f *StorageFlags) keys() (map[string]string, error) {
	dir, err := f.Dir()
	if err != nil {
		return nil, err
	}
	keys := map[string]string{
		backup.RelayKey: f.RelayKey.Reveal(), backup.AuditKey: f.AuditKey.Reveal(), backup.EscrowKey: f.EscrowSecret.Reveal(),
	}
	for _, name := range backup.KeyNames() {
		if keys[name] == "" && f.hasDataDir() {
			text, err := os.ReadFile(keyFile(dir, name))
			if err != nil && !errors.Is(err, os.ErrNotExist) {
				return nil, err
			}
			keys[name] = string(text)
		}
		keys[name] = strings.TrimSpace(keys[name])
	}
	return keys, nil
}

func keyFile(dir, name string) string { return filepath.Join(dir, name+".key") }

// hasDataDir is false if the default data directory may be unrelated to the database.
func (f *StorageFlags) hasDataDir() bool { return f.Data != "" || !f.URL.IsSet() }

// with calls do with the relay's storage. If create is set, it initializes a new database.
func (f *StorageFlags) with(ctx context.Context, env command.Env, create bool, do func(*backup.Relay) error) error {
	if !f.hasDataDir() && f.S3.Bucket == "" {
		return command.Usagef("--postgres.url requires the location of the files; set --media.s3.bucket or --data")
	}
	if err := postgres.CheckURL(f.URL); err != nil {
		return command.Usagef("postgres: %w", err)
	}
	dir, err := f.Dir()
	if err != nil {
		return err
	}
	objects, err := objstore.New(f.S3, filepath.Join(dir, "media")) // see boot.Env.DataDir
	if err != nil {
		return err
	}
	connect := func(url string) error {
		cfg, err := postgres.Session{Name: "apiary-backup", Unlimited: true}.Config(url)
		if err != nil {
			return err
		}
		cfg.ConnConfig.DefaultQueryExecMode = pgx.QueryExecModeCacheDescribe // works through any pooler
		cfg.MaxConns = 2
		db, err := pgxpool.NewWithConfig(ctx, cfg)
		if err != nil {
			return err
		}
		defer db.Close()
		version, err := postgres.SchemaVersion(ctx, db)
		if err == nil && version == 0 && create {
			err = postgres.Migrate(ctx, url)
		}
		if err != nil {
			return err
		}
		return do(&backup.Relay{
			DB: db, Objects: objects, AllowDamaged: f.AllowDamaged,
			Warnf: func(format string, args ...any) { env.Notef("warning: "+format, args...) },
		})
	}
	if f.URL.IsSet() {
		return connect(f.URL.Reveal())
	}
	return withLocalPostgres(ctx, dir, create, connect)
}

// withLocalPostgres uses the all-in-one's Postgres, and runs it if the all-in-one is stopped.
func withLocalPostgres(ctx context.Context, path string, create bool, do func(url string) error) error {
	pgDir := filepath.Join(path, "postgres")
	if _, err := os.Stat(pgDir); err != nil && !create {
		return fmt.Errorf("find the database: %w; set --data or --postgres.url", err)
	}
	dir, err := datadir.Open(path)
	if _, running := errors.AsType[*datadir.LockedError](err); running {
		url, err := local.RunningURL(pgDir)
		if err != nil {
			return fmt.Errorf("%w; set --postgres.url if the server uses an external database", err)
		}
		return do(url)
	} else if err != nil {
		return err
	}
	defer func() { _ = dir.Close() }()
	server, err := local.Start(ctx, local.Config{DataDir: pgDir})
	if err != nil {
		return err
	}
	err = do(server.URL())
	ctx, cancel := context.WithTimeout(context.WithoutCancel(ctx), postgresStopTimeout)
	defer cancel()
	return errors.Join(err, server.Stop(ctx))
}

// report prints the contents of an archive, without its keys.
func report(env command.Env, m *backup.Manifest, status, file string) error {
	rows := [][]any{{"COMMUNITY", "EVENTS", "FILES", "REPOSITORIES"}}
	for _, c := range m.Communities {
		rows = append(rows, []any{c.Hosts[0], c.Events, c.Files, c.Repositories})
	}
	snapshot := m.Time.UTC().Format(time.RFC3339)
	rows = append(rows, []any{fmt.Sprintf("%s %s (snapshot of %s)", status, file, snapshot)})
	return env.Table(command.Fields{
		"status": status, "file": file, "snapshot": snapshot, "communities": m.Communities,
	}, rows)
}
