package inspect

import (
	"bytes"
	"errors"
	"io"
	"slices"
)

// Tags of TIFF 6.0 and DNG 1.7.
const (
	tagCompression  = 259
	tagPhotometric  = 262
	tagStripOffsets = 273
	tagStripSizes   = 279
	tagTileOffsets  = 324
	tagTileSizes    = 325
	tagSubIFDs      = 330
	tagJPEGOffset   = 513
	tagJPEGSize     = 514
	tagJPEGQTables  = 519
	tagDNGVersion   = 50706

	tiffEntrySize = 12
)

// renderingTags holds the inclusive ranges of the tags that describe pixels and colors.
var renderingTags = [][2]int64{
	{254, 266},
	{273, 274},
	{277, 284},
	{290, 293},
	{296, 297},
	{301, 301},
	{317, 325},
	{330, 332},
	{334, 334},
	{336, 336},
	{338, 342},
	{347, 347},
	{512, 515},
	{529, 532},
	{32995, 32998},
	{271, 272},     // make and model, which raw decoders need
	{33421, 33422}, // color filter array
	{34675, 34675}, // ICC profile
	// DNG, without serial numbers, private data, digests and the embedded original.
	{50706, 50734},
	{50736, 50739},
	{50778, 50780},
	{50829, 50834},
	{50879, 50879},
	{50931, 50932},
	{50934, 50941},
	{50964, 50965},
	{50970, 50970},
	{50974, 50975},
	{50981, 50982},
	{51008, 51009},
	{51022, 51022},
	{51041, 51041},
	{51089, 51091},
	{51107, 51110},
	{51125, 51125},
	{51177, 51181},
	{52525, 52526},
	{52529, 52538},
	{52543, 52544},
	{52547, 52547},
	{52551, 52551},
	{52553, 52555},
}

// tiffTypeSizes maps a field type to the size of one value. Readers ignore unknown types.
var tiffTypeSizes = map[int64]int64{1: 1, 2: 1, 3: 2, 4: 4, 5: 8, 6: 1, 7: 1, 8: 2, 9: 4, 10: 8, 11: 4, 12: 8, 13: 4}

var (
	errVendorRaw = errors.New("a raw file other than DNG cannot be developed without its metadata")
	errOldJPEG   = errors.New("the file uses obsolete JPEG compression")
)

// tiffEntry locates the values of a directory entry.
type tiffEntry struct{ offset, count, valueSize int64 }

type tiffMask struct {
	mask
	directories []int64        // offsets that remain to be visited
	visited     map[int64]bool // offsets of directories and JPEG streams
	jpegBytes   int64

	hasPixels, isRaw, isDNG bool
}

// stripTIFF keeps the rendering tags and the pixels of every image in a TIFF or DNG file.
func stripTIFF(file *io.SectionReader) (io.Reader, error) {
	const headerSize = 8
	m := &tiffMask{visited: map[int64]bool{}}
	m.file = file
	header := m.fields(0, headerSize+2)
	m.littleEndian = header.read(4)[0] == 'I'
	m.directories = []int64{header.number(4)}
	m.isRaw = string(header.read(2)) == "CR" // Canon's CR2
	m.keep(0, headerSize)
	for len(m.directories) > 0 && m.charge(blockCost) {
		offset := m.directories[0]
		m.directories = m.directories[1:]
		if offset > 0 && offset < file.Size() && !m.visited[offset] {
			m.visited[offset] = true
			m.keepImage(m.keepDirectory(offset))
		}
	}
	switch {
	case m.isRaw && !m.isDNG:
		m.fail(errVendorRaw)
	case !m.hasPixels:
		m.fail(errNoPixels)
	}
	return m, m.finish()
}

// keepDirectory rewrites a directory in place with only its rendering tags, and returns those.
func (m *tiffMask) keepDirectory(offset int64) map[int64]tiffEntry {
	count := m.fields(offset, offset+2).number(2)
	raw := make([]byte, count*tiffEntrySize+4)
	if _, err := m.file.ReadAt(raw, offset+2); err != nil {
		m.fail(err)
	}
	f := m.fields(offset+2, offset+2+int64(len(raw)))
	entries := map[int64]tiffEntry{}
	var kept []byte
	for i := int64(0); i < count && m.charge(blockCost); i++ {
		tag := f.number(2)
		e := tiffEntry{valueSize: tiffTypeSizes[f.number(2)]}
		e.count = f.number(4)
		e.offset = f.number(4)
		if tag == tagJPEGQTables {
			m.fail(errOldJPEG)
		}
		isRendering := slices.ContainsFunc(renderingTags, func(r [2]int64) bool { return r[0] <= tag && tag <= r[1] })
		if !isRendering || e.valueSize == 0 {
			continue
		}
		if size := e.count * e.valueSize; size > 4 {
			m.keep(e.offset, size)
		} else {
			e.offset = offset + 2 + i*tiffEntrySize + 8 // the values are in the entry
		}
		entries[tag] = e
		kept = append(kept, raw[i*tiffEntrySize:][:tiffEntrySize]...)
	}
	m.directories = append(m.directories, f.number(4))
	n := len(kept) / tiffEntrySize
	newCount := []byte{byte(n >> 8), byte(n)}
	if m.littleEndian {
		slices.Reverse(newCount)
	}
	m.put(offset, string(slices.Concat(newCount, kept, raw[len(raw)-4:])))
	return entries
}

// values returns a function that reads the next of e's integers.
func (m *tiffMask) values(e tiffEntry) func() int64 {
	f := m.fields(e.offset, e.offset+e.count*e.valueSize)
	return func() int64 { return f.number(int(e.valueSize)) }
}

func (m *tiffMask) keepImage(entries map[int64]tiffEntry) {
	const (
		colorFilterArray = 32803
		linearRaw        = 34892
	)
	photometric := m.values(entries[tagPhotometric])() // 0 if the tag is absent
	m.isRaw = m.isRaw || photometric == colorFilterArray || photometric == linearRaw
	m.isDNG = m.isDNG || entries[tagDNGVersion].count > 0

	nextChild := m.values(entries[tagSubIFDs])
	for n := entries[tagSubIFDs].count; n > 0 && m.charge(blockCost); n-- {
		m.directories = append(m.directories, nextChild())
	}

	isJPEG := slices.Contains([]int64{6, 7, 34892}, m.values(entries[tagCompression])())
	for offsets, sizes := range map[int64]int64{
		tagStripOffsets: tagStripSizes, tagTileOffsets: tagTileSizes, tagJPEGOffset: tagJPEGSize,
	} {
		if entries[offsets].count != entries[sizes].count {
			m.fail(errors.New("the sizes of the image data are missing"))
		}
		nextOffset := m.values(entries[offsets])
		nextSize := m.values(entries[sizes])
		for n := entries[offsets].count; n > 0 && m.err == nil; n-- {
			m.hasPixels = true
			if isJPEG || offsets == tagJPEGOffset {
				m.keepJPEG(nextOffset(), nextSize())
			} else {
				m.keep(nextOffset(), nextSize())
			}
		}
	}
}

// keepJPEG strips a JPEG stream in place. The preview in a DNG file can have its own EXIF block.
func (m *tiffMask) keepJPEG(offset, size int64) {
	size = min(size, m.file.Size()-offset)
	if !m.charge(1) || offset < 0 || size <= 0 || m.visited[offset] {
		return
	}
	m.visited[offset] = true
	m.jpegBytes += size
	if m.jpegBytes > m.file.Size() { // otherwise, the same bytes could be parsed many times
		m.fail(errOverlap)
	}
	if !bytes.Equal(m.fields(offset, offset+size).read(2), []byte{0xff, jpegSOI}) {
		m.fail(errOldJPEG)
		return
	}
	c, err := parseContainer(io.NewSectionReader(m.file, offset, size), typeJPEG)
	if err != nil {
		m.fail(err)
	}
	m.charge(c.blocks * blockCost)
	m.replace(offset, size, io.MultiReader(append(c.parts, zeros{})...))
}
