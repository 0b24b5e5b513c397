package server

import (
	"bytes"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"net/http"
	"strings"
	"time"

	"github.com/apiary-relay/apiary/pkg/nostr/blossom"
	"github.com/apiary-relay/apiary/pkg/platform/fault"
	"github.com/apiary-relay/apiary/pkg/platform/httpapi"
	"github.com/apiary-relay/apiary/pkg/platform/objstore"
	"github.com/apiary-relay/apiary/services/media/internal/catalog"
)

// download serves a blob or its thumbnail (BUD-01). An extension does not select a format, so
// HASH.thumb.webp is the same file as HASH.thumb.jpg, and HASH.medium.webp is the original.
func (s *server) download(w http.ResponseWriter, r *http.Request) error {
	hash, ext, err := blossom.ParseName(r.PathValue("blob"))
	if err != nil {
		return catalog.ErrNotFound
	}
	b, revalidate, err := s.findReadable(r, hash)
	if err != nil {
		return err
	}
	// A shared cache would outlive a deletion, and a client's cache the loss of access to a channel.
	w.Header().Set("Cache-Control", "private, max-age=86400, immutable")
	if revalidate {
		w.Header().Set("Cache-Control", "private, no-cache")
	}
	switch {
	case !strings.HasPrefix(ext, "thumb."):
		return s.serveObject(w, r, b.ObjectKey, b.Type, hash.String())
	case b.Blurhash == "":
		return catalog.ErrNotFound
	}
	key := catalog.ThumbnailKey(b.ObjectKey)
	if b.Type == "image/jpeg" {
		return s.serveObject(w, r, key, b.Type, hash.String()+".thumb")
	}
	return s.serveObject(w, r, key, "", hash.String()+".thumb") // it is a PNG if the image has transparency
}

// findReadable returns a blob that the client may download, and whether that depends on the
// client's access to a channel. If downloads are public, it examines the token only after an
// anonymous lookup has failed, so that a bad token does not break a public file.
func (s *server) findReadable(r *http.Request, hash blossom.Hash) (b catalog.Blob, restricted bool, err error) {
	ctx := r.Context()
	caller := httpapi.CallerFrom(ctx)
	public, err := s.Catalog.IsPublic(ctx, caller.Community)
	if err != nil {
		return b, false, err
	}
	if public {
		b, err = s.Catalog.FindReadable(ctx, catalog.User{Community: caller.Community}, hash)
		anonymous := caller.Grant == nil && r.Header.Get("Authorization") == ""
		if anonymous || !errors.Is(err, catalog.ErrNotFound) {
			return b, false, err
		}
	}
	c, err := s.authenticateBlob(r, blossom.Get, hash)
	if err != nil {
		return b, false, err
	}
	if caller.Grant.LimitsChannels() {
		b, err = s.Catalog.FindIn(ctx, c.User, hash, caller.Credential, caller.Grant.Channels)
		return b, true, err
	}
	b, err = s.Catalog.FindReadable(ctx, c.User, hash)
	return b, b.InChannel, err
}

// serveObject detects an empty mediaType from the object, which must then be one that the relay has encoded.
func (s *server) serveObject(w http.ResponseWriter, r *http.Request, key, mediaType, etag string) error {
	h := w.Header()
	// A signed URL is valid only for GET. The web app's security policy forbids other origins.
	canRedirect := r.Method == http.MethodGet && r.Header.Get("Sec-Fetch-Site") != "same-origin" && mediaType != ""
	if bucket, ok := s.Catalog.Objects.(*objstore.S3); ok && s.cfg.RedirectTTL > 0 && canRedirect {
		url, err := bucket.SignedURL(r.Context(), key, mediaType, disposition(mediaType), s.cfg.RedirectTTL)
		if err != nil {
			return fault.Wrap(fault.Overloaded, "", err)
		}
		h.Set("Cache-Control", "no-store")
		h.Set("Location", url)
		w.WriteHeader(http.StatusTemporaryRedirect)
		return nil
	}
	object, err := s.Catalog.Objects.Open(r.Context(), key)
	if errors.Is(err, fs.ErrNotExist) {
		return fault.Internal(fmt.Errorf("blob is missing from the object store, which all replicas must share: %w", err))
	} else if err != nil {
		return fault.Wrap(fault.Overloaded, "", err)
	}
	defer object.Close()
	var content io.ReadSeeker = object
	if mediaType == "" {
		data, err := io.ReadAll(object)
		if err != nil {
			return fault.Wrap(fault.Overloaded, "", err)
		}
		mediaType = http.DetectContentType(data)
		content = bytes.NewReader(data)
	}
	h.Set("Content-Type", mediaType)
	h.Set("Content-Disposition", disposition(mediaType))
	h.Set("Content-Security-Policy", "default-src 'none'")
	h.Set("X-Content-Type-Options", "nosniff")
	h.Set("ETag", `"`+etag+`"`)
	if strings.Contains(r.Header.Get("Range"), ",") {
		r.Header.Del("Range") // each range would be a separate S3 request
	}
	http.ServeContent(w, r, "", time.Time{}, content)
	return nil
}

// disposition lets browsers display only the types that cannot contain scripts.
func disposition(mediaType string) string {
	if matchType([]string{"image/*", "video/*", "audio/*"}, mediaType) && !strings.HasSuffix(mediaType, "+xml") {
		return "inline"
	}
	return "attachment"
}
