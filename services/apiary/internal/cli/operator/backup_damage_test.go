package operator

import (
	"io"
	"net/http"
	"net/http/httptest"
	"net/http/httputil"
	"net/url"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"filippo.io/age"
	"github.com/jackc/pgx/v5/pgxpool"
	"github.com/stretchr/testify/require"

	"github.com/apiary-relay/apiary/pkg/platform/config"
	"github.com/apiary-relay/apiary/pkg/platform/objstore"
	"github.com/apiary-relay/apiary/pkg/testkit/jobtest"
	"github.com/apiary-relay/apiary/pkg/testkit/pgtest"
	"github.com/apiary-relay/apiary/pkg/testkit/prereq"
	"github.com/apiary-relay/apiary/pkg/testkit/s3test"
)

// backupSite is a stopped relay with two communities, and the commands that back it up and restore it.
type backupSite struct {
	*relay
	db      *pgxpool.Pool
	backup  Backup
	restore Restore
}

func newBackupSite(t *testing.T) *backupSite {
	t.Helper()
	prereq.Slow(t)
	identity, err := age.GenerateX25519Identity()
	require.NoError(t, err)
	s := &backupSite{relay: newRelay(t), db: pgtest.New(t)}
	s.backup = Backup{File: t.TempDir(), Recipient: []string{identity.Recipient().String()}, NoKeys: true}
	s.backup.Data = s.host.DataDir
	s.backup.URL = config.NewSecret(pgtest.URL(t))
	s.restore = Restore{Identity: filepath.Join(t.TempDir(), "key"), StorageFlags: s.backup.StorageFlags}
	require.NoError(t, os.WriteFile(s.restore.Identity, []byte(identity.String()), 0o600))
	s.exec(`INSERT INTO ingest.communities (name, created_at) VALUES ('one', 'epoch'), ('two', 'epoch');
INSERT INTO ingest.community_hosts VALUES ('one.example', 1, true), ('two.example', 2, true);
SELECT media.lock_community(1)`)
	return s
}

func (s *backupSite) number(sql string) (n int) {
	require.NoError(s, s.db.QueryRow(s.Context(), "SELECT "+sql).Scan(&n))
	return n
}

func (s *backupSite) mustBackUp() string {
	out, err := run(s.Context(), &s.backup)
	require.NoError(s, err, out)
	return out
}

// restoreCopy restores one.example beside the original.
func (s *backupSite) restoreCopy() error {
	c := s.restore
	c.Check = false
	c.Beside = true
	c.Community = "one.example"
	c.As = "copy.example"
	_, err := run(s.Context(), &c)
	return err
}

func TestBackup_ReportsDamageInADirectory(t *testing.T) {
	t.Parallel()
	newBackupSite(t).checkDamage()
}

func TestBackup_ReportsDamageInABucket(t *testing.T) {
	t.Parallel()
	cfg := s3test.New(t)
	s := newBackupSite(t)
	s.backup.File = "daily/"
	s.backup.S3 = cfg
	s.backup.Archives = ArchiveFlags{
		Bucket: cfg.Bucket, Endpoint: cfg.Endpoint, AccessKey: cfg.AccessKey, SecretKey: cfg.SecretKey,
	}
	s.restore.S3 = cfg
	s.restore.Archives = s.backup.Archives
	s.checkDamage()
}

func TestBackup_SucceedsIfTheBucketForbidsDeletion(t *testing.T) {
	t.Parallel()
	cfg := s3test.New(t)
	target, err := url.Parse(cfg.Endpoint)
	require.NoError(t, err)
	forward := httputil.NewSingleHostReverseProxy(target)
	locked := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		if r.Method == http.MethodDelete {
			w.WriteHeader(http.StatusForbidden)
			return
		}
		forward.ServeHTTP(w, r)
	}))
	defer locked.Close()
	s := newBackupSite(t)
	s.backup.File = "daily/"
	s.backup.Keep = 1
	s.backup.Archives = ArchiveFlags{
		Bucket: cfg.Bucket, Endpoint: locked.URL, AccessKey: cfg.AccessKey, SecretKey: cfg.SecretKey,
	}
	archives, err := s.backup.Archives.store()
	require.NoError(t, err)
	old := s.backup.namePrefix() + time.Time{}.Format(nameLayout)
	require.NoError(t, archives.write(t.Context(), s.backup.File+old, func(w io.Writer) error {
		_, err := io.WriteString(w, "old")
		return err
	}))
	require.Contains(t, s.mustBackUp(), "older archives remain: delete 1, starting with "+old)
}

func (s *backupSite) checkDamage() {
	ctx := s.Context()
	objects, err := objstore.New(s.backup.S3, filepath.Join(s.backup.Data, "media"))
	require.NoError(s, err)
	put := func(name, content string) {
		require.NoError(s, objects.Put(ctx, "blobs/1/"+name, strings.NewReader(content), int64(len(content))))
	}
	s.exec(`INSERT INTO media.blobs SELECT 1, sha256(name::bytea), 'blobs/1/' || name, 4, 4, '', ''
FROM unnest('{lost,flip,void,good}'::text[]) AS name`)
	put("flip", "flop")
	put("void", "")
	put("good", "good")
	archives, err := s.backup.Archives.store()
	require.NoError(s, err)
	old := func(layout string) string { return s.backup.namePrefix() + time.Time{}.Format(layout) }
	for _, layout := range []string{nameLayout, damagedLayout} {
		require.NoError(s, archives.write(ctx, filepath.Join(s.backup.File, old(layout)), func(w io.Writer) error {
			_, err := io.WriteString(w, "old")
			return err
		}))
	}
	s.backup.Keep = 1
	const recorded = `damaged_objects FROM ingest.backup_state WHERE NOT unfinished`

	require.Contains(s, s.mustBackUp(), "warning: the archive has everything but")
	require.Equal(s, 3, s.number(recorded))
	names, err := archives.list(ctx, s.backup.File)
	require.NoError(s, err)
	require.Len(s, names, 2)
	require.Equal(s, old(nameLayout), names[0])
	damaged := names[1]
	require.Contains(s, damaged, ".damaged.")

	s.restore.File = filepath.Join(s.backup.File, damaged)
	s.restore.Check = true
	out, err := run(ctx, &s.restore)
	require.ErrorContains(s, err, "--allow-damaged")
	require.NotContains(s, out, "verified")
	require.Contains(s, out, "missing in one.example: lost")
	require.Contains(s, out, "corrupt in one.example: flip")
	s.restore.Community = "two.example"
	out, err = run(ctx, &s.restore)
	require.NoError(s, err)
	require.Contains(s, out, "verified")

	for _, name := range []string{"lost", "flip", "void"} {
		put(name, name)
	}
	require.NotContains(s, s.mustBackUp(), "warning")
	require.Zero(s, s.number(recorded))
	names, err = archives.list(ctx, s.backup.File)
	require.NoError(s, err)
	require.Len(s, names, 2)
	require.Equal(s, damaged, names[0])

	require.ErrorContains(s, s.restoreCopy(), "--allow-damaged")
	s.restore.AllowDamaged = true
	require.NoError(s, s.restoreCopy())
	s.backup.Community = "copy.example"
	require.NotContains(s, s.mustBackUp(), "good")
	s.backup.Community = "two.example"
	s.mustBackUp()
	require.Equal(s, 3, s.number(recorded), "a backup of one community reports damage, but clears none")
}

func TestBackup_FailsOnOtherErrorsOfTheStore(t *testing.T) {
	t.Parallel()
	s := newBackupSite(t)
	s.exec(`INSERT INTO media.blobs VALUES (1, sha256(''), 'blobs/1/file', 1, 1, '', '')`)
	s.backup.File = filepath.Join(s.backup.File, "archive")
	media := filepath.Join(s.backup.Data, "media")
	require.NoError(t, objstore.Dir(media).Put(t.Context(), "blobs/1", strings.NewReader(""), 0))
	_, err := run(t.Context(), &s.backup)
	require.ErrorContains(t, err, "not a directory")
	require.NoFileExists(t, s.backup.File)

	require.NoError(t, os.RemoveAll(media))
	require.Contains(t, s.mustBackUp(), "missing in one.example: file")
	require.FileExists(t, s.backup.File)
}

func TestRestore_KeepsTheTrashForAnotherPeriod(t *testing.T) {
	t.Parallel()
	s := newBackupSite(t)
	s.exec(`INSERT INTO ingest.channels (community_id, h, created_by, deleted_by, visibility, archived_at, deleted_at)
VALUES (1, 'attic', sha256(''), sha256(''), 'private', now(), now() - interval '31 days')`)
	s.backup.File = filepath.Join(s.backup.File, "archive")
	s.restore.File = s.backup.File
	s.mustBackUp()
	require.NoError(t, s.restoreCopy())
	pass := func(days string) {
		s.exec(`UPDATE ingest.communities SET hold_changed_at = hold_changed_at - interval '` + days + ` days'`)
	}
	awaitErasure := func(condition string) {
		require.Eventually(t, func() bool {
			return jobtest.Settle(t) == nil && s.number(`count(*) FROM ingest.channels WHERE `+condition) == 0
		}, time.Minute, 10*time.Millisecond)
	}
	pass("29")
	s.startWith(jobtest.Control(t.Context(), t))
	awaitErasure("community_id = 1")
	require.NoError(t, jobtest.Settle(t))
	require.Equal(t, 1, s.number(`count(*) FROM ingest.channels WHERE deleted_at < now() - interval '30 days'`))
	pass("2")
	awaitErasure("true")
}

func TestBackup_TellsDoctorWhyItHasNoCredentials(t *testing.T) {
	t.Setenv("AWS_ACCESS_KEY_ID", "")
	t.Setenv("AWS_SECRET_ACCESS_KEY", "")
	t.Setenv("AWS_ROLE_ARN", "backup-role")
	t.Setenv("AWS_WEB_IDENTITY_TOKEN_FILE", "/missing/token")
	const cause = "get credentials from the IAM role backup-role: open /missing/token"
	s := newBackupSite(t)
	const reported = `count(*) FROM ingest.backup_state WHERE unfinished AND failure LIKE '%` + cause + `%'`
	failing := s.backup
	failing.File = "daily/"
	failing.Archives = ArchiveFlags{Bucket: "backups", Endpoint: "http://s3.invalid"}
	_, err := run(t.Context(), &failing)
	require.ErrorContains(t, err, cause)
	require.Equal(t, 1, s.number(reported))

	s.mustBackUp()
	require.Zero(t, s.number(`length(failure) FROM ingest.backup_state`))
}
