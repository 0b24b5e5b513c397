package postgres

import (
	"context"
	"errors"
	"log/slog"
	"net/url"
	"strings"
	"sync"

	"github.com/jackc/pgx/v5"
	"github.com/jackc/pgx/v5/pgconn"
	"github.com/jackc/pgx/v5/pgxpool"

	"github.com/apiary-relay/apiary/pkg/platform/config"
)

// Login supplies the user and the password of each new connection. If its URL came from a file, it reads
// them from that file again, and keeps the last good pair if it cannot. It ignores the rest of the new
// URL, because another host would split a pool across databases. It is safe for concurrent use.
type Login struct {
	url config.Secret
	log *slog.Logger

	mu             sync.Mutex
	text           string // the URL that user and password came from
	user, password string
	failing        bool // the last attempt to read the file failed
}

// NewLogin returns the login in url, which must have passed [CheckURL]. log may be nil.
func NewLogin(url config.Secret, log *slog.Logger) *Login {
	if log == nil {
		log = slog.New(slog.DiscardHandler)
	}
	l := &Login{url: url, log: log, text: url.Reveal()}
	if cfg, err := pgconn.ParseConfig(l.text); err == nil {
		l.user = cfg.User
		l.password = cfg.Password
	}
	return l
}

// BeforeConnect sets the current user and password in cfg. It is the hook of that name in pgxpool.Config,
// and never fails.
func (l *Login) BeforeConnect(ctx context.Context, cfg *pgx.ConnConfig) error {
	if user, password, changed := l.current(ctx); changed {
		cfg.User = user
		cfg.Password = password
	}
	return nil
}

// URL returns the original URL, followed by parameters that set the current user and password.
func (l *Login) URL(ctx context.Context) string {
	original := l.url.Reveal()
	user, password, changed := l.current(ctx)
	if !changed {
		return original
	}
	if !strings.HasPrefix(original, "postgres://") && !strings.HasPrefix(original, "postgresql://") {
		escape := strings.NewReplacer(`\`, `\\`, `'`, `\'`).Replace
		return original + " user='" + escape(user) + "' password='" + escape(password) + "'"
	}
	original = strings.TrimRight(original, "?&")
	_, rest, _ := strings.Cut(original, "://")
	if i := strings.IndexAny(rest, "@/"); i >= 0 && rest[i] == '@' {
		rest = rest[i:] // a password may contain a question mark
	}
	separator := "?"
	if strings.Contains(rest, "?") {
		separator = "&"
	}
	query := url.Values{"user": {user}, "password": {password}}.Encode()
	return original + separator + strings.ReplaceAll(query, "+", "%20") // libpq's syntax has no + for a space
}

// current returns the last good pair, and reports whether it came from another URL than the original.
func (l *Login) current(ctx context.Context) (user, password string, changed bool) {
	l.mu.Lock()
	defer l.mu.Unlock()
	err := l.reread(ctx)
	if err != nil && !l.failing {
		l.log.LogAttrs(ctx, slog.LevelWarn, "cannot reread the Postgres URL, keeping the last user and password",
			slog.Any("error", err))
	}
	l.failing = err != nil
	return l.user, l.password, l.text != l.url.Reveal()
}

// reread requires mu. A file that is being written can be empty or end early, and pgx would accept both.
func (l *Login) reread(ctx context.Context) error {
	text, err := l.url.Reread()
	if err != nil || text == l.text {
		return err
	}
	cfg, err := pgconn.ParseConfig(text)
	switch {
	case err != nil: // it may quote the password
		return errors.New("the file must hold a URL such as postgres://user:password@host:5432/database")
	case strings.TrimSpace(text) == "" || cfg.Password == "" && l.password != "":
		return errors.New("the file has no password; add it, or restart to log in without one")
	}
	l.text = text
	l.user = cfg.User
	l.password = cfg.Password
	l.log.LogAttrs(ctx, slog.LevelInfo, "Postgres URL changed, using its user and password", slog.String("user", l.user))
	return nil
}

// Probe opens a connection as a pool with the configuration pc would, and closes it.
func Probe(ctx context.Context, pc *pgxpool.Config) error {
	cfg := pc.ConnConfig.Copy()
	if pc.BeforeConnect != nil {
		if err := pc.BeforeConnect(ctx, cfg); err != nil {
			return err
		}
	}
	conn, err := pgconn.ConnectConfig(ctx, &cfg.Config)
	if err != nil {
		return err
	}
	return conn.Close(ctx)
}
