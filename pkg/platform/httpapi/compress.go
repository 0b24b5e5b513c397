package httpapi

import (
	"bytes"
	"net/http"
	"strconv"
	"strings"
	"sync"

	"github.com/klauspost/compress/gzip"
)

// minCompressed is the size from which a body is compressed. A smaller one fits in a packet anyway.
const minCompressed = 1400

var compressors = sync.Pool{New: func() any {
	w, _ := gzip.NewWriterLevel(nil, gzip.BestSpeed) // the level is valid
	return w
}}

// compress returns the body to send and its Content-Encoding, if any. It compresses the whole body before any of it
// is written, so that a slow client holds no compressor, which is far larger than a page.
func compress(request http.Header, body []byte) (encoded []byte, encoding string) {
	if len(body) < minCompressed || !acceptsGzip(request) {
		return body, ""
	}
	packed := bytes.NewBuffer(make([]byte, 0, len(body)/2))
	w := compressors.Get().(*gzip.Writer)
	defer compressors.Put(w)
	w.Reset(packed)
	_, _ = w.Write(body) // a Buffer does not fail
	_ = w.Close()
	return packed.Bytes(), "gzip"
}

// acceptsGzip reports whether Accept-Encoding names gzip with a weight above 0 (RFC 9110).
func acceptsGzip(request http.Header) bool {
	for coding := range strings.SplitSeq(strings.ToLower(strings.Join(request.Values("Accept-Encoding"), ",")), ",") {
		name, parameter, hasWeight := strings.Cut(coding, ";")
		if strings.TrimSpace(name) == "gzip" {
			weight, err := strconv.ParseFloat(strings.TrimPrefix(strings.TrimSpace(parameter), "q="), 64)
			return !hasWeight || err == nil && weight > 0
		}
	}
	return false
}
