package slack

import (
	"cmp"
	"context"
	"encoding/hex"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"net/url"
	"os"
	"path"
	"path/filepath"
	"strings"
	"sync"
	"unicode"

	"golang.org/x/sync/errgroup"

	"github.com/apiary-relay/apiary/pkg/nostr"
	"github.com/apiary-relay/apiary/pkg/text/markdown"
)

const (
	// maxFiles limits the attachments of a message. Slack allows 10.
	maxFiles = 50
	// copyWorkers is the number of concurrent downloads.
	copyWorkers = 4
	// maxOutage is the number of consecutive temporary failures that stops an import.
	maxOutage = 20

	reasonExternal = "stored outside Slack, and imported as a link"
	reasonGone     = "deleted in Slack, or hidden by its plan"
)

// file is an attachment.
type file struct {
	id, name, mimeType string
	// url is secret, because it can contain an access token.
	url    string
	author string
	// missing, unless empty, is the reason why there is nothing to copy.
	missing string
}

// files returns the message's attachments.
func (m *message) files() (files []file) {
	list := m.List("files")
	if m.Has("file") && m.Text("subtype") == "file_share" { // before 2018
		list = append(list, m.Get("file"))
	}
	for _, v := range list[:min(len(list), maxFiles)] {
		f := file{
			id: v.Text("id"), name: fileName(cmp.Or(v.Text("name"), v.Text("title"))), mimeType: v.Text("mimetype"),
			url: cmp.Or(v.Text("url_private_download"), v.Text("url_private")), author: m.author.ID,
		}
		switch {
		case !validID.MatchString(f.id) || f.url == "":
			f.id = cleanName(f.id)
			f.missing = reasonGone
		case v.Is("is_external") || v.Text("mode") == "external":
			f.missing = reasonExternal
		}
		files = append(files, f)
	}
	return files
}

// fileName returns a name that the relay accepts in an imeta tag.
func fileName(name string) string {
	return cmp.Or(strings.Map(func(r rune) rune {
		if r == '/' || r == '\\' || unicode.IsControl(r) {
			return '_'
		}
		return r
	}, cleanName(name)), "file")
}

// isSlackURL reports whether text is an HTTPS URL on one of Slack's hosts.
func isSlackURL(text string) bool {
	u, err := url.Parse(text)
	if err != nil || u.Scheme != "https" {
		return false
	}
	return strings.HasSuffix(u.Host, ".slack.com") || strings.HasSuffix(u.Host, ".slack-gov.com")
}

// recordPath names the file that holds the imeta tag of a stored file. A file is stored once for each
// author who shares it, because an author can attach only what they can read.
func (im *Import) recordPath(f file) string {
	return filepath.Join(im.Dir, hex.EncodeToString(im.Seed.derive("file", f.id+"/"+f.author)[:16]))
}

// attach returns the line that stands for f in a message, and its imeta tag (NIP-92) if it is stored.
func (t *timeline) attach(f file) (line string, imeta nostr.Tag, err error) {
	line = markdown.Render(markdown.Paragraph{{Text: f.name + " (file not imported)", Style: markdown.Emphasis}})
	if f.missing != "" {
		t.Skip("files", f.id, f.missing)
		if f.missing == reasonExternal && !isSlackURL(f.url) {
			line = markdown.Link(f.name, markdown.Truncate(sanitize(f.url), 700))
		}
		return line, nil, nil
	}
	data, err := os.ReadFile(t.recordPath(f))
	if errors.Is(err, fs.ErrNotExist) {
		return line, nil, nil // CopyFiles has reported it
	}
	if err := cmp.Or(err, json.Unmarshal(data, &imeta)); err != nil || len(imeta) < 2 {
		return "", nil, fmt.Errorf("read %s: %w", t.recordPath(f), cmp.Or(err, io.ErrUnexpectedEOF))
	}
	return strings.TrimPrefix(imeta[1], "url "), append(imeta, "filename "+f.name), nil
}

// Upload is a file to store in the community.
type Upload struct {
	// ID is Slack's ID of the file.
	ID       string
	Uploader nostr.PubKey
	// Time is when the file was shared, in Unix seconds.
	Time    int64
	Content io.ReadSeeker
}

// Copier provides the ends of a file copy.
type Copier struct {
	// Downloader fetches the files that the archive lacks. If it is nil, they are skipped.
	Downloader *Downloader
	// Put stores a file and returns its imeta tag, with the url field first. It returns nil for a file
	// that the community refuses. Calls are not concurrent with each other or with Import.Skip.
	Put func(context.Context, Upload) (nostr.Tag, error)
	// Progress is called for each file.
	Progress func()
}

// copying is one call of CopyFiles.
type copying struct {
	*Import
	Copier

	mu     sync.Mutex // serializes Put and Skip
	outage int        // guarded by mu
}

// CopyFiles stores the attachments that neither Dir nor the messages of an earlier run have. A file
// that cannot be copied is reported and left out. CopyFiles fails if Slack stays unreachable.
func (im *Import) CopyFiles(ctx context.Context, copier Copier) error {
	c := &copying{Import: im, Copier: copier}
	embedded := im.Export.archive.embeddedFiles()
	group, ctx := errgroup.WithContext(ctx)
	group.SetLimit(copyWorkers)
	err := im.eachUncopied(ctx, copier.Progress, func(f file, ts timestamp) {
		upload := Upload{ID: f.id, Uploader: im.Key(f.author), Time: ts.unix()}
		group.Go(func() error { return c.copyFile(ctx, f, embedded[f.id], upload) })
	})
	return cmp.Or(group.Wait(), err)
}

// eachUncopied calls visit for each file that Write needs and Dir lacks.
func (im *Import) eachUncopied(ctx context.Context, progress func(), visit func(file, timestamp)) error {
	for _, c := range im.Export.conversations {
		for _, day := range c.days {
			if !im.Export.withFiles[day] {
				continue
			}
			if err := im.Export.eachMessage(ctx, day, func(m *message) error {
				files := m.copyableFiles()
				if len(files) == 0 {
					return nil
				}
				known, err := im.ledger.find(c, m.ts)
				complete := int(known.Files) >= len(files) && !m.Has("edited") // an edit repeats the tags
				if err == nil && known.ID.IsZero() {
					complete, err = im.wasRemoved(c, day, m.ts)
				}
				for _, f := range files {
					progress()
					if _, statErr := os.Stat(im.recordPath(f)); statErr != nil && !complete && err == nil {
						visit(f, m.ts)
					}
				}
				return err
			}); err != nil {
				return err
			}
		}
	}
	return nil
}

func (m *message) copyableFiles() (files []file) {
	for _, f := range m.files() {
		if f.missing == "" && m.skipped == "" {
			files = append(files, f)
		}
	}
	return files
}

// embeddedFiles returns the attachments in the archive by ID. Slack's exports have none, but
// slackdump adds them as __uploads/ID/NAME or CHANNEL/attachments/ID-NAME.
func (a *archive) embeddedFiles() map[string]*entry {
	byID := map[string]*entry{}
	for name, f := range a.files {
		folder, base := path.Split(name)
		if id, ok := strings.CutPrefix(folder, "__uploads/"); ok {
			byID[strings.TrimSuffix(id, "/")] = f
		} else if path.Base(folder) == "attachments" {
			id, _, _ := strings.Cut(base, "-")
			byID[id] = f
		}
	}
	return byID
}

func (c *copying) copyFile(ctx context.Context, f file, embedded *entry, upload Upload) error {
	content, err := os.CreateTemp(c.Dir, "download-")
	if err != nil {
		return err
	}
	defer content.Close()
	_ = os.Remove(content.Name()) // the descriptor keeps it until then, even if the process is killed
	switch {
	case embedded != nil:
		err = extract(embedded, content)
	case c.Downloader == nil:
		err = errNotDownloaded
	default:
		err = c.Downloader.download(ctx, f, content)
	}
	c.mu.Lock()
	defer c.mu.Unlock()
	if failure, ok := errors.AsType[*copyError](err); ok {
		return c.skip(f, failure)
	}
	_, seekErr := content.Seek(0, io.SeekStart)
	if err := cmp.Or(err, seekErr); err != nil {
		return fmt.Errorf("copy file %s: %w", f.id, err)
	}
	c.outage = 0
	upload.Content = content
	imeta, err := c.Put(ctx, upload)
	if err != nil || imeta == nil {
		return err
	}
	data, err := json.Marshal(imeta)
	record := c.recordPath(f)
	if err := cmp.Or(err, os.WriteFile(record+".new", data, 0o600)); err != nil {
		return err
	}
	return os.Rename(record+".new", record)
}

// skip requires c.mu.
func (c *copying) skip(f file, failure *copyError) error {
	c.Skip("files", f.id, failure.reason)
	if failure.temporary {
		c.outage++
	}
	if c.outage >= maxOutage {
		return fmt.Errorf("%w: %w", ErrOutage, failure)
	}
	return nil
}

func extract(f *entry, to io.Writer) error {
	r, err := f.Open()
	if err != nil {
		return errDamaged
	}
	defer r.Close()
	_, err = io.Copy(to, r)
	if _, local := errors.AsType[*fs.PathError](err); err != nil && !local {
		return errDamaged
	}
	return err
}
