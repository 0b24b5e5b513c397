package inspect

import (
	"bytes"
	"io"
	"slices"
	"strings"
)

// marks holds the text that a file format has at some offsets.
type marks map[int]string

// cameraFormats are the formats of cameras that Detect does not know.
var cameraFormats = []marks{
	{0: "IIU\x00"},  // Panasonic and Leica raw
	{0: "IIRO"},     // Olympus raw
	{0: "IIRS"},     // Olympus raw
	{0: "MMOR"},     // Olympus raw
	{0: "FUJIFILM"}, // Fujifilm raw
	{6: "HEAPCCDR"}, // Canon CRW
	{0: "FOVb"},     // Sigma raw
	{0: "\x00MRM"},  // Minolta raw
	{0: "ARRI"},     // ARRIRAW
	{4: "RED1"},     // REDCODE
	{4: "RED2"},     // REDCODE
	{0: "II+\x00"},  // BigTIFF
	{0: "MM\x00+"},  // BigTIFF
	{4: "ftyp"},     // an MP4 file of another brand, such as Canon's CR3
	{4: "wide"},     // a QuickTime file, such as Blackmagic raw

	{0: "\x06\x0e\x2b\x34\x02\x05\x01\x01"}, // MXF
	{0: "G", 188: "G", 376: "G", 564: "G"},  // MPEG transport stream
	{4: "G", 196: "G", 388: "G", 580: "G"},  // AVCHD
}

// drawingTypes are the image types that have no place for a position. Any other image type counts as a photo's, so
// that one which Detect learns later is refused until it is listed.
var drawingTypes = []string{
	"image/svg+xml", "image/bmp", "image/x-icon", "image/x-icns", "image/vnd.dxf", "image/vnd.dwg", "image/vnd.djvu",
	"image/x-xpixmap", "image/x-gimp-pat", "image/x-gimp-gbr", "image/x-portable-bitmap", "image/x-portable-graymap",
	"image/x-portable-pixmap", "image/x-portable-arbitrarymap",
}

// headSize is the number of bytes by which a file of unknown type is judged.
const headSize = 4 << 10

// MayHavePosition reports whether a camera may have recorded its position in a file. mediaType must come from Detect.
func MayHavePosition(file *io.SectionReader, mediaType string) bool {
	switch {
	case slices.Contains(drawingTypes, mediaType):
		return false
	case mediaType == typeUnknown:
		head, err := io.ReadAll(io.LimitReader(rewind(file), headSize))
		return err != nil || bytes.Contains(head, []byte("Exif\x00\x00")) || // a photo whose first bytes are damaged
			slices.ContainsFunc(cameraFormats, func(format marks) bool { return format.match(head) })
	}
	return CanStrip(mediaType) || strings.HasPrefix(mediaType, "image/") || strings.HasPrefix(mediaType, "video/")
}

func (m marks) match(head []byte) bool {
	for offset, text := range m {
		if offset > len(head) || !bytes.HasPrefix(head[offset:], []byte(text)) {
			return false
		}
	}
	return true
}
