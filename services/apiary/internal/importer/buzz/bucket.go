package buzz

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"path"
	"slices"
	"strings"

	"github.com/apiary-relay/apiary/pkg/nostr"
	"github.com/apiary-relay/apiary/pkg/nostr/blossom"
	"github.com/apiary-relay/apiary/pkg/nostr/kind"
	importerv1 "github.com/apiary-relay/apiary/proto/gen/apiary/importer/v1"
	"github.com/apiary-relay/apiary/services/apiary/internal/importer"
	"github.com/apiary-relay/apiary/services/apiary/internal/progress"
)

const (
	// maxDocumentBytes limits a file's metadata and a repository's manifest.
	maxDocumentBytes = 16 << 20
	manifestVersion  = 1
)

// errDamaged marks an object that repeating the import would not repair.
var errDamaged = errors.New("damaged object")

// fileDir holds one metadata object for each of the community's files. The files themselves are at the
// top of the bucket, which all communities share.
func (im *copier) fileDir() string { return "_meta/" + im.id }

// read returns a small object.
func (im *copier) read(ctx context.Context, key string) ([]byte, error) {
	object, err := im.bucket.Open(ctx, key)
	if err != nil {
		return nil, err
	}
	defer object.Close()
	return io.ReadAll(io.LimitReader(object, maxDocumentBytes))
}

func (im *copier) readJSON(ctx context.Context, key string, value any) error {
	data, err := im.read(ctx, key)
	if err == nil && json.Unmarshal(data, value) != nil {
		return errDamaged
	}
	return err
}

// skipLost reports an item whose objects are missing or damaged. It returns any other error.
func (im *copier) skipLost(itemType, id string, err error) error {
	if errors.Is(err, fs.ErrNotExist) || errors.Is(err, fs.ErrInvalid) || errors.Is(err, errDamaged) {
		im.to.Report.Skip(itemType, id, "it is missing or damaged in Buzz's bucket")
		return nil
	}
	return err
}

// sqlAttaches is true if event e gives its readers the file in link, once Buzz keeps files private. That
// takes its own URL of the file in certain tags or in a profile's picture, not a link in the text. An edit
// replaces the attachments.
const sqlAttaches = `EXISTS (SELECT FROM (
        SELECT substring(field FROM '^(?:url|image) (.*)')
        FROM jsonb_array_elements(e.tags) AS tag, jsonb_array_elements_text(tag) AS field
        WHERE tag->>0 = 'imeta' AND (field LIKE 'image %' OR tag ? ('x ' || link[1]))
        UNION ALL
        SELECT tag->>-1 FROM jsonb_array_elements(e.tags) AS tag
        WHERE tag->>0 = 'picture' AND e.kind = 39000 OR tag->>0 = 'emoji' AND e.kind IN (10030, 30030)
        UNION ALL
        SELECT picture[1] FROM regexp_matches(e.content, '"(?:picture|banner)": *"([^"]*)"', 'g') AS picture
        WHERE e.kind = 0) AS attached (url), communities c
        WHERE c.id = $1
            AND substring(url FROM '^https?://([^/]+/media/[0-9a-f]{64})[.\w]*$')
                = lower(c.host) || '/media/' || link[1])
    AND NOT EXISTS (SELECT FROM events edit
        WHERE edit.community_id = $1 AND edit.kind = 40003 AND edit.deleted_at IS NULL
            AND (e.kind <> 40003 OR (edit.created_at, edit.id) > (e.created_at, e.id))
            AND edit.tags @> jsonb_build_array(jsonb_build_array('e', CASE WHEN e.kind <> 40003 THEN encode(e.id, 'hex')
                ELSE (SELECT t->>1 FROM jsonb_array_elements(e.tags) AS t WHERE t->>0 = 'e' LIMIT 1) END)))`

// keepsFilesPrivate reports whether Buzz serves a file only to the readers of the events that attach it.
// Earlier versions serve it to every member.
func (im *copier) keepsFilesPrivate() bool { return im.schema.has("media_publications") }

// mention stands for the imported events by one author in one channel, or outside of any, that link to a file.
type mention struct {
	author  nostr.PubKey
	channel string
	// attaches is true if Buzz serves the file to their readers.
	attaches bool
	// tagged is true if the link is in a tag. Here such a link can share a file whoever has uploaded it.
	tagged bool
}

// readMentions returns the mentions of each file. They are empty if only events that are not imported link to it.
func (im *copier) readMentions(ctx context.Context) (map[string][]mention, error) {
	attaches := "true"
	if im.keepsFilesPrivate() {
		attaches = sqlAttaches
	}
	mentions := map[string][]mention{}
	var hash string
	var m mention
	var number int32
	var live bool
	err := im.each(ctx, "links to files", `
SELECT link[1], encode(pubkey, 'hex'), coalesce(channel_id::text, ''), kind, deleted_at IS NULL, `+attaches+`,
    strpos(tags::text, link[1]) > 0
FROM events e, regexp_matches(content || ' ' || tags::text, '/([0-9a-f]{64})', 'g') AS link
WHERE community_id = $1 GROUP BY 1, 2, 3, 4, 5, 6, 7 ORDER BY min(created_at), 2`,
		[]any{&hash, hexKey{&m.author}, &m.channel, &number, &live, &m.attaches, &m.tagged}, func() error {
			list := mentions[hash]
			rules := kind.Of(nostr.Kind(number))
			if live && (m.channel == "" || im.state.imports(m.channel)) && !im.state.erased[m.author] &&
				rules.Known && rules.Sender != kind.Unsupported {
				list = append(list, m)
			}
			mentions[hash] = list
			return nil
		})
	return mentions, err
}

// uploadersOf returns the authors who have attached a file. They count as its uploaders here, so that their
// links share it. It returns false if one of those links would share it in a channel that lacks it in Buzz.
func uploadersOf(mentions []mention) (uploaders []nostr.PubKey, ok bool) {
	attached := map[string]bool{}
	for _, m := range mentions {
		attached[m.channel] = attached[m.channel] || m.attaches
		if m.attaches && len(uploaders) < importer.MaxUploaders && !slices.Contains(uploaders, m.author) {
			uploaders = append(uploaders, m.author)
		}
	}
	return uploaders, !slices.ContainsFunc(mentions, func(m mention) bool {
		return !attached[m.channel] && (m.tagged || slices.Contains(uploaders, m.author))
	})
}

// sharesWithheld reports whether ev links to a withheld file, in a channel where nothing attaches that file.
func (im *copier) sharesWithheld(ev *nostr.Event, channel string) bool {
	if len(im.withheld) == 0 {
		return false
	}
	text := ev.Content + fmt.Sprint(ev.Tags)
	for name, mentions := range im.withheld {
		isAttached := slices.ContainsFunc(mentions, func(m mention) bool { return m.channel == channel && m.attaches })
		if !isAttached && strings.Contains(text, name) {
			return true
		}
	}
	return false
}

func (im *copier) copyFiles(ctx context.Context) error {
	mentions, err := im.readMentions(ctx)
	if err != nil {
		return err
	}
	im.withheld = map[string][]mention{}
	var names []string
	for key, err := range im.bucket.List(ctx, im.fileDir()) {
		if err != nil {
			return fmt.Errorf("list Buzz's files: %w", err)
		}
		names = append(names, strings.TrimSuffix(path.Base(key), ".json"))
	}
	bar := progress.Count(im.env.Progress(), "copying", "files", int64(len(names)))
	defer func() { _ = bar.Close() }()
	for _, name := range names {
		_ = bar.Add(1)
		links, linked := mentions[name]
		uploaders, ok := uploadersOf(links)
		switch {
		case strings.Contains(im.state.icon, name), ok && len(uploaders) > 0:
		case !ok:
			im.to.Report.Skip("files", name, "a link would share it with readers who cannot download it from Buzz")
			if _, isStored := im.records.imported[recordKey{fileRecord, "", name}]; isStored {
				im.withheld[name] = links
			}
			continue
		case linked || im.keepsFilesPrivate():
			im.to.Report.Skip("files", name, "no imported event attaches it")
			continue
		}
		if len(uploaders) == 0 { // it is the icon, or an encrypted event may link to it
			uploaders = im.keys[:1]
		}
		if err := im.skipLost("files", name, im.copyFile(ctx, name, uploaders)); err != nil {
			return err
		}
	}
	return nil
}

func (im *copier) copyFile(ctx context.Context, name string, uploaders []nostr.PubKey) error {
	hash, err := blossom.ParseHash(name)
	if err != nil {
		return errDamaged
	}
	done := seal(&record{Type: fileRecord, Id: name, Text: fmt.Sprint(uploaders)})
	done.Text = ""
	if im.records.isCurrent(done) {
		im.to.Report.Of("files").Unchanged++
		return nil
	}
	var metadata struct {
		Ext        string `json:"ext"`
		UploadedAt int64  `json:"uploaded_at"`
	}
	if err := im.readJSON(ctx, path.Join(im.fileDir(), name+".json"), &metadata); err != nil {
		return err
	}
	object, err := im.bucket.Open(ctx, name+"."+metadata.Ext)
	if err != nil {
		return err
	}
	defer object.Close()
	file := importer.File{Name: name, Hash: hash, Uploaders: uploaders, Time: metadata.UploadedAt}
	if blob, err := im.to.PutFile(ctx, file, object); err != nil || blob == nil {
		return err
	}
	return im.records.remember(ctx, done)
}

func (im *copier) copyRepositories(ctx context.Context) error {
	// A repository that is created again needs its contents again.
	for _, r := range im.state.records {
		if _, known := im.records.imported[keyOf(r)]; r.GetType() == repositoryRecord && !known {
			delete(im.records.imported, recordKey{refsRecord, "", r.GetId()})
		}
	}
	if err := im.records.put(ctx, im.state.records, repositoryRecord); err != nil {
		return err
	}
	list := slices.DeleteFunc(slices.Clone(im.state.records), func(r *record) bool {
		return r.GetType() != repositoryRecord || !im.records.isCurrent(r)
	})
	bar := progress.Count(im.env.Progress(), "copying", "repositories", int64(len(list)))
	defer func() { _ = bar.Close() }()
	for _, r := range list {
		err := im.copyRepository(ctx, r.GetId())
		if err := im.skipLost(typeNames[refsRecord], r.GetId(), err); err != nil {
			return err
		}
		_ = bar.Add(1)
	}
	return nil
}

// manifest describes a repository in Buzz's bucket.
type manifest struct {
	Version int               `json:"version"`
	Head    string            `json:"head"`
	Refs    map[string]string `json:"refs"`
	Packs   []string          `json:"packs"` // object keys
}

// manifestOf returns the digest of a repository's manifest. Once Buzz's database has it, the pointer in the bucket is
// only a cache, and can be one push behind.
func (im *copier) manifestOf(ctx context.Context, name string) (string, error) {
	repo := im.state.repositories[name]
	if repo.manifest != "" {
		return repo.manifest, nil
	}
	pointer, err := im.read(ctx, fmt.Sprintf("repos/%s/%s/%s/pointer", im.id, repo.owner, name))
	return strings.TrimSpace(string(pointer)), err
}

func (im *copier) copyRepository(ctx context.Context, name string) error {
	count := im.to.Report.Of(typeNames[refsRecord])
	digest, err := im.manifestOf(ctx, name)
	if err != nil {
		return err
	}
	done := seal(&record{Type: refsRecord, Id: name, Text: digest})
	if im.records.isCurrent(done) {
		count.Unchanged++
		return nil
	}
	var m manifest
	if err := im.readJSON(ctx, "manifests/"+done.GetText(), &m); err != nil {
		return err
	}
	if m.Version != manifestVersion {
		return errDamaged
	}
	header := &importerv1.RepositoryHeader{
		Community: int64(im.to.Community), Name: name, SourceKey: im.keys[0][:], Head: m.Head, Refs: m.Refs,
	}
	for _, key := range m.Packs {
		size, err := im.size(ctx, key)
		if err != nil {
			return err
		}
		header.PackSizes = append(header.PackSizes, size)
	}
	if !im.DryRun {
		rejection, err := im.sendRepository(ctx, header, m.Packs)
		if err != nil {
			return err
		}
		if rejection != "" {
			im.to.Report.Skip(count.Type, name, rejection)
			return nil
		}
	}
	count.Imported++
	return im.records.remember(ctx, done)
}

func (im *copier) size(ctx context.Context, key string) (int64, error) {
	object, err := im.bucket.Open(ctx, key)
	if err != nil {
		return 0, err
	}
	defer object.Close()
	return object.Seek(0, io.SeekEnd)
}

func (im *copier) sendRepository(
	ctx context.Context, header *importerv1.RepositoryHeader, packs []string,
) (rejection string, err error) {
	resp, err := importer.Upload(ctx, "import repository "+header.GetName(),
		importerv1.NewRepositoryServiceClient(im.to.Media).ImportRepository,
		&importerv1.ImportRepositoryRequest{Header: header},
		func(data []byte) *importerv1.ImportRepositoryRequest {
			return &importerv1.ImportRepositoryRequest{Data: data}
		},
		func(w io.Writer) error {
			for _, key := range packs {
				object, err := im.bucket.Open(ctx, key)
				if err != nil {
					return err
				}
				_, err = io.Copy(w, object)
				if err := errors.Join(err, object.Close()); err != nil {
					return err
				}
			}
			return nil
		})
	return resp.GetRejection(), err
}
