package server

import (
	"context"
	"fmt"
	"math"
	"net/http"
	"net/url"
	"strconv"

	"github.com/apiary-relay/apiary/pkg/nostr"
	"github.com/apiary-relay/apiary/pkg/nostr/blossom"
	"github.com/apiary-relay/apiary/pkg/platform/fault"
	"github.com/apiary-relay/apiary/pkg/platform/httpapi"
	"github.com/apiary-relay/apiary/services/media/internal/catalog"
)

// maxPageSize is the default and maximum number of blobs in a list response.
const maxPageSize = 1000

// list returns a key's uploads (BUD-12). A hash grants access to a file that no message attaches,
// so not even moderators may list them for another key.
func (s *server) list(w http.ResponseWriter, r *http.Request) error {
	pubkey, err := nostr.ParsePubKey(r.PathValue("pubkey"))
	if err != nil {
		return fault.New(fault.Invalid, "the public key must be 64 lowercase hex digits")
	}
	c, err := s.authenticate(r, blossom.List)
	if err != nil {
		return err
	}
	if pubkey != c.PubKey {
		return fault.New(fault.Restricted, "you can list only your own uploads")
	}
	page, err := parsePage(r.URL.Query())
	if err != nil {
		return err
	}
	blobs, err := s.Catalog.List(r.Context(), c.User, page)
	if err != nil {
		return err
	}
	descriptors := make([]blossom.Descriptor, len(blobs))
	for i, b := range blobs {
		descriptors[i] = describe(r.Context(), b)
	}
	httpapi.WriteJSON(w, http.StatusOK, descriptors)
	return nil
}

func parsePage(query url.Values) (page catalog.Page, err error) {
	page = catalog.Page{Until: math.MaxUint32, Limit: maxPageSize}
	for name, field := range map[string]*int64{"since": &page.Since, "until": &page.Until, "limit": &page.Limit} {
		if query.Has(name) {
			n, err := strconv.ParseUint(query.Get(name), 10, 64)
			if err != nil {
				return page, fault.New(fault.Invalid, name+" must be a non-negative integer")
			}
			*field = int64(min(n, math.MaxUint32))
		}
	}
	page.Limit = min(page.Limit, maxPageSize)
	if cursor := query.Get("cursor"); cursor != "" {
		if page.Cursor, err = blossom.ParseHash(cursor); err != nil {
			return page, fault.New(fault.Invalid, "cursor: "+err.Error())
		}
	}
	return page, nil
}

// delete removes the client's upload of a blob (BUD-12).
func (s *server) delete(w http.ResponseWriter, r *http.Request) error {
	hash, _, err := blossom.ParseName(r.PathValue("blob"))
	if err != nil {
		return catalog.ErrNotFound
	}
	c, err := s.authenticateBlob(r, blossom.Delete, hash)
	if err != nil {
		return err
	}
	if err := s.Catalog.Delete(r.Context(), c.User, hash); err != nil {
		return err
	}
	w.WriteHeader(http.StatusNoContent)
	return nil
}

// describe returns b's descriptor. Its URLs are under /media/ because Buzz clients send their
// tokens only there.
func describe(ctx context.Context, b catalog.Blob) blossom.Descriptor {
	caller := httpapi.CallerFrom(ctx)
	base := fmt.Sprintf("%s/media/%s.", caller.BaseURL(), b.Hash)
	d := blossom.Descriptor{
		URL: base + b.Ext, SHA256: b.Hash, Size: b.Size, Type: b.Type, Uploaded: b.UploadedAt.Unix(),
		Blurhash: b.Blurhash, Duration: b.Duration,
	}
	d.NIP94 = nostr.Tags{{"url", d.URL}, {"m", d.Type}, {"x", b.Hash.String()}, {"size", strconv.FormatInt(b.Size, 10)}}
	if b.Width > 0 {
		d.Dim = fmt.Sprintf("%dx%d", b.Width, b.Height)
		d.NIP94 = append(d.NIP94, nostr.Tag{"dim", d.Dim})
	}
	if b.Blurhash != "" {
		d.Thumb = base + blossom.ThumbnailExt
		d.NIP94 = append(d.NIP94, nostr.Tag{"blurhash", d.Blurhash}, nostr.Tag{"thumb", d.Thumb})
	}
	if b.Duration > 0 {
		d.NIP94 = append(d.NIP94, nostr.Tag{"duration", strconv.FormatFloat(b.Duration, 'f', -1, 64)})
	}
	return d
}
