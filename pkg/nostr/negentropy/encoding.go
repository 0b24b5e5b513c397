package negentropy

import (
	"bytes"
	"math"
	"math/bits"
)

// appendVarint appends n in base 128, most significant digit first.
func appendVarint(dst []byte, n uint64) []byte {
	for shift := (bits.Len64(n) - 1) / 7 * 7; shift > 0; shift -= 7 {
		dst = append(dst, byte(n>>shift)|0x80)
	}
	return append(dst, byte(n)&0x7f)
}

// writer encodes ranges in ascending order.
type writer struct {
	buf   []byte
	bound Item // the exclusive upper bound of the last range
}

func (w *writer) begin(bound Item, mode byte) {
	var timestamp uint64
	if bound.CreatedAt != infinity.CreatedAt {
		timestamp = uint64(bound.CreatedAt-w.bound.CreatedAt) + 1
	}
	prefix := bytes.TrimRight(bound.ID[:], "\x00")
	w.buf = append(appendVarint(w.buf, timestamp), byte(len(prefix)))
	w.buf = append(append(w.buf, prefix...), mode)
	w.bound = bound
}

func (w *writer) skipTo(bound Item) {
	if w.bound != bound {
		w.begin(bound, modeSkip)
	}
}

func (w *writer) fingerprint(s Set, bound Item) {
	w.begin(bound, modeFingerprint)
	w.buf = append(w.buf, s.fingerprint()...)
}

func (w *writer) idList(s Set, bound Item) {
	w.begin(bound, modeIDList)
	w.buf = appendVarint(w.buf, uint64(len(s)))
	for i := range s {
		w.buf = append(w.buf, s[i].ID[:]...)
	}
}

// split lists a small range and fingerprints the parts of a large range.
func (w *writer) split(s Set, bound Item) {
	if len(s) < 2*buckets {
		w.idList(s, bound)
		return
	}
	for left := buckets; left > 1; left-- {
		n := len(s) / left
		w.fingerprint(s[:n], separator(s[n-1], s[n]))
		s = s[n:]
	}
	w.fingerprint(s, bound)
}

// separator returns the shortest bound that is above a and not above b.
func separator(a, b Item) Item {
	bound := Item{CreatedAt: b.CreatedAt}
	for i := 0; compare(bound, a) <= 0; i++ {
		bound.ID[i] = b.ID[i]
	}
	return bound
}

// reader decodes ranges. Its results are meaningless once failed is set.
type reader struct {
	buf    []byte
	bound  Item // the exclusive upper bound of the last range
	failed bool
}

// next reads a range and advances r.bound.
func (r *reader) next() (mode uint64, payload []byte) {
	bound := infinity
	if n := r.varint(); n != 0 && n-1 < uint64(infinity.CreatedAt-r.bound.CreatedAt) {
		bound.CreatedAt = r.bound.CreatedAt + int64(n-1)
	}
	prefix := r.take(r.varint(), 1)
	// A prefix would put the bound past infinity, where a truncated response has to end.
	if bound != infinity {
		copy(bound.ID[:], prefix)
	}
	r.failed = r.failed || len(prefix) > idBytes || compare(bound, r.bound) < 0
	r.bound = bound
	switch mode = r.varint(); mode {
	case modeSkip:
	case modeFingerprint:
		payload = r.take(1, fingerprintBytes)
	case modeIDList:
		payload = r.take(r.varint(), idBytes)
	default:
		r.failed = true
	}
	return mode, payload
}

func (r *reader) varint() (n uint64) {
	for i, b := range r.buf {
		if n > math.MaxUint64>>7 {
			break
		}
		n = n<<7 | uint64(b&0x7f)
		if b < 0x80 {
			r.buf = r.buf[i+1:]
			return n
		}
	}
	r.failed = true
	return 0
}

// take consumes count elements of size bytes each.
func (r *reader) take(count uint64, size int) []byte {
	if count > uint64(len(r.buf)/size) {
		r.failed = true
		return nil
	}
	b := r.buf[:int(count)*size]
	r.buf = r.buf[len(b):]
	return b
}
