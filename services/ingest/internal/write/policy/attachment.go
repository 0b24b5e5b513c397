package policy

import (
	"errors"
	"fmt"
	"math"
	"net/url"
	"path"
	"slices"
	"strconv"
	"strings"
	"unicode"

	"github.com/apiary-relay/apiary/pkg/api/errcode"
	"github.com/apiary-relay/apiary/pkg/model/tenant"
	"github.com/apiary-relay/apiary/pkg/nostr"
	"github.com/apiary-relay/apiary/pkg/nostr/blossom"
	"github.com/apiary-relay/apiary/pkg/nostr/kind"
)

const (
	// maxAttachments limits the imeta tags of a message, because each one costs a lookup.
	maxAttachments   = 100
	maxFilenameBytes = 255
	// durationTolerance allows for rounding by clients, in seconds.
	durationTolerance = 0.1
)

// posterTypes are the types of the images that can stand in for a video.
var posterTypes = []string{"image/jpeg", "image/png", "image/gif", "image/webp"}

// Attachment is a parsed imeta tag (NIP-92) of a channel message.
type Attachment struct {
	// Links holds the url, thumb and image fields by name.
	Links map[string]BlobLink

	tag    nostr.Tag
	fields map[string]string
	err    error // why the tag is malformed; ignored if the community allows any attachment
}

// BlobLink is a parsed blob URL.
type BlobLink struct {
	// Host is normalized. It is empty in a relative URL.
	Host string
	Hash blossom.Hash
	ext  string
}

// BlobKey identifies a blob that an event mentions.
type BlobKey struct {
	Event EventKey
	Hash  blossom.Hash
}

// Blob is the metadata that the media service recorded for a blob, and an event's access to it.
type Blob struct {
	Type         string
	Size         int64
	Duration     float64 // seconds, or 0 if unknown
	HasThumbnail bool
	// Uploaded is true if the event's FileReader has uploaded the blob, and Readable if that key
	// may download it. Readable is set only for attached blobs.
	Uploaded, Readable bool
}

// parseAttachments sets ve.Attachments and ve.Files.
func (ve *ValidatedEvent) parseAttachments() Verdict {
	defer ve.parseFiles()
	if ve.Channel == "" || !kind.IsMessage(ve.Event.Kind) && ve.Event.Kind != nostr.KindMessageEdit {
		return Verdict{}
	}
	for tag := range ve.Event.Tags.All("imeta") {
		if len(ve.Attachments) == maxAttachments {
			return Invalid(fmt.Sprintf("too many imeta tags (max %d)", maxAttachments)).WithCode(errcode.TooManyItems)
		}
		a := Attachment{Links: map[string]BlobLink{}, tag: tag, fields: map[string]string{}}
		a.err = a.parse(tag)
		ve.Attachments = append(ve.Attachments, a)
	}
	return Verdict{}
}

// parse keeps unknown fields, because NIP-92 allows every field of NIP-94.
func (a *Attachment) parse(tag nostr.Tag) error {
	for _, field := range tag[1:] {
		name, value, _ := strings.Cut(field, " ")
		if _, repeated := a.fields[name]; repeated && name != "fallback" {
			return fmt.Errorf("field %.20q is repeated", name)
		}
		a.fields[name] = value
		switch name {
		case "url", "thumb", "image":
			link, ok := parseBlobLink(value)
			if !ok {
				return notLocal(name)
			}
			a.Links[name] = link
		case "filename":
			if value == "" || len(value) > maxFilenameBytes ||
				strings.ContainsAny(value, `/\`) || strings.ContainsFunc(value, unicode.IsControl) {
				return errors.New("filename must be 1 to 255 bytes, without path separators or control characters")
			}
		}
	}
	for _, name := range []string{"url", "m", "x", "size"} {
		if a.fields[name] == "" {
			return errors.New("tag must include url, m, x, and size")
		}
	}
	return nil
}

func parseBlobLink(text string) (link BlobLink, ok bool) {
	u, err := url.Parse(text)
	if err != nil || strings.ContainsAny(text, `?#%@\`) {
		return link, false
	}
	if u.Scheme != "" || u.Host != "" {
		if link.Host, err = tenant.NormalizeHost(u.Host); err != nil || u.Scheme != "http" && u.Scheme != "https" {
			return link, false
		}
	}
	// A proxy may expose /media under a path prefix.
	dir, name := path.Split(u.Path)
	link.Hash, link.ext, err = blossom.ParseName(name)
	return link, err == nil && path.Clean("/"+u.Path) == u.Path && (dir == "/" || strings.HasSuffix(dir, "/media/"))
}

func notLocal(field string) error {
	return fmt.Errorf("%s must refer to a file uploaded to this community", field)
}

// authorizeAttachments requires attachments to match the community's blobs. Clients load them
// automatically, so an external URL would reveal the readers' IP addresses.
//
// An edit may repeat the tags of its message, although the community's hosts, its policy or its
// files may have changed since they were accepted.
func authorizeAttachments(ve *ValidatedEvent, st *State) Verdict {
	if st.AnyAttachments[ve.Community] {
		return Verdict{}
	}
	for _, a := range ve.Attachments {
		isRepeated := func(tag nostr.Tag) bool { return slices.Equal(tag, a.tag) }
		if slices.ContainsFunc(st.EditedAttachments[ve.Key()], isRepeated) {
			continue
		}
		if err := a.check(ve.Key(), st); err != nil {
			return Invalid("imeta " + err.Error())
		}
	}
	return Verdict{}
}

// check treats a blob that the author cannot read as missing. It ignores the declared type and
// extension, because the stored type is only a guess, and downloads do not depend on either.
func (a *Attachment) check(event EventKey, st *State) error {
	if a.err != nil {
		return a.err
	}
	file := a.Links["url"].Hash
	for _, name := range []string{"url", "thumb", "image"} {
		link, present := a.Links[name]
		blob := st.Blobs[BlobKey{event, link.Hash}]
		switch {
		case !present:
		case !blob.Readable, link.Host != "" && !st.resolvesTo(link.Host, event.Community):
			return notLocal(name)
		case name == "thumb":
			if link.Hash != file || !strings.HasPrefix(link.ext, "thumb.") || !blob.HasThumbnail {
				return errors.New("thumb must be the thumbnail of the attached file")
			}
		case name == "image" && !slices.Contains(posterTypes, blob.Type):
			return errors.New("image must be a JPEG, PNG, GIF or WebP file")
		}
	}
	return a.checkMetadata(file, st.Blobs[BlobKey{event, file}])
}

func (a *Attachment) checkMetadata(hash blossom.Hash, blob Blob) error {
	switch {
	case a.fields["x"] != hash.String():
		return errors.New("url hash does not match x")
	case a.fields["size"] != strconv.FormatInt(blob.Size, 10):
		return fmt.Errorf("size does not match the stored size %d", blob.Size)
	}
	text, present := a.fields["duration"]
	seconds, err := strconv.ParseFloat(text, 64)
	switch {
	case !present:
	case err != nil || seconds <= 0 || math.IsNaN(seconds) || math.IsInf(seconds, 0):
		return errors.New("duration must be a positive number of seconds")
	case blob.Duration > 0 && math.Abs(seconds-blob.Duration) > durationTolerance:
		return fmt.Errorf("duration does not match the stored duration %g", blob.Duration)
	}
	return nil
}
