package inspect

import (
	"bufio"
	"cmp"
	"errors"
	"io"
	"slices"
	"strings"
)

const (
	// maxWork limits the time and memory for one file. A range of image or sample data costs 1, which
	// is enough for over two hours of video with one range per frame.
	maxWork = 1 << 19
	// blockCost is the cost of a box, a directory entry or a JPEG segment.
	blockCost = maxWork / maxBlocks
)

var errOverlap = errors.New("parts of the file overlap")

// source is a file whose parts refer to each other by offset.
type source struct {
	file         *io.SectionReader
	littleEndian bool
	work         int
	err          error // first error; later reads return zeros
}

func (s *source) fail(err error) {
	if s.err == nil {
		s.err = err
	}
}

// charge counts work against maxWork and reports whether parsing may continue.
func (s *source) charge(work int) bool {
	s.work += work
	if s.work > maxWork {
		s.fail(errTooManyBlocks)
	}
	return s.err == nil
}

// fields reads consecutive fields from a range of a source.
type fields struct {
	src *source
	r   *bufio.Reader
	buf [8]byte
}

func (s *source) fields(start, end int64) *fields {
	size := max(end-start, 0)
	return &fields{src: s, r: bufio.NewReaderSize(io.NewSectionReader(s.file, start, size), int(min(size, 4<<10)))}
}

// read returns the next n bytes, at most 8. They are valid until the next read.
func (f *fields) read(n int) []byte {
	data := f.buf[:n]
	if f.src.err == nil {
		_, f.src.err = io.ReadFull(f.r, data)
	}
	if f.src.err != nil {
		clear(data)
	}
	return data
}

func (f *fields) skip(n int) {
	if f.src.err == nil {
		_, f.src.err = f.r.Discard(n)
	}
}

// name returns a four-character code.
func (f *fields) name() string { return string(f.read(4)) }

// number returns an unsigned integer of up to 8 bytes. It is negative if it overflows.
func (f *fields) number(size int) (n int64) {
	data := f.read(size)
	if f.src.littleEndian {
		slices.Reverse(data)
	}
	for _, b := range data {
		n = n<<8 | int64(b)
	}
	return n
}

// mask describes a copy of a file in which every byte is zero unless it was kept or replaced.
// Nothing moves, so the offsets in the file stay valid. The copy ends with its last piece.
type mask struct {
	source
	pieces []piece
	size   int64
	pos    int64 // offset of the next Read
}

type piece struct {
	start, end int64
	// data replaces the range, and must not be shorter. If it is nil, the range is kept.
	data io.Reader
}

// keep copies n bytes at offset, or as many as the file has.
func (m *mask) keep(offset, n int64) { m.replace(offset, n, nil) }

// put writes text at offset.
func (m *mask) put(offset int64, text string) {
	m.replace(offset, int64(len(text)), strings.NewReader(text))
}

func (m *mask) replace(offset, n int64, data io.Reader) {
	if offset < 0 || n < 0 {
		m.fail(errors.New("an offset or size is out of range"))
	}
	n = min(n, m.file.Size()-offset)
	if m.charge(1) && n > 0 {
		m.pieces = append(m.pieces, piece{offset, offset + n, data})
		m.size = max(m.size, offset+n)
	}
}

// finish must be called before Read. Kept ranges may overlap, but a replaced one must stand alone.
func (m *mask) finish() error {
	slices.SortFunc(m.pieces, func(a, b piece) int { return cmp.Compare(a.start, b.start) })
	merged := m.pieces[:0]
	for _, p := range m.pieces {
		if len(merged) > 0 {
			last := &merged[len(merged)-1]
			if p.start <= last.end && p.data == nil && last.data == nil {
				last.end = max(last.end, p.end)
				continue
			}
			if p.start < last.end {
				m.fail(errOverlap)
			}
		}
		merged = append(merged, p)
	}
	m.pieces = merged
	return m.err
}

// Read reads the copy.
func (m *mask) Read(buf []byte) (n int, err error) {
	if len(m.pieces) > 0 && m.pos == m.pieces[0].end {
		m.pieces = m.pieces[1:]
	}
	next := piece{start: m.size, end: m.size}
	if len(m.pieces) > 0 {
		next = m.pieces[0]
	}
	upTo := func(end int64) []byte { return buf[:min(int64(len(buf)), end-m.pos)] }
	switch {
	case m.pos == m.size:
		return 0, io.EOF
	case m.pos < next.start:
		n, err = zeros{}.Read(upTo(next.start))
	case next.data != nil:
		n, err = io.ReadFull(next.data, upTo(next.end))
	default:
		n, err = m.file.ReadAt(upTo(next.end), m.pos)
	}
	m.pos += int64(n)
	return n, err
}

type zeros struct{}

func (zeros) Read(p []byte) (int, error) {
	clear(p)
	return len(p), nil
}
