package importer

import (
	"cmp"
	"context"
	"crypto/rand"
	"encoding/hex"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"net/url"
	"os"
	"path/filepath"
	"slices"
	"strings"

	"github.com/apiary-relay/apiary/pkg/nostr"
	"github.com/apiary-relay/apiary/pkg/platform/datadir"
	ingestv1 "github.com/apiary-relay/apiary/proto/gen/apiary/ingest/v1"
	"github.com/apiary-relay/apiary/services/apiary/internal/command"
	"github.com/apiary-relay/apiary/services/apiary/internal/importer/slack"
	"github.com/apiary-relay/apiary/services/apiary/internal/progress"
)

// authorsPerCall is the limit of the ImportAuthors RPC.
const authorsPerCall = 100

// Values of Slack.Export.
const (
	sameExport  = "same"
	laterExport = "later"
)

// Slack is the "apiary import slack" command.
type Slack struct {
	DestinationFlags `embed:""`

	File        string `arg:"" help:"ZIP file that Slack exported, or the folder that it was unpacked to."`
	URL         string `help:"Public address of the community, for the links to files. Default: https://HOST." env:"-" placeholder:"URL"`
	NoDownloads bool   `help:"Do not download attachments from Slack. A later run can add them." env:"-"`
	Backfill    bool   `help:"Also add the missing messages that an earlier import covers. This can bring back messages that were removed here." env:"-"`
	Export      string `help:"Whether this is the export that was imported before, or a later one: same or later. Needed only if the earlier import has left no record." env:"-" placeholder:"WHICH"`
}

// Run implements command.Command.
func (c *Slack) Run(ctx context.Context, env command.Env) error {
	c.URL = strings.TrimSuffix(cmp.Or(c.URL, "https://"+c.Host), "/")
	if u, err := url.Parse(c.URL); err != nil || u.Host == "" || u.Scheme != "http" && u.Scheme != "https" {
		return command.Usagef("--url %q is not an http:// or https:// URL", c.URL)
	}
	if !slices.Contains([]string{"", sameExport, laterExport}, c.Export) {
		return command.Usagef("--export must be %s or %s", sameExport, laterExport)
	}
	f, err := os.Open(c.File)
	if err != nil {
		return err
	}
	defer f.Close()
	r := &run{flags: c, env: env}
	if err := c.Open(ctx, env, func(d *Destination) error {
		if err := d.RequireClosed(); err != nil {
			return err
		}
		export, err := check(ctx, env, f, d.Report)
		if err != nil {
			return fmt.Errorf("read %s: %w; nothing was imported", c.File, err)
		}
		r.to = d
		r.Import = slack.Import{
			Export: export, Skip: d.Report.Skip,
			Dir: filepath.Join(c.WorkDir, fmt.Sprintf("%s.slack-files-%d", c.Host, d.Community)),
		}
		return r.run(ctx)
	}); err != nil {
		return err
	}
	// The report is printed by now, so that the operator also sees what did arrive.
	if err := r.CheckComplete(); err != nil {
		return fmt.Errorf("%w. %s lists what was skipped; correct the cause and repeat the command", err, r.to.Report.File)
	}
	return nil
}

func check(ctx context.Context, env command.Env, f *os.File, report *Report) (*slack.Export, error) {
	info, err := f.Stat()
	if err != nil {
		return nil, err
	}
	bar := progress.Count(env.Progress(), "checking", "messages", 0)
	defer func() { _ = bar.Close() }()
	source := slack.ZIP(f, info.Size())
	if info.IsDir() {
		source = slack.Folder(f.Name())
	}
	return slack.Open(ctx, source, func() { _ = bar.Add(1) }, report.Skip)
}

// run is one run of the command.
type run struct {
	slack.Import

	flags *Slack
	env   command.Env
	to    *Destination
}

func (r *run) run(ctx context.Context) error {
	ledger, err := r.tempFile()
	if err != nil {
		return err
	}
	defer ledger.Close()
	switch err := r.resume(ctx, ledger); {
	case errors.Is(err, slack.ErrOtherSeed):
		return r.addIDsWithoutSeed(ctx, err)
	case err != nil:
		return err
	}
	covered, err := r.loadCoverage()
	if err != nil {
		return err
	}
	r.Covered = covered
	if r.flags.Backfill {
		r.Covered = slack.Coverage{}
	}
	// Keys that are not registered yet could authenticate, so they come before their memberships.
	if err := r.registerAuthors(ctx); err != nil {
		return err
	}
	r.to.Report.Of("channels") // sets the order of the rows
	r.to.Report.Of("messages")
	if err := r.copyFiles(ctx); err != nil {
		return err
	}
	if err := r.load(ctx); err != nil {
		return err
	}
	if r.flags.DryRun {
		return nil
	}
	r.Cover(&covered)
	if err := r.saveCoverage(covered); err != nil {
		return err
	}
	if _, err := r.recordIDs(ctx, r.IDs(), new(r.SourceKey())[:]); err != nil {
		return err
	}
	r.to.Report.Notef("Keep %s and %s for any later import of this workspace, and delete them after the last.",
		r.seedPath(), r.coveragePath())
	return os.RemoveAll(r.Dir)
}

// tempFile returns a file that has no name, and so does not outlive the process.
func (r *run) tempFile() (*os.File, error) {
	f, err := os.CreateTemp(r.flags.WorkDir, "slack-")
	if err == nil {
		_ = os.Remove(f.Name())
	}
	return f, err
}

func (r *run) seedPath() string { return filepath.Join(r.flags.WorkDir, r.flags.Host+".slack-seed") }

// resume loads or creates the seed, and finds the messages of earlier runs.
func (r *run) resume(ctx context.Context, ledger *os.File) error {
	text, err := os.ReadFile(r.seedPath())
	isNew := errors.Is(err, fs.ErrNotExist)
	switch {
	case isNew:
		_, err = rand.Read(r.Seed[:])
	case err == nil:
		err = nostr.ParseHex(r.Seed[:], strings.TrimSpace(string(text)))
	}
	if err != nil {
		return fmt.Errorf("read %s: %w", r.seedPath(), err)
	}
	if err := r.Recall(ledger, r.scan(ctx)); err != nil || !isNew || r.flags.DryRun {
		return err
	}
	return r.saveSeed()
}

func (r *run) scan(ctx context.Context) slack.Scan {
	return func(visit func([]byte) error) error {
		bar := progress.Count(r.env.Progress(), "comparing", "events", 0)
		defer func() { _ = bar.Close() }()
		return r.to.Scan(ctx, func(raw []byte) error {
			_ = bar.Add(1)
			return visit(raw)
		})
	}
}

// coveragePath has the community's ID, so that a new community with the same host starts afresh.
func (r *run) coveragePath() string {
	return filepath.Join(r.flags.WorkDir, fmt.Sprintf("%s.slack-imported-%d", r.flags.Host, r.to.Community))
}

// loadCoverage returns what earlier runs have recorded, or else what they must have covered.
func (r *run) loadCoverage() (covered slack.Coverage, err error) {
	text, err := os.ReadFile(r.coveragePath())
	if errors.Is(err, fs.ErrNotExist) {
		return r.inferCoverage()
	}
	if err := cmp.Or(err, json.Unmarshal(text, &covered)); err != nil {
		return covered, fmt.Errorf("read %s: %w", r.coveragePath(), err)
	}
	return covered, nil
}

// inferCoverage stands in for a missing record. A message that is newer than the newest one here, or whose channel is
// empty, is either new or was removed, and only the operator knows which.
func (r *run) inferCoverage() (slack.Coverage, error) {
	switch {
	case !r.IsRepeated(), r.flags.Backfill, r.flags.Export == laterExport:
		// Saved before this run adds newer messages, so that an interruption leaves no gap that counts as removed.
		return r.Covered, r.saveCoverage(r.Covered)
	case r.flags.Export == sameExport:
		return slack.Coverage{Until: max(r.Export.Newest, r.Covered.Until) + 1, All: true}, nil
	}
	return slack.Coverage{}, command.Usagef("an earlier import has left no %s; pass --export=%s if it imported this "+
		"export, so that removed messages stay removed, or --export=%s to add newer messages",
		filepath.Base(r.coveragePath()), sameExport, laterExport)
}

func (r *run) saveCoverage(covered slack.Coverage) error {
	if r.flags.DryRun {
		return nil
	}
	return datadir.Stream(r.coveragePath(), func(w io.Writer) error { return command.WriteJSON(w, covered) })
}

// saveSeed fails if a concurrent run has saved its own.
func (r *run) saveSeed() error {
	return datadir.WriteNew(r.seedPath(), []byte(hex.EncodeToString(r.Seed[:])+"\n"))
}

func (r *run) registerAuthors(ctx context.Context) error {
	authors := r.Export.Authors()
	count := r.to.Report.Of("authors")
	var withEmail, guests, claimed int64
	for batch := range slices.Chunk(authors, authorsPerCall) {
		req := &ingestv1.ImportAuthorsRequest{Community: int64(r.to.Community)}
		for _, a := range batch {
			key := r.Key(a.ID)
			req.Authors = append(req.Authors, &ingestv1.ImportedAuthor{Pubkey: key[:], Email: a.Email})
			if a.Email != "" {
				withEmail++
			}
			if a.Guest {
				guests++
			}
		}
		if r.flags.DryRun {
			count.Imported += int64(len(batch))
			continue
		}
		resp, err := Call(ctx, "import authors", ingestv1.NewImportServiceClient(r.to.Ingest).ImportAuthors, req)
		if err != nil {
			return err
		}
		count.Imported += resp.GetAdded()
		count.Unchanged += int64(len(batch)) - resp.GetAdded()
		claimed += resp.GetClaimed()
	}
	r.to.Report.Notef("Authors with an email address to claim their history: %d of %d (%d claimed in this run).",
		withEmail, len(authors), claimed)
	if guests > 0 {
		r.to.Report.Notef("Guests in Slack: %d. Invite them as guests, because members read all public channels.", guests)
	}
	return nil
}

func (r *run) copyFiles(ctx context.Context) (err error) {
	if r.Export.Files == 0 {
		return nil
	}
	if r.flags.DryRun {
		r.to.Report.Notef("Files in the export: %d. A dry run does not download them.", r.Export.Files)
		return nil
	}
	if err := os.MkdirAll(r.Dir, 0o700); err != nil {
		return err
	}
	bar := progress.Count(r.env.Progress(), "copying", "files", r.Export.Files)
	defer func() { _ = bar.Close() }()
	copier := slack.Copier{Put: r.putFile, Progress: func() { _ = bar.Add(1) }}
	if !r.flags.NoDownloads {
		if copier.Downloader, err = slack.NewDownloader(); err != nil {
			return err
		}
	}
	err = r.CopyFiles(ctx, copier)
	if errors.Is(err, slack.ErrOutage) {
		return fmt.Errorf("%w; repeat the command to resume, or pass --no-downloads", err)
	}
	return err
}

// putFile implements slack.Copier.Put.
func (r *run) putFile(ctx context.Context, u slack.Upload) (nostr.Tag, error) {
	file := File{Name: u.ID, Uploaders: []nostr.PubKey{u.Uploader}, Time: u.Time}
	blob, err := r.to.PutFile(ctx, file, u.Content)
	if blob == nil {
		return nil, err
	}
	hash := hex.EncodeToString(blob.GetSha256())
	base := r.flags.URL + "/media/" + hash
	imeta := nostr.Tag{
		"imeta", "url " + base + "." + blob.GetExt(), "m " + blob.GetType(), "x " + hash, fmt.Sprint("size ", blob.GetSize()),
	}
	if blob.GetWidth() > 0 {
		imeta = append(imeta, fmt.Sprintf("dim %dx%d", blob.GetWidth(), blob.GetHeight()))
	}
	if blob.GetBlurhash() != "" {
		imeta = append(imeta, "blurhash "+blob.GetBlurhash(), "thumb "+base+".thumb.jpg")
	}
	return imeta, nil
}

// load converts the export and imports its events.
func (r *run) load(ctx context.Context) error {
	events, err := r.tempFile()
	if err != nil {
		return err
	}
	defer events.Close()
	bar := progress.Count(r.env.Progress(), "converting", "messages", r.Export.Messages)
	counts, err := r.Write(ctx, events, func() { _ = bar.Add(1) })
	_ = bar.Close()
	size, seekErr := events.Seek(0, io.SeekCurrent)
	if err := cmp.Or(err, seekErr); err != nil {
		return fmt.Errorf("convert %s: %w", r.flags.File, err)
	}
	messages := r.to.Report.Of("messages")
	messages.Imported = counts.New
	messages.Unchanged = counts.Known
	if r.Export.Empty > 0 {
		r.to.Report.Notef("Conversations that have no messages in this export: %d.", r.Export.Empty)
	}
	source := Source{
		Keys: []nostr.PubKey{r.SourceKey()}, ChannelRefused: r.ChannelRefused, EventRejected: r.EventRejected,
	}
	err = r.to.Load(ctx, source, io.NewSectionReader(events, 0, size), size)
	if rejected := r.to.Report.Of("events").Skipped; rejected > 0 {
		r.to.Report.Notef("The relay rejected %d events. The row for messages counts them as imported.", rejected)
	}
	return err
}
