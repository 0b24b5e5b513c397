// Package migrations embeds the SQL migrations that postgres.Migrate runs. Never edit a released
// migration; add a new one. Migrations have no Down sections, because the way back is a backup.
// schema.golden.sql shows the resulting schema.
package migrations

import (
	"crypto/sha256"
	"embed"
	"encoding/hex"
	"fmt"
	"io/fs"
	"strconv"
	"strings"
)

//go:embed 0*.sql
var files embed.FS

// FS returns the migration files.
func FS() fs.FS {
	return files
}

// names lists all migrations in order.
func names() ([]string, error) {
	list, err := fs.Glob(files, "0*") // sorts
	if err != nil {
		return nil, fmt.Errorf("list migrations: %w", err)
	}
	return list, nil
}

// Hash returns a 16-digit hex digest of all migrations.
func Hash() (string, error) {
	all, err := names()
	if err != nil {
		return "", err
	}
	sum := sha256.New()
	for _, name := range all {
		content, err := fs.ReadFile(files, name)
		if err != nil {
			return "", fmt.Errorf("read migration %s: %w", name, err)
		}
		fmt.Fprintf(sum, "%s %d\n", name, len(content))
		sum.Write(content)
	}
	return hex.EncodeToString(sum.Sum(nil))[:16], nil
}

// Latest returns the version of the newest migration.
func Latest() (int64, error) {
	all, err := names()
	if err != nil {
		return 0, err
	}
	last := all[len(all)-1]
	digits, _, _ := strings.Cut(last, "_")
	version, err := strconv.ParseInt(digits, 10, 64)
	if err != nil {
		return 0, fmt.Errorf("read version of migration %s: %w", last, err)
	}
	return version, nil
}
