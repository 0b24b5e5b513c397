package bots

import (
	"cmp"
	"context"
	"crypto/rand"
	"crypto/sha256"
	"encoding/hex"
	"errors"
	"fmt"
	"strings"
	"time"
	"unicode"

	"github.com/jackc/pgx/v5"

	"github.com/apiary-relay/apiary/pkg/api"
	"github.com/apiary-relay/apiary/pkg/model/tenant"
	"github.com/apiary-relay/apiary/pkg/nostr"
	"github.com/apiary-relay/apiary/pkg/nostr/blossom"
	"github.com/apiary-relay/apiary/pkg/platform/clock"
	"github.com/apiary-relay/apiary/pkg/platform/fault"
	"github.com/apiary-relay/apiary/pkg/platform/httpapi"
	"github.com/apiary-relay/apiary/pkg/platform/postgres/stmt"
	"github.com/apiary-relay/apiary/pkg/text/markdown"
	"github.com/apiary-relay/apiary/services/ingest/internal/write/txn"
)

// Slack's libraries upload in three steps, and some send no token with the file. So the first step returns a URL with
// a secret of its own, at which the gateway stores one file for the token. The file's ID is the hash of that secret.

const (
	// uploadWindow is how long an upload URL and its file's ID are valid.
	uploadWindow = time.Hour
	maxFilename  = 255 // bytes
	// maxShares limits the files of one call, and also its channels.
	maxShares = 20
)

type insertUploadArgs struct {
	Community                tenant.ID
	ID, Credential, Filename string
	Window                   time.Duration
}

var sqlInsertUpload = stmt.Exec[insertUploadArgs](`
INSERT INTO ingest.bot_uploads (community_id, id, credential, filename, expires_at)
VALUES (@community, @id, @credential, @filename, now() + @window::interval)`)

var sqlUploader = stmt.Query2[tenant.ID, string, api.SlackUploader](`
SELECT t.issuer AS bot, t.id AS credential
FROM ingest.bot_uploads u CROSS JOIN ingest.credentials_by_id($1, u.credential) AS t
WHERE u.community_id = $1 AND u.id = $2 AND u.file IS NULL AND u.expires_at > now()
    AND EXISTS (SELECT FROM ingest.usable_credentials WHERE community_id = $1 AND id = t.id OFFSET 0)`)

var sqlFinishUpload = stmt.Exec3[tenant.ID, string, *blossom.Descriptor](`
UPDATE ingest.bot_uploads SET file = $3 WHERE community_id = $1 AND id = $2 AND file IS NULL`)

type upload struct {
	Filename string
	File     blossom.Descriptor
}

var sqlUpload = stmt.Query3[tenant.ID, string, string, upload](`
SELECT filename, file FROM ingest.bot_uploads
WHERE community_id = $1 AND id = $2 AND credential = $3 AND file IS NOT NULL AND expires_at > now()`)

var sqlPruneUploads = stmt.Exec2[clock.Time, int](`
DELETE FROM ingest.bot_uploads WHERE ctid = ANY (ARRAY(
    SELECT ctid FROM ingest.bot_uploads WHERE public.by_deadline(expires_at) AND expires_at < $1
    ORDER BY expires_at LIMIT $2 FOR UPDATE SKIP LOCKED))`,
	stmt.Uses("bot_uploads_expiry"), stmt.CrossesCommunities("bot_uploads"))

var errNoUpload = fault.New(fault.NotFound, "the upload URL is wrong, has expired or was already used")

func uploadID(secret string) string {
	hash := sha256.Sum256([]byte(secret))
	return hex.EncodeToString(hash[:])
}

// PruneUploads deletes up to limit upload URLs that expired before the given time, and returns their number.
func (s *Server) PruneUploads(ctx context.Context, before clock.Time, limit int) (int, error) {
	return s.DB.Prune(ctx, "prune upload URLs", sqlPruneUploads(before, limit))
}

func (c *slackCall) getUploadURL(ctx context.Context) (fields, error) {
	filename := c.args.Text("filename")
	if filename == "" || len(filename) > maxFilename || strings.ContainsFunc(filename, unicode.IsControl) {
		return nil, refuse("invalid_arguments",
			fmt.Sprintf("filename must have 1 to %d bytes and no control characters", maxFilename))
	}
	secret := rand.Text()
	args := insertUploadArgs{
		Community: c.caller.Community, ID: uploadID(secret), Credential: c.caller.Credential, Filename: filename,
		Window: uploadWindow,
	}
	err := c.read(ctx, func(r txn.Reader) error {
		_, err := sqlInsertUpload(args).Exec(ctx, r.Conn)
		return err
	})
	return fields{"upload_url": c.caller.BaseURL() + api.SlackUploadPath + secret, "file_id": args.ID}, err
}

func (s *Server) openUpload(
	ctx context.Context, c httpapi.Caller, in api.SlackUpload,
) (uploader api.SlackUploader, err error) {
	err = s.DB.Precheck(ctx, c.Community, c.PubKey, func(r txn.Reader) (err error) {
		uploader, err = sqlUploader(r.Community, uploadID(in.Secret)).One(ctx, r.Conn)
		return err
	})
	if errors.Is(err, pgx.ErrNoRows) {
		return uploader, errNoUpload
	}
	return uploader, err
}

func (s *Server) finishUpload(ctx context.Context, c httpapi.Caller, in api.SlackUpload) (api.Empty, error) {
	return api.Empty{}, s.DB.Precheck(ctx, c.Community, c.PubKey, func(r txn.Reader) error {
		tag, err := sqlFinishUpload(r.Community, uploadID(in.Secret), in.File).Exec(ctx, r.Conn)
		if err == nil && tag.RowsAffected() == 0 {
			return errNoUpload
		}
		return err
	})
}

// findUpload returns pgx.ErrNoRows unless the token has recently uploaded a file with that ID.
func (c *slackCall) findUpload(ctx context.Context, r txn.Reader, id string) (upload, error) {
	if len(id) != hex.EncodedLen(sha256.Size) || strings.ContainsRune(id, 0) {
		return upload{}, pgx.ErrNoRows
	}
	return sqlUpload(r.Community, id, c.caller.Credential).One(ctx, r.Conn)
}

// uploads returns the files in the argument files, and their descriptions for the response.
func (c *slackCall) uploads(ctx context.Context) (list []upload, described []fields, err error) {
	files := c.args.List("files")
	if len(files) == 0 || len(files) > maxShares {
		return nil, nil, refuse("invalid_arguments", fmt.Sprintf("files must list 1 to %d files", maxShares))
	}
	err = c.read(ctx, func(r txn.Reader) error {
		list, described = nil, nil
		for _, file := range files {
			id := file.Text("id")
			u, err := c.findUpload(ctx, r, id)
			if err != nil {
				return err
			}
			list = append(list, u)
			described = append(described, fields{
				"id": id, "name": u.Filename, "title": cmp.Or(file.Text("title"), u.Filename), "mimetype": u.File.Type,
				"size": u.File.Size, "url_private": u.File.URL, "permalink": u.File.URL,
			})
		}
		return nil
	})
	if errors.Is(err, pgx.ErrNoRows) {
		return nil, nil, refuse("file_not_found", "this token has not uploaded such a file in the last hour")
	}
	return list, described, err
}

// completeUpload finds every channel before it posts in any. Without a channel, the token can link to the files later.
func (c *slackCall) completeUpload(ctx context.Context) (fields, error) {
	uploads, described, err := c.uploads(ctx)
	if err != nil {
		return nil, err
	}
	wanted := strings.FieldsFunc(cmp.Or(c.args.Text("channel_id"), c.args.Text("channels")),
		func(r rune) bool { return r == ',' })
	if len(wanted) > maxShares {
		return nil, refuse("invalid_arguments", fmt.Sprintf("channels can have at most %d channels", maxShares))
	}
	channels := make([]destination, len(wanted))
	for i, name := range wanted {
		if channels[i], err = c.recipient(ctx, strings.TrimSpace(name)); err != nil {
			return nil, err
		}
	}
	c.args.Set("text", c.args.Get("initial_comment"))
	text, err := c.convert(ctx)
	if err != nil {
		return nil, err
	}
	var tags nostr.Tags
	c.key = c.args.Text("thread_ts") // with the files' IDs, it identifies a retry in each channel
	for i, u := range uploads {
		tags = append(tags, append(u.File.Imeta(), "filename "+u.Filename))
		text.files = markdown.Join("\n\n", text.files, u.File.URL)
		c.key += fmt.Sprint(" ", described[i]["id"])
	}
	for _, ch := range channels {
		ev, err := c.compose(ctx, ch)
		if err != nil {
			return nil, err
		}
		ev.Tags = append(ev.Tags, tags...)
		if err := c.publishText(ctx, ev, text); err != nil {
			return nil, err
		}
	}
	return fields{"files": described}, nil
}
