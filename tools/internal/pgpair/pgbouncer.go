package pgpair

import (
	"errors"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"syscall"

	"github.com/apiary-relay/apiary/pkg/platform/postgres"
	"github.com/apiary-relay/apiary/tools/internal/supervise"
)

// pgbouncerConfig listens only on a socket in a private directory, so it needs no passwords.
const pgbouncerConfig = `[databases]
apiary = host='%[1]s'

[pgbouncer]
unix_socket_dir = %[2]s
listen_port = 5432
auth_type = trust
auth_file = %[2]s/users.txt
pool_mode = transaction
max_client_conn = 1000
server_login_retry = 1
`

// ErrNoPgBouncer means that PgBouncer is not installed.
var ErrNoPgBouncer = errors.New("pgbouncer not found; install it (apt-get install pgbouncer)")

// FindPgBouncer returns the path of the program, or ErrNoPgBouncer.
func FindPgBouncer() (string, error) {
	for _, name := range []string{"pgbouncer", "/usr/sbin/pgbouncer"} {
		if path, err := exec.LookPath(name); err == nil {
			return path, nil
		}
	}
	return "", ErrNoPgBouncer
}

func (p *Pair) poolerDir() string { return filepath.Join(p.cfg.DataDir, "pgbouncer") }

// PooledURL returns a URL that reaches the primary through PgBouncer. It avoids named prepared
// statements, which require PgBouncer 1.21.
func (p *Pair) PooledURL(user string) string {
	return socketURL(user, p.poolerDir()) + "&pool_mode=transaction&default_query_exec_mode=cache_describe"
}

// PgBouncer configures a transaction pooler that follows the primary. The caller runs the returned
// process, which logs to the file log.
func (p *Pair) PgBouncer(log string) (supervise.Spec, error) {
	path, err := FindPgBouncer()
	if err != nil {
		return supervise.Spec{}, err
	}
	var users strings.Builder
	for _, user := range append(postgres.Roles(), Owner) {
		fmt.Fprintf(&users, "%q \"\"\n", user)
	}
	dir := p.poolerDir()
	ini := filepath.Join(dir, "pgbouncer.ini")
	auth := filepath.Join(dir, "users.txt")
	spec := supervise.Spec{Name: "pgbouncer", Path: path, Args: []string{ini}, Log: log}
	var server syscall.Stat_t
	err = errors.Join(os.MkdirAll(dir, 0o700), os.WriteFile(auth, []byte(users.String()), 0o600),
		os.WriteFile(ini, fmt.Appendf(nil, pgbouncerConfig, p.primaryLink(), dir), 0o600),
		syscall.Stat(p.primaryLink(), &server))
	if err != nil || os.Geteuid() != 0 {
		return spec, err
	}
	// PgBouncer refuses to run as root, and only the server's user can open the server's socket.
	spec.User = &syscall.Credential{Uid: server.Uid, Gid: server.Gid}
	for _, name := range []string{dir, ini, auth} {
		err = errors.Join(err, os.Chown(name, int(server.Uid), int(server.Gid)))
	}
	return spec, err
}
