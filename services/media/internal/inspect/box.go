package inspect

import (
	"errors"
	"io"
	"iter"
	"slices"
	"strings"
)

// box is an element of the ISO base media file format (ISO/IEC 14496-12), which MP4, QuickTime,
// HEIF and AVIF share. The fields are offsets in the file.
type box struct {
	name                string
	start, payload, end int64
}

const boxHeaderSize = 8

// root returns a box without a name whose payload is the file.
func (s *source) root() box { return box{end: s.file.Size()} }

// children iterates over the boxes in parent. The root may be truncated or end in other data.
func (s *source) children(parent box) iter.Seq[box] {
	return func(yield func(box) bool) {
		for offset := parent.payload; parent.end-offset >= boxHeaderSize && s.charge(blockCost); {
			header := s.fields(offset, offset+2*boxHeaderSize)
			size := header.number(4)
			b := box{name: header.name(), start: offset, payload: offset + boxHeaderSize}
			remaining := parent.end - offset
			switch {
			case size == 0:
				size = remaining
			case size == 1 && remaining >= 2*boxHeaderSize:
				size = header.number(8)
				b.payload += 8
			}
			malformed := size < b.payload-b.start
			if parent.name != "" && (malformed || size > remaining) {
				s.fail(io.ErrUnexpectedEOF)
			}
			b.end = offset + min(size, remaining)
			if malformed || s.err != nil || !yield(b) {
				return
			}
			offset = b.end
		}
	}
}

// find returns the first box at a path below b, or a box without a name if there is none.
func (s *source) find(b box, path ...string) box {
	if len(path) == 0 {
		return b
	}
	for child := range s.children(b) {
		if child.name == path[0] {
			return s.find(child, path[1:]...)
		}
	}
	return box{}
}

// open returns the payload of a full box after its version and flags.
func (s *source) open(b box) (f *fields, version, flags int64) {
	f = s.fields(b.payload, b.end)
	version = f.number(1)
	flags = f.number(3)
	return f, version, flags
}

// handler returns the type in parent's hdlr box, such as "vide", or "" if it has none.
func (s *source) handler(parent box) string {
	b := s.find(parent, "hdlr")
	if b.name == "" {
		return ""
	}
	return s.fields(b.payload+8, b.end).name()
}

// playbackBoxes lists, by parent, the boxes that playback needs. Those that are not parents
// themselves are kept whole.
var playbackBoxes = map[string][]string{
	"moov": strings.Fields("mvhd trak mvex"),
	"mvex": strings.Fields("mehd trex"),
	"trak": strings.Fields("tkhd tapt tref edts mdia"),
	"mdia": strings.Fields("mdhd hdlr elng minf"),
	"minf": strings.Fields("vmhd smhd hdlr dinf stbl"),
	"stbl": strings.Fields("stsd stts ctts cslg stsc stsz stco co64 stss stps stsh stdp sdtp padb sbgp sgpd subs"),
	"moof": strings.Fields("mfhd traf"),
	"traf": strings.Fields("tfhd tfdt trun sdtp sbgp sgpd subs"),
}

// boxMask strips a file that consists of boxes.
type boxMask struct {
	mask
	hasContent bool // an image, video or audio was kept
	fragmented bool
	lostTrack  bool
}

// stripBoxes keeps the boxes that playback needs, and the data of image items and of video and
// audio tracks. Other boxes become free space, and unreferenced data becomes zeros.
func stripBoxes(file *io.SectionReader) (io.Reader, error) {
	m := &boxMask{}
	m.file = file
	var data, unknown []box
	for b := range m.children(m.root()) {
		switch {
		case b.name == "ftyp" && m.fields(b.payload, b.end).name() == "crx ":
			m.fail(errVendorRaw)
		case slices.Contains([]string{"ftyp", "styp", "sidx", "mfra"}, b.name):
			m.keepBox(b)
		case b.name == "moov", b.name == "moof":
			m.keepParent(b)
		case b.name == "meta" && m.hasImages(b):
			m.keepImages(b)
		case b.name == "mdat":
			m.keepHeader(b)
			data = append(data, b)
		default:
			unknown = append(unknown, b)
		}
	}
	for _, b := range unknown {
		if b.start < m.size { // the rest is cut off, such as the video of a motion photo
			m.blank(b)
		}
	}
	if m.fragmented {
		for _, b := range data {
			m.keepBox(b)
		}
	}
	switch {
	case !m.hasContent:
		m.fail(errors.New("the file has no image, video or audio"))
	case m.fragmented && m.lostTrack:
		m.fail(errors.New("a fragmented movie has a data track"))
	}
	return m, m.finish()
}

func (m *boxMask) keepBox(b box) { m.keep(b.start, b.end-b.start) }

func (m *boxMask) keepHeader(b box) {
	m.keep(b.start, b.payload-b.start)
	m.size = max(m.size, b.end)
}

// blank turns b into free space.
func (m *boxMask) blank(b box) {
	m.keep(b.start, 4)
	m.put(b.start+4, "free")
	m.keep(b.start+boxHeaderSize, b.payload-b.start-boxHeaderSize) // the optional 64-bit size
}

func (m *boxMask) keepParent(parent box) {
	m.keepHeader(parent)
	for b := range m.children(parent) {
		m.fragmented = m.fragmented || b.name == "mvex"
		switch {
		case b.name == "saio":
			m.fail(errors.New("the movie is encrypted"))
		case !slices.Contains(playbackBoxes[parent.name], b.name), b.name == "tref" && !m.refersToMedia(b):
			m.blank(b)
		case b.name == "trak":
			m.keepTrack(b)
		case playbackBoxes[b.name] != nil:
			m.keepParent(b)
		default:
			m.keepBox(b)
		}
	}
}
