package backupcmd

import (
	"os"
	"path/filepath"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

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
	require.NoError(t, c.prune(&backup.Manifest{}))
	require.FileExists(t, old, "an empty archive replaces nothing")
	require.NoError(t, c.prune(&backup.Manifest{Communities: []backup.Community{{}}}))
	require.NoFileExists(t, old)
	require.FileExists(t, newest)
	require.FileExists(t, running)
}
