package media

import (
	"cmp"
	"errors"
	"fmt"
	"regexp"
	"slices"
	"time"

	"github.com/apiary-relay/apiary/pkg/platform/config"
	"github.com/apiary-relay/apiary/pkg/platform/objstore"
	"github.com/apiary-relay/apiary/services/media/internal/git"
	"github.com/apiary-relay/apiary/services/media/internal/server"
)

// Config holds the media.* settings.
type Config struct {
	server.Config `embed:""`

	KeyQuota       int64           `help:"Maximum total size of the files that one person and their agents have uploaded to a community. What they have pushed to its Git repositories has a separate allowance of the same size. 0 disables the limit." default:"5GiB" type:"size" min:"0" advanced:""`
	CommunityQuota int64           `help:"Default quota for the total size of a community's files. 0 disables the limit." default:"100GiB" type:"size" min:"0"`
	SpoolSize      int64           `help:"Maximum disk space for uploads in progress, in the data directory of each replica." default:"10GiB" type:"size" advanced:""`
	S3             objstore.Config `embed:"" prefix:"s3."`
	Git            git.Config      `embed:"" prefix:"git."`
}

// maxRedirectTTL is the longest validity of a signed URL that S3 accepts.
const maxRedirectTTL = 7 * 24 * time.Hour

var typePattern = regexp.MustCompile(`^[a-z*]+/[\w.+*-]+$`)

// Validate reports invalid settings.
func (c *Config) Validate() error {
	switch {
	case c.MaxBlobSize > objstore.MaxSize:
		return errors.New("max-blob-size must be at most 5GiB")
	case c.SpoolSize < 2*c.MaxBlobSize: // stripping metadata makes a copy
		return errors.New("spool-size must be at least twice max-blob-size")
	case c.RedirectTTL > 0 && c.S3.Bucket == "":
		return errors.New("redirect-ttl requires s3.bucket")
	case c.RedirectTTL > 0 && (c.RedirectTTL < time.Second || c.RedirectTTL > maxRedirectTTL):
		return errors.New("redirect-ttl must be between 1s and 168h")
	}
	for _, pattern := range slices.Concat(c.AllowTypes, c.DenyTypes) {
		if !typePattern.MatchString(pattern) {
			return fmt.Errorf("allow-types and deny-types take patterns such as image/png or image/*, not %q", pattern)
		}
	}
	return cmp.Or(config.CheckRanges(c), c.Git.Validate())
}
