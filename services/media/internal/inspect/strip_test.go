package inspect

import (
	"bytes"
	"encoding/binary"
	"image"
	"io"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"
	_ "golang.org/x/image/tiff" // register the decoder
)

// The files that these tests build contain PIXELS for what must stay, and SECRET for what must go.

func detectAndStrip(t *testing.T, data string) (string, error) {
	t.Helper()
	info, err := Detect(section([]byte(data)))
	require.NoError(t, err)
	r, err := Strip(section([]byte(data)), info.Type)
	if err != nil {
		require.ErrorIs(t, err, ErrNotStripped)
		return "", err
	}
	stripped, err := io.ReadAll(r)
	require.NoError(t, err)
	return string(stripped), nil
}

func words(values ...int) string {
	var data []byte
	for _, v := range values {
		data = binary.BigEndian.AppendUint32(data, uint32(v))
	}
	return string(data)
}

func newBox(name string, payload ...string) string {
	data := strings.Join(payload, "")
	return words(boxHeaderSize+len(data)) + name + data
}

func newHandler(name string) string { return newBox("hdlr", words(0, 0), name, words(0, 0, 0)) }

func newTrack(handler string, tables ...string) string {
	return newBox("trak", newBox("mdia", newHandler(handler), newBox("minf", newBox("stbl", tables...))))
}

// dataStart is the offset of the media data in newBoxFile.
const dataStart = 20

func newBoxFile(brand, data string, boxes ...string) string {
	return newBox("ftyp", brand) + newBox("mdat", data) + strings.Join(boxes, "")
}

// oneChunk returns the tables for a chunk of equal samples, at an offset in the media data.
func oneChunk(offset, samples, size int) string {
	return newBox("stsc", words(0, 1, 1, samples, 1)) + newBox("stsz", words(0, size, samples)) +
		newBox("stco", words(0, 1, dataStart+offset))
}

// newMovie has a video sample at the start of its data.
func newMovie(data string, boxes ...string) string {
	return newBoxFile("qt  ", data, newBox("moov", newTrack("vide", oneChunk(0, 1, 6)), strings.Join(boxes, "")))
}

// newAudio has six one-byte samples of 16-bit mono audio in the given format.
func newAudio(format string, version int, extension string) string {
	description := newBox(format, words(0, 1, version<<16, 0, 1<<16|16, 0, 0), extension)
	return newBoxFile("qt  ", "PIXELSPIXELSSECRET",
		newBox("moov", newTrack("soun", newBox("stsd", words(0, 1), description), oneChunk(0, 6, 1))))
}

// newHEIF has an image, and a second item of the given type in its idat box.
func newHEIF(itemType, data string, boxes ...string) string {
	item := func(id int, itemType string) string {
		return newBox("infe", words(2<<24, id<<16), itemType, "SECRET\x00")
	}
	return newBoxFile("heic", "PIXELSSECRET", newBox("meta", words(0), newHandler("pict"),
		newBox("iinf", words(0), "\x00\x02", item(1, "hvc1"), item(2, itemType)),
		newBox("iloc", words(1<<24, 0x4400<<16|2, 1<<16, 1, dataStart, 6, 2<<16|1, 1, 0, len(data))),
		newBox("idat", data), strings.Join(boxes, "")))
}

// newProperties associates the second of two properties with an item.
func newProperties(association string) string {
	return newBox("iprp", newBox("ipco", newBox("colr", "PIXELS"), newBox("udes", "SECRET")),
		newBox("ipma", words(0, 1), "\x00\x01\x01", association))
}

// newTIFF has data at offset 8 with a strip of six bytes. Each entry is a tag, a count and a value.
func newTIFF(data string, next int, entries ...[3]int) string {
	entries = append(entries, [3]int{tagStripOffsets, 1, 8}, [3]int{tagStripSizes, 1, 6})
	var directory []int
	for _, e := range entries {
		directory = append(directory, e[0]<<16|4, e[1], e[2])
	}
	return "MM\x00*" + words(8+len(data)) + data + words(len(entries))[2:] + words(directory...) + words(next)
}

func keptFiles() map[string]string {
	return map[string]string{
		"timed metadata":    newMovie("PIXELSSECRET", newTrack("meta", oneChunk(6, 1, 6))),
		"unreferenced data": newMovie("PIXELSSECRET"),
		"vendor box":        newMovie("PIXELS", newBox("smta", "SECRET")),
		"vendor table":      newMovie("PIXELSPIXELS", newTrack("soun", oneChunk(6, 2, 3), newBox("gps ", "SECRET"))),
		"trailer":           newMovie("PIXELS") + "\x00\x00\x00\x01 SECRET",
		"64-bit box":        newMovie("PIXELS", words(1)+"udta"+words(0, 22)+"SECRET"),
		"runs of chunks": newBoxFile("isom", "PIXELSSECRETPIXELSSECRETPIXELSSECRET", newBox("moov", newTrack("vide",
			newBox("stsc", words(0, 2, 1, 2, 1, 3, 1, 1)), newBox("stsz", words(0, 0, 5, 1, 5, 4, 2, 6)),
			newBox("co64", words(0, 3, 0, dataStart, 0, dataStart+12, 0, dataStart+24))))),
		"PCM version 0":         newAudio("sowt", 0, ""),
		"PCM version 1":         newAudio("ima4", 1, words(3, 6, 6, 2)),
		"PCM version 2":         newAudio("lpcm", 2, words(0, 0, 0, 0, 0, 0, 0, 2, 1)),
		"EXIF in idat":          newHEIF("Exif", "SECRET"),
		"grid in idat":          newHEIF("grid", "PIXELS"),
		"XML box":               newHEIF("uri ", "SECRET", newBox("xml ", "SECRET")),
		"descriptive property":  newHEIF("mime", "SECRET", newProperties("\x02")),
		"private TIFF tag":      newTIFF("PIXELSSECRET..", 0, [3]int{65000, 2, 14}),
		"TIFF color profile":    newTIFF("PIXELSPIXELS..SECRET", 0, [3]int{34675, 2, 14}),
		"TIFF with a loop":      newTIFF("PIXELSSECRET", 20),
		"JPEG after a cut JPEG": "\xff\xd8\xff\xda\x00\x02PIXELS\xff\xd8\xff\xdb\x00\x08SECRET",
	}
}

func TestStrip_KeepsOnlyWhatIsDisplayed(t *testing.T) {
	for name, data := range keptFiles() {
		stripped, err := detectAndStrip(t, data)
		require.NoError(t, err, name)
		require.NotContains(t, stripped, "SEC", name)
		require.NotContains(t, stripped, "RET", name)
		require.Equal(t, strings.Count(data, "PIXELS"), strings.Count(stripped, "PIXELS"), name)
	}
}

func TestStrip_FailsInsteadOfDamagingOrLeaking(t *testing.T) {
	for _, test := range []struct{ want, data string }{
		{"unsupported type", newHEIF("jpeg", "PIXELS")},
		{"essential property", newHEIF("Exif", "", newProperties("\x82"))},
		{"data track", newMovie("PIXELS", newBox("mvex"), newTrack("meta"))},
		{"sample table", newMovie("PIXELS", newTrack("soun", newBox("stz2")))},
		{"encrypted", newMovie("PIXELS", newTrack("soun", newBox("saio")))},
		{"unsupported format", newAudio("ulaw", 0, "")},
		{"no image, video or audio", newBoxFile("qt  ", "PIXELS", newBox("moov", newBox("cmov")))},
		{"truncated", newMovie("PIXELS", words(100)+"trak")},
		{"overlap", newBoxFile("qt  ", "", newBox("moov", newTrack("vide", oneChunk(0, 1, 999)), newBox("udta")))},
		{"too many blocks", newMovie("PIXELS", strings.Repeat(newBox("free"), maxBlocks))},
		{"other than DNG", newBoxFile("crx ", "PIXELS")},
		{"other than DNG", newTIFF("PIXELS", 0, [3]int{tagPhotometric, 1, 32803})},
		{"obsolete JPEG", newTIFF("PIXELS", 0, [3]int{tagCompression, 1, 6})},
		{"obsolete JPEG", newTIFF("PIXELS", 0, [3]int{tagJPEGQTables, 1, 8})},
		{"too many blocks", "\xff\xd8" + strings.Repeat("\xff\xfe\x00\x02", maxBlocks) + "\xff\xda\x00\x02PIXELS"},
		// Two tiles each claim the rest of the file.
		{"overlap", newTIFF(strings.Repeat("\xff\xd8\xff\xda\x00\x02", 2)+words(14, 15, 999, 999), 0,
			[3]int{tagCompression, 1, 7}, [3]int{tagTileOffsets, 2, 20}, [3]int{tagTileSizes, 2, 28})},
		{"no image data", "\xff\xd8\xff\xfe\x00\x08SECRET\xff\xd9"},
	} {
		_, err := detectAndStrip(t, test.data)
		require.ErrorContains(t, err, test.want)
	}
}

func TestStrip_RemovesPositionFromCameraFiles(t *testing.T) {
	for name, data := range testFiles(t, "camera/*") {
		require.Contains(t, string(data), "SECRET", name)
		stripped, err := detectAndStrip(t, string(data))
		require.NoError(t, err, name)
		require.NotContains(t, stripped, "SECRET", name)
		require.NotContains(t, stripped, "+48.8583", name)
		require.NotContains(t, stripped, "loci", name)
		again, err := detectAndStrip(t, stripped)
		require.NoError(t, err, name)
		require.Equal(t, stripped, again, name)
	}
}

func TestStrip_KeepsPixelsOfCameraFiles(t *testing.T) {
	files := testFiles(t, "camera/*")
	for _, name := range []string{"motion.jpg", "multi.jpg", "animated.png", "photo.webp", "pages.tiff"} {
		want, _, err := image.Decode(bytes.NewReader(files[name]))
		require.NoError(t, err, name)
		stripped, err := detectAndStrip(t, string(files[name]))
		require.NoError(t, err, name)
		got, _, err := image.Decode(strings.NewReader(stripped))
		require.NoError(t, err, name)
		require.Equal(t, want, got, name)
	}
}

// requireSaneStrip requires Strip to refuse data, or to return a readable copy that is no larger.
func requireSaneStrip(t *testing.T, data []byte, mediaType string) {
	t.Helper()
	r, err := Strip(section(data), mediaType)
	if err != nil {
		require.ErrorIs(t, err, ErrNotStripped)
		return
	}
	n, err := io.Copy(io.Discard, r)
	require.NoError(t, err)
	const slack = 64 // for an end marker and the orientation
	require.LessOrEqual(t, n, int64(len(data)+slack))
}

func TestStrip_SurvivesDamageToAnyByte(t *testing.T) {
	for _, data := range keptFiles() {
		info, err := Detect(section([]byte(data)))
		require.NoError(t, err)
		for i := range len(data) {
			requireSaneStrip(t, []byte(data[:i]), info.Type)
			for _, b := range []string{"\x00", "\x01", "\xff"} {
				requireSaneStrip(t, []byte(data[:i]+b+data[i+1:]), info.Type)
			}
		}
	}
}

// fuzzStrip gives any input to the parser of mediaType.
func fuzzStrip(f *testing.F, mediaType, pattern string) {
	f.Helper()
	for _, data := range testFiles(f, pattern) {
		f.Add(data)
	}
	for _, data := range keptFiles() {
		f.Add([]byte(data))
	}
	f.Fuzz(func(t *testing.T, data []byte) { requireSaneStrip(t, data, mediaType) })
}

func FuzzStripMovie(f *testing.F) { fuzzStrip(f, typeMP4, "camera/*.m*") }
func FuzzStripHEIF(f *testing.F)  { fuzzStrip(f, "image/heic", "camera/*.[ah]*") }
func FuzzStripTIFF(f *testing.F)  { fuzzStrip(f, typeTIFF, "camera/*.[dt]*") }

func FuzzStripImage(f *testing.F) {
	for _, data := range testFiles(f, "[ao]*") {
		f.Add(data)
	}
	f.Fuzz(func(t *testing.T, data []byte) {
		for mediaType := range parsers {
			requireSaneStrip(t, data, mediaType)
		}
	})
}
