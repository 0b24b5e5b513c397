package inspect

import (
	"bytes"
	"compress/zlib"
	"encoding/binary"
	"hash/crc32"
	"image"
	"image/jpeg"
	"image/png"
	"slices"
	"testing"

	"github.com/stretchr/testify/require"
)

// imagesWith returns an image of each type that has the given ICC profile.
func imagesWith(t *testing.T, profile []byte) map[string][]byte {
	t.Helper()
	pixels := image.NewRGBA(image.Rect(0, 0, 8, 8))
	var asJPEG, asPNG bytes.Buffer
	require.NoError(t, jpeg.Encode(&asJPEG, pixels, nil))
	require.NoError(t, png.Encode(&asPNG, pixels))
	chunk := bytes.NewBufferString("iCCPwide\x00\x00")
	z := zlib.NewWriter(chunk)
	z.Write(profile)
	require.NoError(t, z.Close())
	big := func(n uint32) []byte { return binary.BigEndian.AppendUint32(nil, n) }
	webp := slices.Concat(testFiles(t, "orientation6.webp")["orientation6.webp"], []byte("ICCP"),
		binary.LittleEndian.AppendUint32(nil, uint32(len(profile))), profile)
	binary.LittleEndian.PutUint32(webp[4:], uint32(len(webp)-8))
	const afterIHDR = 33
	return map[string][]byte{
		"JPEG": slices.Concat(asJPEG.Bytes()[:2], []byte{0xff, 0xe2, 0, byte(16 + len(profile))},
			[]byte("ICC_PROFILE\x00\x01\x01"), profile, asJPEG.Bytes()[2:]),
		"PNG": slices.Concat(asPNG.Bytes()[:afterIHDR], big(uint32(chunk.Len()-4)), chunk.Bytes(),
			big(crc32.ChecksumIEEE(chunk.Bytes())), asPNG.Bytes()[afterIHDR:]),
		"WebP": webp,
	}
}

func TestInspect_CopiesAnRGBProfileToTheThumbnail(t *testing.T) {
	for _, tt := range []struct {
		space  string
		size   byte
		isKept bool
	}{{"RGB ", 200, true}, {"CMYK", 200, false}, {"GRAY", 200, false}, {"RGB ", 201, false}} {
		profile := make([]byte, 200)
		profile[3] = tt.size
		copy(profile[16:], tt.space)
		for name, data := range imagesWith(t, profile) {
			_, thumbnail, err := inspect(t, data)
			require.NoError(t, err, name)
			_, format, err := image.Decode(bytes.NewReader(thumbnail))
			require.NoError(t, err, name)
			require.Equal(t, name == "PNG", format == "png", "only the PNG image is transparent")
			c, err := parseContainer(section(thumbnail), "image/"+format)
			require.NoError(t, err, name)
			require.Equal(t, tt.isKept, c.profile != nil, "%s %v", name, tt)
			require.Equal(t, tt.isKept, bytes.Equal(profile, c.rgbProfile("image/"+format)), "%s %v", name, tt)
		}
	}
}
