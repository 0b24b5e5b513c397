// Package inspect detects the type of untrusted files, validates images and MP4 videos, creates
// thumbnails and strips metadata.
package inspect

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"strings"

	"github.com/gabriel-vasile/mimetype"
	"golang.org/x/sync/semaphore"
)

// ErrInvalid is wrapped by errors for media that is malformed or exceeds a limit. Their messages
// are safe to show to clients.
var ErrInvalid = errors.New("invalid media")

const (
	typeUnknown = "application/octet-stream"
	typeMP4     = "video/mp4"
)

// Info describes a file. Fields that do not apply to its type are zero.
type Info struct {
	Type          string  // media type without parameters
	Ext           string  // file extension without the dot
	Width, Height int     // pixels, after applying the orientation
	Duration      float64 // seconds
	Blurhash      string  // set if and only if the file has a thumbnail
}

// Detect returns the Type and Ext of a file, based on its first bytes.
func Detect(file *io.SectionReader) (Info, error) {
	if file.Size() == 0 {
		return Info{Type: typeUnknown, Ext: "bin"}, nil
	}
	detected, err := mimetype.DetectReader(rewind(file))
	if err != nil {
		return Info{}, fmt.Errorf("detect media type: %w", err)
	}
	if parent := detected.Parent(); parent != nil && parent.Is("image/png") {
		detected = parent // clients expect an animated PNG to be image/png
	}
	mediaType, _, _ := strings.Cut(detected.String(), ";")
	return Info{Type: mediaType, Ext: cmp.Or(strings.TrimPrefix(detected.Extension(), "."), "bin")}, nil
}

// Supports reports whether Inspect and Strip understand mediaType: JPEG, PNG, GIF, WebP or MP4.
func Supports(mediaType string) bool { return mediaType == typeMP4 || parsers[mediaType] != nil }

// Inspector validates media files. It is safe for concurrent use.
type Inspector struct {
	maxPixels int64
	decoding  *semaphore.Weighted // pixels being decoded
}

// New returns an Inspector that accepts images of up to maxPixels. To bound memory use, the same
// limit applies to the sum of all images that are being decoded.
func New(maxPixels int64) *Inspector {
	return &Inspector{maxPixels: maxPixels, decoding: semaphore.NewWeighted(maxPixels)}
}

// Inspect validates file and completes info, which must come from Detect. It returns a JPEG
// thumbnail if it can decode the file. It does nothing for unsupported types.
func (in *Inspector) Inspect(ctx context.Context, file *io.SectionReader, info *Info) (thumbnail []byte, err error) {
	switch {
	case info.Type == typeMP4:
		_, err := parseMP4(file, info)
		return nil, invalid(err)
	case Supports(info.Type):
		return in.inspectImage(ctx, file, info)
	}
	return nil, nil
}

// Strip returns the contents of a supported file without its metadata, such as EXIF, XMP, comments
// and trailing data. It keeps the orientation and color profile, and does not re-encode anything.
func Strip(file *io.SectionReader, mediaType string) (io.Reader, error) {
	if mediaType == typeMP4 {
		parts, err := parseMP4(file, &Info{})
		return io.MultiReader(parts...), invalid(err)
	}
	c, err := parseContainer(file, mediaType)
	return io.MultiReader(c.parts...), invalid(err)
}

func invalid(err error) error {
	switch {
	case err == nil:
		return nil
	case errors.Is(err, io.EOF), errors.Is(err, io.ErrUnexpectedEOF):
		return fmt.Errorf("%w: the file is truncated", ErrInvalid)
	}
	return fmt.Errorf("%w: %w", ErrInvalid, err)
}

// rewind returns an independent reader positioned at the start of file.
func rewind(file *io.SectionReader) *io.SectionReader {
	return io.NewSectionReader(file, 0, file.Size())
}
