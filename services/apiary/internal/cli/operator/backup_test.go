package operator

import (
	"cmp"
	"io"
	"os"
	"path/filepath"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/apiary-relay/apiary/pkg/platform/objstore"
	"github.com/apiary-relay/apiary/pkg/testkit/s3test"
	"github.com/apiary-relay/apiary/services/apiary/internal/backup"
)

func TestBackup_DeletesOnlyObsoleteFiles(t *testing.T) {
	c := &Backup{File: t.TempDir(), Keep: 1}
	create := func(age time.Duration, suffix string) string {
		at := time.Now().UTC().Add(-age)
		name := filepath.Join(c.File, c.namePrefix()+at.Format(nameLayout)+suffix)
		require.NoError(t, os.WriteFile(name, nil, 0o600))
		require.NoError(t, os.Chtimes(name, at, at))
		return name
	}
	old, newest := create(2*abandonedAge, ""), create(0, "")
	killed, running := create(2*abandonedAge, ".partial-1"), create(0, ".partial-2")

	require.NoError(t, c.removeAbandoned())
	require.NoFileExists(t, killed)
	require.NoError(t, c.prune(t.Context(), files{}, &backup.Manifest{}, newest))
	require.FileExists(t, old, "an empty archive replaces nothing")
	require.NoError(t, c.prune(t.Context(), files{}, &backup.Manifest{Communities: []backup.Community{{}}}, newest))
	require.NoFileExists(t, old)
	require.FileExists(t, newest)
	require.FileExists(t, running)
}

func TestBackup_KeepsTheNewFileAfterAWrongClock(t *testing.T) {
	c := &Backup{File: t.TempDir(), Keep: 1}
	create := func(year int) string {
		name := filepath.Join(c.File, c.namePrefix()+time.Date(year, 1, 1, 0, 0, 0, 0, time.UTC).Format(nameLayout))
		require.NoError(t, os.WriteFile(name, nil, 0o600))
		return name
	}
	old := create(2026)
	ahead := create(2030)
	newest := create(2027)
	require.NoError(t, c.prune(t.Context(), files{}, &backup.Manifest{Communities: []backup.Community{{}}}, newest))
	require.FileExists(t, newest)
	require.FileExists(t, ahead)
	require.NoFileExists(t, old)
}

func TestBucket_KeepsOnlyCompleteAndRecentArchives(t *testing.T) {
	s3, err := objstore.NewS3(s3test.New(t))
	require.NoError(t, err)
	store := bucket{s3}
	c := &Backup{File: "daily/", Keep: 1}
	write := func(day int, result error) (string, error) {
		name := c.namePrefix() + time.Date(2026, 1, day, 0, 0, 0, 0, time.UTC).Format(nameLayout)
		return name, store.write(t.Context(), c.File+name, func(w io.Writer) error {
			_, err := io.WriteString(w, name)
			return cmp.Or(err, result)
		})
	}
	_, err = write(1, nil)
	require.NoError(t, err)
	newest, err := write(2, nil)
	require.NoError(t, err)
	_, err = write(3, io.ErrUnexpectedEOF)
	require.ErrorIs(t, err, io.ErrUnexpectedEOF)

	require.NoError(t, c.prune(t.Context(), store, &backup.Manifest{Communities: []backup.Community{{}}}, newest))
	names, err := store.list(t.Context(), c.File)
	require.NoError(t, err)
	require.Equal(t, []string{newest}, names)
	archive, size, err := store.open(t.Context(), c.File+newest)
	require.NoError(t, err)
	defer archive.Close()
	content, err := io.ReadAll(archive)
	require.NoError(t, err)
	require.Equal(t, newest, string(content))
	require.EqualValues(t, len(newest), size)
}

func TestBackup_RequiresEncryption(t *testing.T) {
	t.Parallel()
	_, err := new(Backup).recipients()
	require.ErrorContains(t, err, "archives are always encrypted")
}
