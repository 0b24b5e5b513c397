package ingest_test

import (
	"bufio"
	"io"
	"log/slog"
	"strings"
	"testing"

	"github.com/jackc/pgx/v5"
	"github.com/stretchr/testify/require"
)

func TestCommit_IsSynchronousDespiteDatabaseDefault(t *testing.T) {
	t.Parallel()
	h := newHarness(t)
	_, err := h.admin.Exec(t.Context(),
		`ALTER DATABASE `+pgx.Identifier{h.admin.Config().ConnConfig.Database}.Sanitize()+` SET synchronous_commit = off`)
	require.NoError(t, err)
	_, err = h.admin.Exec(t.Context(), `
CREATE TABLE commits (setting text); GRANT ALL ON commits TO apiary_ingest;
GRANT USAGE ON SCHEMA public TO apiary_ingest;
CREATE FUNCTION record_setting() RETURNS trigger LANGUAGE plpgsql AS
$$ BEGIN INSERT INTO public.commits VALUES (current_setting('synchronous_commit')); RETURN NULL; END $$;
CREATE TRIGGER record_setting AFTER INSERT ON ingest.events FOR EACH ROW EXECUTE FUNCTION record_setting();
CREATE TRIGGER record_setting AFTER INSERT ON ingest.community_hosts FOR EACH ROW EXECUTE FUNCTION record_setting()`)
	require.NoError(t, err)
	r := h.start("one")
	h.openStream(r).mustAccept(notes(t, h.createCommunity(r, "one.example", open), "alice", "note ", 3)...)
	require.Equal(t, 4, h.count(`SELECT count(*) FROM commits WHERE setting = 'on'`))
	require.Equal(t, 4, h.count(`SELECT count(*) FROM commits`))
}

// The warning is expected only if the test server has unsafe settings.
func TestMaintenance_WarnsAboutUnsafePostgresSettings(t *testing.T) {
	t.Parallel()
	h := newHarness(t)
	unsafe := h.count(`SELECT count(*) FROM pg_settings WHERE name IN ('fsync', 'full_page_writes') AND setting = 'off'`)
	lines, log := io.Pipe()
	r := h.start("one", func(o *options) { o.log = slog.New(slog.NewTextHandler(log, nil)) })
	if unsafe > 0 {
		scanner := bufio.NewScanner(lines)
		for scanner.Scan() && !strings.Contains(scanner.Text(), "may lose acknowledged events") {
		}
		require.Regexp(t, `level=WARN .*settings_off="?\[f.*\]`, scanner.Text())
	}
	require.NoError(t, lines.Close()) // unblock further log writes
	require.NoError(t, r.stop(false))
}
