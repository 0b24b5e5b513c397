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

// readMentions returns the authors of the imported events that link to each file. Buzz does not record
// uploaders, and any author can share any file there. A file that only other events link to has no
// authors.
func (im *copier) readMentions(ctx context.Context) (map[string][]nostr.PubKey, error) {
	authors := map[string][]nostr.PubKey{}
	var hash, channel string
	var author nostr.PubKey
	var live bool
	err := im.each(ctx, "links to files", `
SELECT link[1], encode(pubkey, 'hex'), coalesce(channel_id::text, ''), deleted_at IS NULL
FROM events, regexp_matches(content || ' ' || tags::text, '/([0-9a-f]{64})', 'g') AS link
WHERE community_id = $1 GROUP BY 1, 2, 3, 4 ORDER BY min(created_at), 2`,
		[]any{&hash, hexKey{&author}, &channel, &live}, func() error {
			list := authors[hash]
			if live && (channel == "" || im.state.imports(channel)) &&
				len(list) < importer.MaxUploaders && !slices.Contains(list, author) {
				list = append(list, author)
			}
			authors[hash] = list
			return nil
		})
	return authors, err
}

func (im *copier) copyFiles(ctx context.Context) error {
	authors, err := im.readMentions(ctx)
	if err != nil {
		return err
	}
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
		uploaders, linked := authors[name]
		if linked && len(uploaders) == 0 && !strings.Contains(im.state.icon, name) {
			im.to.Report.Skip("files", name, "only deleted or skipped events link to it")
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
		err := im.copyRepository(ctx, r.GetId(), nostr.PubKey(r.GetUser()))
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

func (im *copier) copyRepository(ctx context.Context, name string, owner nostr.PubKey) error {
	count := im.to.Report.Of(typeNames[refsRecord])
	pointer, err := im.read(ctx, fmt.Sprintf("repos/%s/%s/%s/pointer", im.id, owner, name))
	if err != nil {
		return err
	}
	done := seal(&record{Type: refsRecord, Id: name, Text: strings.TrimSpace(string(pointer))})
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
