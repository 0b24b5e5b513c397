// Package mattermost compares a person's day on Apiary's all-in-one with the same day on Mattermost. It needs Linux.
//
// Both servers get the same company, and then the requests of their own web apps. The speed of a shared machine
// drifts, so the servers take turns for each operation. The user starts Mattermost, and this package starts Apiary.
package mattermost

import (
	"context"
	"errors"
	"flag"
	"fmt"
	"io"
	"log/slog"
	"net"
	"net/url"
	"os"
	"path/filepath"
	"strings"
	"time"

	"github.com/jackc/pgx/v5"

	"github.com/apiary-relay/apiary/tools/internal/bulk"
	"github.com/apiary-relay/apiary/tools/internal/cli"
	"github.com/apiary-relay/apiary/tools/internal/local"
	"github.com/apiary-relay/apiary/tools/internal/sim/usage"
)

// maxPeople leaves room for the administrator, within the 200 users that Mattermost allows without a license.
const maxPeople = 199

// options holds the flags.
type options struct {
	bin string
	// addr is Mattermost's host:port.
	addr     string
	pid      int
	database *pgx.ConnConfig

	people, messages int
	schedule
}

func parseOptions(args []string) (o options, err error) {
	o.schedule = schedule{second: time.Second, patience: 2 * time.Minute}
	flags := flag.NewFlagSet("bench mattermost", flag.ContinueOnError)
	flags.StringVar(&o.bin, "bin", "bin", "directory of Apiary's binary")
	address := flags.String("url", "", "loopback URL of a Mattermost that has no accounts (required)")
	flags.IntVar(&o.pid, "pid", 0, "ID of Mattermost's process (required)")
	database := flags.String("database", "", "superuser's URL of Mattermost's database, in its own Postgres (required)")
	flags.IntVar(&o.people, "people", 190, "number of people online")
	flags.IntVar(&o.messages, "messages", 30_000, "number of messages in the history")
	flags.IntVar(&o.operations, "operations", 4*returnsPerRefresh, "number of operations in each row")
	if err := flags.Parse(args); err != nil {
		return o, err
	}
	switch {
	case *address == "" || *database == "" || o.pid < 1:
		return o, errors.New("-url, -pid and -database are required; see services/docs/how-to/test.md")
	case o.people > maxPeople:
		return o, fmt.Errorf("-people must be at most %d, because Mattermost allows 200 users", maxPeople)
	case o.operations < 1 || o.operations > o.people-teamSize-warmUp:
		return o, fmt.Errorf("-operations must be at least 1, and at least %d below -people", teamSize+warmUp)
	case o.messages < rareMessages:
		return o, fmt.Errorf("-messages must be at least %d", rareMessages)
	}
	if o.addr, err = parseAddress(*address); err != nil {
		return o, err
	}
	o.database, err = parseDatabase(*database)
	return o, err
}

func isLoopback(host string) bool { return host == "localhost" || net.ParseIP(host).IsLoopback() }

func parseAddress(address string) (string, error) {
	u, err := url.Parse(address)
	switch {
	case err != nil || u.Scheme != "http" || u.Port() == "" || strings.Trim(u.Path, "/") != "":
		return "", errors.New("-url must have the form http://127.0.0.1:8065")
	case !isLoopback(u.Hostname()):
		return "", fmt.Errorf("-url: %s is not a loopback address", u.Hostname())
	}
	return u.Host, nil
}

func parseDatabase(address string) (*pgx.ConnConfig, error) {
	cfg, err := pgx.ParseConfig(address)
	if err != nil {
		return nil, fmt.Errorf("-database: %w", err)
	}
	hosts := []string{cfg.Host}
	for _, fallback := range cfg.Fallbacks {
		hosts = append(hosts, fallback.Host)
	}
	for _, host := range hosts {
		if !isLoopback(host) && !filepath.IsAbs(host) {
			return nil, fmt.Errorf("-database: %s is not a loopback address", host)
		}
	}
	return cfg, nil
}

// Run measures both servers. It takes command-line arguments. It fails if either server refuses a request, returns
// a wrong result, or loses or duplicates a delivery.
func Run(ctx context.Context, args []string, out io.Writer) (err error) {
	o, err := parseOptions(args)
	if err != nil {
		return cli.Usage(err)
	}
	theirs, err := attachPeer(ctx, o)
	if err != nil {
		return err
	}
	server, err := local.StartServer(ctx, local.AnyCPU, filepath.Join(o.bin, "apiary"), local.NoRateLimits...)
	if err != nil {
		return err
	}
	defer func() { err = errors.Join(err, server.Stop(ctx)) }()
	ours, err := attachApiary(server)
	if err != nil {
		return err
	}
	log := slog.New(slog.NewTextHandler(os.Stderr, nil))
	if err := o.run(ctx, log, newCompany(o.people, o.messages), theirs, ours); err != nil {
		return err
	}
	return report(out, ours.measured.cost(ours.name, o.people), theirs.measured.cost(theirs.name, o.people))
}

func attachApiary(server *local.Server) (*side, error) {
	postgres, err := local.PostgresPID(server.DataDir())
	link := &link{addr: server.Addr}
	return &side{
		name: "Apiary", server: &apiary{Server: server, link: link}, link: link,
		processes: []usage.Source{usage.ProcessTree(server.PID)}, // Postgres is its child
		postgres:  usage.ProcessTree(postgres),
		analyze:   analyzer(server.Database),
	}, err
}

func attachPeer(ctx context.Context, o options) (*side, error) {
	p := newPeer(o.addr)
	version, err := p.checkFresh(ctx)
	if err != nil {
		return nil, err
	}
	if _, err := parentOf(ctx, o.pid, "mattermost"); err != nil {
		return nil, fmt.Errorf("-pid: %w", err)
	}
	connect := func(ctx context.Context) (*pgx.Conn, error) { return pgx.ConnectConfig(ctx, o.database) }
	pid, err := postmaster(ctx, connect)
	if err != nil {
		return nil, fmt.Errorf("-database: %w", err)
	}
	postgres := usage.ProcessTree(pid)
	return &side{
		name: "Mattermost " + version, server: p, link: p.link,
		processes: []usage.Source{usage.ProcessTree(o.pid), postgres}, postgres: postgres, analyze: analyzer(connect),
	}, nil
}

type connector func(context.Context) (*pgx.Conn, error)

// postmaster returns the ID of the first process of a local Postgres.
func postmaster(ctx context.Context, connect connector) (int, error) {
	db, err := connect(ctx)
	if err != nil {
		return 0, err
	}
	pid, err := parentOf(ctx, int(db.PgConn().PID()), "postgres")
	return pid, errors.Join(err, db.Close(ctx))
}

// parentOf returns the parent of a process. It fails unless the process runs the named program, so that no other
// program's CPU time is reported as a server's.
func parentOf(ctx context.Context, pid int, program string) (int, error) {
	tree, err := usage.Tree(ctx, pid)
	if err != nil || tree[0].Comm != program {
		return 0, errors.Join(err, fmt.Errorf("process %d is not %s; run it on this machine, in no container", pid, program))
	}
	return tree[0].PPID, nil
}

// analyzer returns a function that finishes what a bulk load leaves for Postgres to do in the background.
func analyzer(connect connector) func(context.Context) error {
	return func(ctx context.Context) error {
		db, err := connect(ctx)
		if err != nil {
			return err
		}
		return errors.Join(bulk.Exec(ctx, db, "VACUUM ANALYZE", "CHECKPOINT"), db.Close(ctx))
	}
}
