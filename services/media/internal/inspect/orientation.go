package inspect

import (
	"bytes"
	"encoding/binary"
	"image"
)

// orientation is an EXIF orientation from 2 to 8, or 0 for an upright image.
type orientation byte

// exifPrefix precedes the TIFF header in JPEG files and in some WebP files.
const exifPrefix = "Exif\x00\x00"

// parseOrientation reads the orientation from the first directory of an EXIF block. Like browsers,
// it treats a malformed block as upright.
func parseOrientation(exif []byte) orientation {
	const (
		headerSize     = 8
		entrySize      = 12
		orientationTag = 0x0112
	)
	exif = bytes.TrimPrefix(exif, []byte(exifPrefix))
	if len(exif) < headerSize {
		return 0
	}
	var order binary.ByteOrder = binary.BigEndian
	if exif[0] == 'I' {
		order = binary.LittleEndian
	}
	offset := int64(order.Uint32(exif[4:]))
	if offset+2 > int64(len(exif)) {
		return 0
	}
	entries := exif[offset+2:]
	for i := range min(int(order.Uint16(exif[offset:])), len(entries)/entrySize) {
		entry := entries[i*entrySize:]
		if value := order.Uint16(entry[8:]); order.Uint16(entry) == orientationTag && value >= 2 && value <= 8 {
			return orientation(value)
		}
	}
	return 0
}

// exif returns an EXIF block that contains only o.
func (o orientation) exif() []byte {
	return []byte{
		'M', 'M', 0, 42, 0, 0, 0, 8, // big-endian TIFF header
		0, 1, // one entry
		0x01, 0x12, 0, 3, 0, 0, 0, 1, 0, byte(o), 0, 0, // Orientation, one SHORT
		0, 0, 0, 0, // no next directory
	}
}

// size converts stored dimensions to displayed dimensions.
func (o orientation) size(w, h int) (width, height int) {
	if o >= 5 {
		return h, w
	}
	return w, h
}

// apply returns src as it should be displayed.
func (o orientation) apply(src *image.RGBA) *image.RGBA {
	w, h := o.size(src.Rect.Dx(), src.Rect.Dy())
	dst := image.NewRGBA(image.Rect(0, 0, w, h))
	for srcY := range src.Rect.Dy() {
		for srcX := range src.Rect.Dx() {
			x, y := o.size(srcX, srcY)
			if o == 2 || o == 3 || o == 6 || o == 7 {
				x = w - 1 - x
			}
			if o == 3 || o == 4 || o == 7 || o == 8 {
				y = h - 1 - y
			}
			dst.SetRGBA(x, y, src.RGBAAt(srcX, srcY))
		}
	}
	return dst
}
