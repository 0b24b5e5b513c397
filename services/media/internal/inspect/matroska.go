package inspect

import (
	"encoding/binary"
	"errors"
	"io"
	"math/bits"
	"slices"
	"strings"
)

// IDs of the elements of Matroska (RFC 9559), of which WebM is a subset.
const (
	idHeader         = 0x1a45dfa3
	idSegment        = 0x18538067
	idSeekHead       = 0x114d9b74
	idInfo           = 0x1549a966
	idTracks         = 0x1654ae6b
	idTrackEntry     = 0xae
	idTrackType      = 0x83
	idCues           = 0x1c53bb6b
	idCluster        = 0x1f43b675
	idTimestamp      = 0xe7
	idPosition       = 0xa7
	idPrevSize       = 0xab
	idSimpleBlock    = 0xa3
	idBlockGroup     = 0xa0
	idTags           = 0x1254c367
	idTag            = 0x7373
	idTargets        = 0x63c0
	idSimpleTag      = 0x67c8
	idTagName        = 0x45a3
	idTagString      = 0x4487
	idTagLanguage    = 0x447a
	idTagLanguageBCP = 0x447b
	idTagDefault     = 0x4484
	idChecksum       = 0xbf
	idVoid           = 0xec
)

// Values of a track's type.
const (
	trackVideo = 1
	trackAudio = 2
)

// technicalTags are the names of the tags that an encoder writes about its own work.
var technicalTags = []string{"ENCODER", "DURATION", "ALPHA_MODE"}

// maxTagName is the length of the longest name that is compared with technicalTags, in bytes.
const maxTagName = 32

var errDamagedElement = errors.New("the file is damaged")

// element is the header of an EBML element (RFC 8794).
type element struct {
	id int64
	// The payload ends at end. An open element has no size, because it was written while recording.
	start, payload, end int64
	open                bool
}

// elements reads the headers of a range of a file, in order.
type elements struct {
	*fields
	pos, end int64
}

func (s *source) elements(start, end int64) *elements {
	return &elements{fields: s.fields(start, end), pos: start, end: end}
}

// integer reads an integer of variable length, with the bit that marks its length.
func (r *elements) integer() (value int64, size int) {
	first := r.number(1)
	size = bits.LeadingZeros8(uint8(first)) + 1
	if size > 8 {
		r.src.fail(errDamagedElement)
		return 0, 0
	}
	r.pos += int64(size)
	return first<<(8*(size-1)) | r.number(size-1), size
}

// next reads a header. Unless the caller calls pass, the element after it is its first child.
func (r *elements) next() (e element, ok bool) {
	if r.pos >= r.end {
		return e, false
	}
	e.start = r.pos
	e.id, _ = r.integer()
	marked, size := r.integer()
	unknown := int64(1)<<(7*size) - 1
	e.payload = r.pos
	e.end = min(r.pos+marked&unknown, r.end)
	e.open = marked&unknown == unknown
	if e.open && e.id != idSegment && e.id != idCluster {
		r.src.fail(errDamagedElement)
	}
	return e, r.src.err == nil
}

// pass skips the payload of e, which next has just returned.
func (r *elements) pass(e element) {
	if n := e.end - r.pos; n <= int64(r.r.Buffered()) {
		r.skip(int(n))
	} else {
		r.r.Reset(io.NewSectionReader(r.src.file, e.end, r.end-e.end))
	}
	r.pos = e.end
}

// stripMatroska replaces tags, attachments, chapters and unknown elements with padding. A recording that has none
// stays as it is, even if it was cut off.
func stripMatroska(file *io.SectionReader) (io.Reader, error) {
	m := &mask{source: source{file: file}}
	top := &source{file: file}
	r := top.elements(0, file.Size())
	kept := int64(0) // the start of the bytes that have yet to be added to m
	for m.err == nil {
		e, ok := r.next()
		if !ok {
			break
		}
		if e.id == idSegment || e.open {
			continue
		}
		if !m.isPlayed(e) {
			m.keep(kept, e.start-kept)
			m.void(e)
			kept = e.end
		}
		r.pass(e)
	}
	if errors.Is(top.err, io.EOF) || errors.Is(top.err, io.ErrUnexpectedEOF) { // in the last header
		top.err = nil
	}
	m.fail(top.err)
	m.keep(kept, file.Size()-kept)
	return m, m.finish()
}

// isPlayed reports whether a player needs a child of the segment or of an open cluster.
func (m *mask) isPlayed(e element) bool {
	switch e.id {
	case idHeader, idSeekHead, idInfo, idCues, idCluster, idChecksum,
		idTimestamp, idPosition, idPrevSize, idSimpleBlock, idBlockGroup:
		return true
	case idTracks:
		m.checkTracks(e)
		return true
	case idTags:
		return m.hasOnlyTechnicalTags(e)
	}
	return false
}

// checkTracks fails for a track of subtitles or metadata, whose blocks are mixed with the others.
func (m *mask) checkTracks(tracks element) {
	r := m.elements(tracks.payload, tracks.end)
	for e, ok := r.next(); ok && m.charge(blockCost); e, ok = r.next() {
		switch size := e.end - e.payload; {
		case e.id == idTrackEntry:
		case e.id != idTrackType:
			r.pass(e)
		case size > 8:
			m.fail(errDamagedElement)
		default:
			if trackType := r.number(int(size)); trackType != trackVideo && trackType != trackAudio {
				m.fail(errors.New("the file has a subtitle or data track"))
			}
			r.pos = e.end
		}
	}
}

func (m *mask) hasOnlyTechnicalTags(tags element) bool {
	r := m.elements(tags.payload, tags.end)
	for e, ok := r.next(); ok && m.charge(blockCost); e, ok = r.next() {
		switch e.id {
		case idTag, idSimpleTag:
			continue
		case idTargets, idTagString, idTagLanguage, idTagLanguageBCP, idTagDefault, idChecksum:
		case idTagName:
			name, err := io.ReadAll(io.NewSectionReader(m.file, e.payload, min(e.end-e.payload, maxTagName)))
			if err != nil || !slices.Contains(technicalTags, strings.ToUpper(string(name))) {
				return false
			}
		default:
			return false
		}
		r.pass(e)
	}
	return true
}

// void overwrites e with padding. Padding keeps its header, and loses any old data.
func (m *mask) void(e element) {
	m.size = max(m.size, e.end)
	if e.id == idVoid {
		m.keep(e.start, e.payload-e.start)
		return
	}
	size := min(e.payload-e.start-1, 8) // the bytes of the header that follow the new ID
	marked := 1<<(7*size) | (e.end - e.start - 1 - size)
	m.put(e.start, string(append([]byte{idVoid}, binary.BigEndian.AppendUint64(nil, uint64(marked))[8-size:]...)))
}
