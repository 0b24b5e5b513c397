package media_test

import (
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/apiary-relay/apiary/pkg/platform/config"
	"github.com/apiary-relay/apiary/services/media"
)

func TestConfig_Validate(t *testing.T) {
	for want, change := range map[string]func(*media.Config){
		"at most 5GiB":       func(c *media.Config) { c.MaxBlobSize = 6 << 30 },
		"spool-size":         func(c *media.Config) { c.SpoolSize = c.MaxBlobSize },
		"requires s3.bucket": func(c *media.Config) { c.RedirectTTL = time.Minute },
		`not ".exe"`:         func(c *media.Config) { c.DenyTypes = []string{".exe"} },
		"max-uploads":        func(c *media.Config) { c.MaxUploads = 1 },
		"at most 4GiB":       func(c *media.Config) { c.Git.MaxRepoSize = 4<<30 + 1 },
		"git.max-memory":     func(c *media.Config) { c.Git.MaxMemory = 1 << 20 },
		"between 1s and 168h": func(c *media.Config) {
			c.S3.Bucket = "files"
			c.RedirectTTL = 169 * time.Hour
		},
		"at most 1h":     func(c *media.Config) { c.Git.Timeout = time.Hour + 1 },
		"git.cache-size": func(c *media.Config) { c.Git.CacheSize = c.Git.MaxRepoSize },
	} {
		cfg := config.MustDefault(media.Config{})
		require.NoError(t, cfg.Validate())
		change(&cfg)
		require.ErrorContains(t, cfg.Validate(), want)
	}
}
