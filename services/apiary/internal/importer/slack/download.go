package slack

import (
	"cmp"
	"context"
	"errors"
	"io"
	"io/fs"
	"net/http"
	"os"
	"strconv"
	"strings"
	"time"

	"github.com/cenkalti/backoff/v7"

	"github.com/apiary-relay/apiary/pkg/platform/safehttp"
)

const (
	// maxFileBytes is Slack's limit for an upload.
	maxFileBytes    = 1 << 30
	downloadTimeout = 15 * time.Minute
	downloadTries   = 3
	// maxRetryAfter bounds the wait that Slack can request, in seconds.
	maxRetryAfter = 120
)

// ErrOutage means that too many downloads in a row have failed.
var ErrOutage = errors.New("downloads keep failing")

// copyError is the reason why one file cannot be copied. It never wraps a cause, because the errors of
// net/http quote the URL, and so its token.
type copyError struct {
	reason    string
	temporary bool
}

func (e *copyError) Error() string { return e.reason }

var (
	errNotDownloaded = &copyError{reason: "downloads are turned off"}
	errDamaged       = &copyError{reason: "its copy in the archive is damaged"}
	errForeignURL    = &copyError{reason: "its URL is not one of Slack's"}
	errDenied        = &copyError{reason: "Slack refused the download; the export's token may be revoked"}
	errNotFound      = &copyError{reason: reasonGone}
	errTooLarge      = &copyError{reason: "larger than 1 GiB"}
	errUnreachable   = &copyError{reason: "Slack could not be reached", temporary: true}
	errBusy          = &copyError{reason: "Slack responded with a temporary error", temporary: true}
)

// Downloader fetches files from Slack. It is safe for concurrent use.
type Downloader struct{ client *http.Client }

// NewDownloader returns a downloader that connects only to public addresses.
func NewDownloader() (*Downloader, error) {
	client, err := safehttp.New(safehttp.Config{
		Timeout: downloadTimeout, MaxResponseBytes: maxFileBytes, MaxRedirects: 3,
		VendorDomains: []string{"slack.com", "slack-gov.com"},
	})
	return &Downloader{client}, err
}

// download writes f to an empty file. Unless the failure is local, the error is a *copyError.
func (d *Downloader) download(ctx context.Context, f file, to *os.File) error {
	if !isSlackURL(f.url) {
		return errForeignURL
	}
	var last error
	_, _ = backoff.Retry(ctx, func() (struct{}, error) {
		var wait int
		wait, last = d.try(ctx, f, to)
		if failure, ok := errors.AsType[*copyError](last); !ok || !failure.temporary {
			return struct{}{}, nil
		}
		if wait > 0 {
			return struct{}{}, backoff.RetryAfter(time.Duration(min(wait, maxRetryAfter))*time.Second, last)
		}
		return struct{}{}, last
	}, backoff.WithMaxTries(downloadTries), backoff.WithMaxElapsedTime(0))
	return cmp.Or(ctx.Err(), last)
}

// try makes one attempt. wait is the response's Retry-After in seconds, if any.
func (d *Downloader) try(ctx context.Context, f file, to *os.File) (wait int, err error) {
	_, err = to.Seek(0, io.SeekStart)
	if err := cmp.Or(err, to.Truncate(0)); err != nil {
		return 0, err
	}
	req, err := http.NewRequestWithContext(ctx, http.MethodGet, f.url, nil)
	if err != nil {
		return 0, errForeignURL
	}
	// Without this, a redirect would pass the URL and its token on as the Referer.
	req.Header.Set("Referer", "https://slack.com/")
	resp, err := d.client.Do(req)
	if err != nil {
		return 0, errUnreachable
	}
	defer resp.Body.Close()
	// Slack redirects a request with a bad token to its sign-in page, whose status is 200.
	isPage := strings.HasPrefix(resp.Header.Get("Content-Type"), "text/html")
	isSignIn := isPage && (resp.Request.Response != nil || f.mimeType != "text/html")
	switch {
	case resp.StatusCode == http.StatusTooManyRequests, resp.StatusCode >= http.StatusInternalServerError:
		wait, _ = strconv.Atoi(resp.Header.Get("Retry-After"))
		return wait, errBusy
	case resp.StatusCode == http.StatusNotFound, resp.StatusCode == http.StatusGone:
		return 0, errNotFound
	case resp.StatusCode != http.StatusOK, isSignIn:
		return 0, errDenied
	}
	_, err = io.Copy(to, resp.Body)
	if _, ok := errors.AsType[*http.MaxBytesError](err); ok {
		return 0, errTooLarge
	}
	if _, local := errors.AsType[*fs.PathError](err); err != nil && !local {
		return 0, errUnreachable
	}
	return 0, err
}
