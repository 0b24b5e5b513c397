package clientcmd

import (
	"context"
	"crypto/sha256"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"net/http"
	"os"
	"path/filepath"
	"slices"
	"text/tabwriter"
	"time"

	"github.com/dustin/go-humanize"
	"github.com/gabriel-vasile/mimetype"

	"github.com/apiary-relay/apiary/pkg/nostr"
	"github.com/apiary-relay/apiary/pkg/nostr/blossom"
	"github.com/apiary-relay/apiary/pkg/nostr/client"
	"github.com/apiary-relay/apiary/services/apiary/internal/command"
	"github.com/apiary-relay/apiary/services/apiary/internal/progress"
)

// strippedTypes are the media types from which the relay can remove metadata.
var strippedTypes = []string{"image/jpeg", "image/png", "image/gif", "image/webp", "video/mp4"}

// Upload stores the file at path and shows progress on stderr. Unless original is set, the relay
// strips the metadata of images and videos.
func Upload(
	ctx context.Context, cfg client.Config, path string, original bool, stderr io.Writer,
) (d blossom.Descriptor, err error) {
	f, err := os.Open(filepath.Clean(path))
	if err != nil {
		return d, err
	}
	defer f.Close()
	if info, err := f.Stat(); err != nil || !info.Mode().IsRegular() {
		return d, fmt.Errorf("%s is not a regular file", path)
	}
	hash := sha256.New()
	size, err := io.Copy(hash, f)
	if err != nil {
		return d, err
	}
	detected, err := mimetype.DetectReader(io.NewSectionReader(f, 0, size))
	if err != nil {
		return d, err
	}
	verb := blossom.Upload
	if !original && slices.ContainsFunc(strippedTypes, detected.Is) {
		verb = blossom.Media
	}
	bar := progress.Bytes(stderr, command.Printable(filepath.Base(path)), size)
	defer bar.Close()
	err = withHTTP(cfg, "upload "+path, func(c *client.HTTPClient) error {
		body := io.TeeReader(io.NewSectionReader(f, 0, size), bar)
		d, err = c.Upload(ctx, verb, body, size, blossom.Hash(hash.Sum(nil)))
		return err
	})
	return d, err
}

// Attach adds a blob to an unsigned event. NIP-92 requires the URL to appear in the content.
func Attach(event *nostr.Event, d blossom.Descriptor, filename string) {
	event.Tags = append(event.Tags, append(d.Imeta(), "filename "+filename))
	if event.Content != "" {
		event.Content += " "
	}
	event.Content += d.URL
}

// Download copies a blob to w and verifies its hash. name is the hash with an optional extension. A
// thumbnail cannot be verified.
func Download(ctx context.Context, cfg client.Config, name string, w, stderr io.Writer) error {
	want, ext, err := blossom.ParseName(name)
	if err != nil {
		return err
	}
	return withHTTP(cfg, "download", func(c *client.HTTPClient) error {
		body, size, err := c.Download(ctx, name)
		if err != nil {
			return explainNotFound(err, cfg, "no such file")
		}
		defer body.Close()
		bar := progress.Bytes(stderr, "downloading", size)
		defer bar.Close()
		hash := sha256.New()
		if _, err := io.Copy(io.MultiWriter(w, hash, bar), body); err != nil {
			return err
		}
		if ext != blossom.ThumbnailExt && blossom.Hash(hash.Sum(nil)) != want {
			return errors.New("the received data does not match the hash")
		}
		return nil
	})
}

// ListBlobs prints the key's uploads, newest first.
func ListBlobs(ctx context.Context, cfg client.Config, stdout io.Writer) error {
	table := tabwriter.NewWriter(stdout, 0, 0, 2, ' ', 0)
	fmt.Fprintln(table, "UPLOADED\tSIZE\tURL")
	return withHTTP(cfg, "list files", func(c *client.HTTPClient) error {
		for cursor := ""; ; {
			page, err := c.ListBlobs(ctx, cfg.Key.PubKey(), cursor)
			if err != nil {
				return err
			}
			if len(page) == 0 {
				return table.Flush()
			}
			for _, d := range page {
				fmt.Fprintf(table, "%s\t%s\t%s\n",
					time.Unix(d.Uploaded, 0).Format(time.DateTime), humanize.IBytes(uint64(d.Size)), command.Printable(d.URL))
				cursor = d.SHA256.String()
			}
		}
	})
}

// DeleteBlob deletes the key's upload of a blob.
func DeleteBlob(ctx context.Context, cfg client.Config, hash blossom.Hash) error {
	return withHTTP(cfg, "delete file", func(c *client.HTTPClient) error {
		return explainNotFound(c.DeleteBlob(ctx, hash), cfg, "you have no such upload")
	})
}

// BlockBlob removes a blob and prevents it from being uploaded again.
func BlockBlob(ctx context.Context, cfg client.Config, hash blossom.Hash) error {
	return withHTTP(cfg, "block file", func(c *client.HTTPClient) error {
		return c.Call(ctx, http.MethodPut, "/api/media/blocked/"+hash.String(), []byte{}, &struct{}{})
	})
}

// UnblockBlob allows a blocked blob to be uploaded again.
func UnblockBlob(ctx context.Context, cfg client.Config, hash blossom.Hash) error {
	return withHTTP(cfg, "unblock file", func(c *client.HTTPClient) error {
		err := c.Call(ctx, http.MethodDelete, "/api/media/blocked/"+hash.String(), []byte{}, &struct{}{})
		return explainNotFound(err, cfg, "the file is not blocked")
	})
}

// MediaUsage prints the storage used by the community and its largest users.
func MediaUsage(ctx context.Context, cfg client.Config, stdout io.Writer) error {
	return withHTTP(cfg, "get media usage", func(c *client.HTTPClient) error {
		var usage blossom.Usage
		if err := c.Call(ctx, http.MethodGet, "/api/media/usage", nil, &usage); err != nil {
			return err
		}
		table := tabwriter.NewWriter(stdout, 0, 0, 2, ' ', 0)
		row := func(owner string, u blossom.Usage) {
			quota := "none"
			if u.Quota > 0 {
				quota = humanize.IBytes(uint64(u.Quota))
			}
			fmt.Fprintf(table, "%d\t%s\t%s\t%s\n", u.Blobs, humanize.IBytes(uint64(u.Bytes)), quota, owner)
		}
		fmt.Fprintln(table, "FILES\tUSED\tQUOTA\tOWNER")
		row("community", usage)
		for _, key := range usage.Keys {
			row(key.PubKey.String(), key)
		}
		return table.Flush()
	})
}

// MediaSettings applies the non-empty fields of settings and prints the result.
func MediaSettings(ctx context.Context, cfg client.Config, settings blossom.Settings, stdout io.Writer) error {
	op, method, body := "get media settings", http.MethodGet, []byte(nil)
	if settings != (blossom.Settings{}) {
		op, method = "change media settings", http.MethodPut
		body, _ = json.Marshal(settings) // strings always marshal
	}
	return withHTTP(cfg, op, func(c *client.HTTPClient) error {
		if err := c.Call(ctx, method, "/api/media/settings", body, &settings); err != nil {
			return err
		}
		_, err := fmt.Fprintf(stdout, "downloads    %s\nattachments  %s\n",
			command.Printable(settings.Downloads), command.Printable(settings.Attachments))
		return err
	})
}

func withHTTP(cfg client.Config, op string, fn func(*client.HTTPClient) error) error {
	c := client.NewHTTP(cfg)
	defer c.Close()
	if err := fn(c); err != nil {
		return &opError{op, cfg, err}
	}
	return nil
}

// explainNotFound replaces a 404 error, which opError would report as an unknown community.
func explainNotFound(err error, cfg client.Config, message string) error {
	if isNotFound(err) {
		return errors.New(message + " at " + location(cfg))
	}
	return err
}
