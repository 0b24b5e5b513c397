// Package inspect detects the type of untrusted files, measures images and MP4 videos, creates
// thumbnails and strips metadata.
package inspect

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"slices"
	"strings"
	"time"

	"github.com/gabriel-vasile/mimetype"
	"golang.org/x/sync/semaphore"
)

// The messages of errors that wrap these are safe to show to clients.
var (
	// ErrTooLarge means that an image is too large to display.
	ErrTooLarge = errors.New("the image is too large")
	// ErrNotStripped means that a file's type is unsupported or its structure is damaged.
	ErrNotStripped = errors.New("metadata such as the GPS position could not be removed")
)

const (
	typeUnknown = "application/octet-stream"
	typeJPEG    = "image/jpeg"
	typeTIFF    = "image/tiff"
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

// CanInspect reports whether Inspect understands mediaType: JPEG, PNG, GIF, WebP or MP4.
func CanInspect(mediaType string) bool { return mediaType == typeMP4 || parsers[mediaType] != nil }

// Inspector measures media files. It is safe for concurrent use.
type Inspector struct {
	decoders *semaphore.Weighted
	render   func(ctx context.Context, encoded io.Reader, o orientation, cpu time.Duration) (preview, error)
}

// New returns an Inspector that decodes two images at a time. It decodes each in a copy of the running
// program, which may use 5 seconds of CPU time and, on Linux, 256 MiB of memory.
func New() *Inspector {
	return &Inspector{decoders: semaphore.NewWeighted(maxDecoders), render: renderInChild}
}

// Inspect completes info, which must come from Detect, as far as it can read the file. It returns a
// JPEG thumbnail if it can decode the file within the limits. A damaged file is not an error, because
// viewers tolerate more than Go's decoders do. It returns ErrTooLarge for an image that no browser
// displays.
func (in *Inspector) Inspect(ctx context.Context, file *io.SectionReader, info *Info) (thumbnail []byte, err error) {
	switch {
	case info.Type == typeMP4:
		inspectMP4(file, info)
	case CanInspect(info.Type):
		return in.inspectImage(ctx, file, info)
	}
	return nil, nil
}

// boxTypes are the media types that use the ISO base media file format.
var boxTypes = []string{
	typeMP4, "video/quicktime", "video/x-m4v", "video/3gpp", "video/3gpp2", "audio/mp4", "audio/x-m4a",
	"image/heic", "image/heic-sequence", "image/heif", "image/heif-sequence", "image/avif",
}

// matroskaTypes are the media types that use Matroska.
var matroskaTypes = []string{"video/webm", "video/matroska"}

// CanStrip reports whether Strip understands mediaType.
func CanStrip(mediaType string) bool {
	return parsers[mediaType] != nil || mediaType == typeTIFF || slices.Contains(boxTypes, mediaType) ||
		slices.Contains(matroskaTypes, mediaType)
}

// Strip returns only the parts of a file that are needed to display or play it, which include the
// orientation and color profile. It does not re-encode anything. It returns
// ErrNotStripped if it cannot tell those parts from the rest.
func Strip(file *io.SectionReader, mediaType string) (stripped io.Reader, err error) {
	switch {
	case !CanStrip(mediaType):
		err = fmt.Errorf("the type %s is not supported", mediaType)
	case mediaType == typeTIFF:
		stripped, err = stripTIFF(file)
	case slices.Contains(matroskaTypes, mediaType):
		stripped, err = stripMatroska(file)
	case parsers[mediaType] == nil:
		stripped, err = stripBoxes(file)
	default:
		var c *container
		c, err = parseContainer(file, mediaType)
		stripped = io.MultiReader(c.parts...)
	}
	switch {
	case errors.Is(err, io.EOF), errors.Is(err, io.ErrUnexpectedEOF):
		return nil, fmt.Errorf("%w: the file is truncated", ErrNotStripped)
	case err != nil:
		return nil, fmt.Errorf("%w: %w", ErrNotStripped, err)
	}
	return stripped, nil
}

// rewind returns an independent reader positioned at the start of file.
func rewind(file *io.SectionReader) *io.SectionReader {
	return io.NewSectionReader(file, 0, file.Size())
}
