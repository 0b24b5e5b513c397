package inspect

import (
	"bytes"
	"context"
	"encoding/binary"
	"hash/crc32"
	"image"
	"image/color"
	"image/gif"
	"image/jpeg"
	"io"
	"os"
	"path/filepath"
	"slices"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"
)

// testFiles returns the contents of the files that match pattern. See testdata/generate.py.
func testFiles(tb testing.TB, pattern string) map[string][]byte {
	tb.Helper()
	paths, err := filepath.Glob("testdata/" + pattern)
	require.NoError(tb, err)
	files := map[string][]byte{}
	for _, path := range paths {
		if ext := filepath.Ext(path); ext != ".py" && ext != "" {
			files[filepath.Base(path)], err = os.ReadFile(path)
			require.NoError(tb, err)
		}
	}
	require.NotEmpty(tb, files)
	return files
}

func section(data []byte) *io.SectionReader {
	return io.NewSectionReader(bytes.NewReader(data), 0, int64(len(data)))
}

// inspect decodes in this process, which is faster and lets the fuzzer see the decoders.
func inspect(t *testing.T, data []byte) (Info, []byte, error) {
	t.Helper()
	in := New()
	in.render = func(_ context.Context, encoded io.Reader, o orientation, _ time.Duration) (preview, error) {
		if header, _, _ := image.DecodeConfig(section(data)); header.Width*header.Height > 1e6 {
			return preview{}, nil
		}
		return render(encoded, o), nil
	}
	info, err := Detect(section(data))
	require.NoError(t, err)
	thumbnail, err := in.Inspect(t.Context(), section(data), &info)
	return info, thumbnail, err
}

func strip(t *testing.T, data []byte, mediaType string) []byte {
	t.Helper()
	r, err := Strip(section(data), mediaType)
	require.NoError(t, err)
	stripped, err := io.ReadAll(r)
	require.NoError(t, err)
	return stripped
}

func animation(size, frames int) []byte {
	frame := image.NewPaletted(image.Rect(0, 0, 1, 1), color.Palette{color.Black})
	var buf bytes.Buffer
	gif.EncodeAll(&buf, &gif.GIF{
		Image: slices.Repeat([]*image.Paletted{frame}, frames), Delay: make([]int, frames),
		Config: image.Config{Width: size, Height: size},
	})
	return buf.Bytes()
}

func TestInspect_AppliesOrientation(t *testing.T) {
	for name, data := range testFiles(t, "orientation*") {
		info, thumbnail, err := inspect(t, data)
		require.NoError(t, err, name)
		require.Equal(t, image.Pt(64, 32), image.Pt(info.Width, info.Height), name)
		img, err := jpeg.Decode(bytes.NewReader(thumbnail))
		require.NoError(t, err)
		for i, p := range []image.Point{{16, 8}, {48, 8}, {16, 24}, {48, 24}} {
			red, _, _, _ := img.At(p.X, p.Y).RGBA()
			require.Equal(t, i == 0, red < 0x8000, "%s: only the top-left quadrant must be black", name)
		}
	}
}

func TestInspect_ShrinksThumbnail(t *testing.T) {
	for size, want := range map[image.Point]image.Point{{640, 100}: {320, 50}, {1, 2000}: {1, 320}} {
		var buf bytes.Buffer
		require.NoError(t, jpeg.Encode(&buf, image.NewGray(image.Rectangle{Max: size}), nil))
		info, thumbnail, err := inspect(t, buf.Bytes())
		require.NoError(t, err)
		require.Equal(t, "L00000fQfQfQfQfQfQfQfQfQfQfQ", info.Blurhash)
		img, err := jpeg.Decode(bytes.NewReader(thumbnail))
		require.NoError(t, err)
		require.Equal(t, want, img.Bounds().Size())
	}
}

func TestInspect_ToleratesShortJPEGScan(t *testing.T) {
	photo := testFiles(t, "*.jpg")["orientation1.jpg"]
	_, thumbnail, err := inspect(t, slices.Delete(photo, len(photo)-5, len(photo)-2))
	require.NoError(t, err)
	require.NotEmpty(t, thumbnail)
}

func TestInspect_SmallImageWaitsForDecoder(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		in := New()
		require.True(t, in.decoders.TryAcquire(maxDecoders))
		ctx, cancel := context.WithTimeout(t.Context(), time.Second)
		defer cancel()
		_, err := in.Inspect(ctx, section(animation(1, 1)), &Info{Type: "image/gif"})
		require.ErrorIs(t, err, context.DeadlineExceeded)
	})
}

func TestInspect_ReadsMP4(t *testing.T) {
	video := testFiles(t, "*.mp4")["video.mp4"]
	info, _, err := inspect(t, video)
	require.NoError(t, err)
	require.Equal(t, Info{Type: "video/mp4", Ext: "mp4", Width: 64, Height: 32, Duration: 1.5}, info)
	require.Len(t, strip(t, video, info.Type), len(video), "sample offsets must stay valid")

	matrix := video[bytes.Index(video, []byte("tkhd"))+44:]
	matrix[1], matrix[5] = 0, 1 // portrait
	info, _, err = inspect(t, video)
	require.NoError(t, err)
	require.Equal(t, 32, info.Width)
}

func TestInspect_RejectsDecompressionBomb(t *testing.T) {
	bomb := testFiles(t, "*")["orientation6.png"]
	binary.BigEndian.PutUint64(bomb[16:], 100_000<<32|100_000)
	binary.BigEndian.PutUint32(bomb[29:], crc32.ChecksumIEEE(bomb[12:29]))
	_, _, err := inspect(t, bomb)
	require.ErrorIs(t, err, ErrTooLarge)
}

func TestInspect_AcceptsEveryTruncation(t *testing.T) {
	for name, data := range testFiles(t, "[av]*") {
		for size := range data {
			_, _, err := inspect(t, data[:size])
			require.NoError(t, err, "%s at %d bytes", name, size)
		}
	}
}

func TestInspect_CompletesJPEGWithoutEnd(t *testing.T) {
	photo := testFiles(t, "*.jpg")["orientation1.jpg"]
	_, want, err := inspect(t, photo)
	require.NoError(t, err)
	_, thumbnail, err := inspect(t, photo[:len(photo)-2])
	require.NoError(t, err)
	require.Equal(t, want, thumbnail)
}

func TestStrip_RemovesMetadataAndKeepsAppearance(t *testing.T) {
	for name, data := range testFiles(t, "*") {
		require.Contains(t, string(data), "SECRET", name)
		wantInfo, wantThumbnail, err := inspect(t, data)
		require.NoError(t, err, name)
		stripped := strip(t, data, wantInfo.Type)
		require.NotContains(t, string(stripped), "SECRET", name)
		info, thumbnail, err := inspect(t, stripped)
		require.NoError(t, err, name)
		require.Equal(t, wantInfo, info, name)
		require.Equal(t, wantThumbnail, thumbnail, name)
		require.Equal(t, stripped, strip(t, stripped, info.Type), name)
	}
}

func TestStrip_KeepsFrames(t *testing.T) {
	for name, data := range testFiles(t, "animated*") {
		mediaType := "image/" + filepath.Ext(name)[1:]
		stripped := strip(t, data, mediaType)
		c, err := parseContainer(section(stripped), mediaType)
		require.NoError(t, err)
		require.Equal(t, 3, c.pixelBlocks+bytes.Count(stripped, []byte("fdAT")), name)
	}
}

func FuzzInspect(f *testing.F) {
	for _, data := range testFiles(f, "*") {
		f.Add(data)
	}
	f.Fuzz(func(t *testing.T, data []byte) {
		if _, _, err := inspect(t, data); err != nil {
			require.ErrorIs(t, err, ErrTooLarge)
		}
	})
}
