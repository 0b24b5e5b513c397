package inspect

import (
	"bytes"
	"compress/zlib"
	"encoding/binary"
	"hash/crc32"
	"io"
	"math"
	"net/http"
	"slices"
)

const (
	// jpegProfileHeader starts the only segment of an ICC profile: number 1 of 1.
	jpegProfileHeader = "ICC_PROFILE\x00\x01\x01"
	// maxProfile is what fits in that segment. The profiles of cameras and displays have a few kilobytes.
	maxProfile = math.MaxUint16 - 2 - len(jpegProfileHeader)
)

// noteProfile records the next n bytes if they are the first block with an ICC profile.
func (c *container) noteProfile(isProfile bool, n int) {
	if isProfile && c.profile == nil {
		c.profile = bytes.Clone(c.peek(n))
	}
}

// rgbProfile returns the image's ICC profile, or nil if it would not describe the pixels of a thumbnail.
func (c *container) rgbProfile(mediaType string) []byte {
	profile := c.profile
	switch mediaType {
	case typeJPEG:
		profile = bytes.TrimPrefix(profile, []byte(jpegProfileHeader))
	case "image/png": // a name, the compression method 0, and the compressed profile
		_, compressed, _ := bytes.Cut(profile, []byte{0, 0})
		r, err := zlib.NewReader(bytes.NewReader(compressed))
		if err != nil {
			return nil
		}
		profile, _ = io.ReadAll(io.LimitReader(r, int64(maxProfile))) // an incomplete profile is refused below
	}
	// The header has the size at offset 0, and the color space at 16 (ICC.1, section 7.2).
	const headerSize = 128
	if len(profile) < headerSize || string(profile[16:20]) != "RGB " {
		return nil
	}
	if size := int(binary.BigEndian.Uint32(profile)); size >= headerSize && size <= min(len(profile), maxProfile) {
		return profile[:size]
	}
	return nil
}

// withProfile adds an ICC profile to a thumbnail. Without it, viewers take the pixels for sRGB, and a photo
// in Display P3 looks dull.
func withProfile(thumbnail, profile []byte) []byte {
	switch {
	case len(thumbnail) == 0 || profile == nil:
		return thumbnail
	case http.DetectContentType(thumbnail) == typeJPEG:
		header := binary.BigEndian.AppendUint16([]byte{0xff, jpegAPP2}, uint16(2+len(jpegProfileHeader)+len(profile)))
		return slices.Concat(thumbnail[:2], header, []byte(jpegProfileHeader), profile, thumbnail[2:])
	}
	chunk := bytes.NewBufferString("iCCPICC\x00\x00") // the type, a name and the compression method
	z := zlib.NewWriter(chunk)
	_, _ = z.Write(profile) // a Buffer does not fail
	_ = z.Close()
	const afterIHDR = 33
	return slices.Concat(thumbnail[:afterIHDR], binary.BigEndian.AppendUint32(nil, uint32(chunk.Len()-len("iCCP"))),
		binary.BigEndian.AppendUint32(chunk.Bytes(), crc32.ChecksumIEEE(chunk.Bytes())), thumbnail[afterIHDR:])
}
