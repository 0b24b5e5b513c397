package wsframe

import (
	"encoding/binary"

	"github.com/coder/websocket"
)

// First header bytes: the FIN bit and an opcode (RFC 6455 §5.2).
const (
	finText   = 0x80 | 0x1
	finBinary = 0x80 | 0x2
	finClose  = 0x80 | 0x8
	finPing   = 0x80 | 0x9
	finPong   = 0x80 | 0xa
)

// maxHeader is the longest header of an unmasked frame.
const maxHeader = 10

// MaxControlPayload is the maximum payload of a control frame in bytes (RFC 6455 §5.5).
const MaxControlPayload = 125

// Frame holds one encoded server frame, or several coalesced ones. Its bytes are immutable, so it
// can be queued on any number of connections.
type Frame struct {
	// Head begins with the WebSocket header.
	Head []byte
	// Body is the remainder of the payload, if any.
	Body []byte
	// More is the number of additional frames in Head. If it is positive, Body is nil.
	More int
}

// Count returns the number of WebSocket frames in f.
func (f Frame) Count() int { return 1 + f.More }

// Size returns the encoded size in bytes.
func (f Frame) Size() int { return len(f.Head) + len(f.Body) }

// Build returns a text frame whose payload fill appends to dst. It allocates only once if the
// payload is at most hint bytes.
func Build(hint int, fill func(dst []byte) []byte) Frame {
	buf := fill(make([]byte, maxHeader, maxHeader+hint))
	return Frame{Head: sealHeader(buf, len(buf)-maxHeader)}
}

// Text returns a text frame containing prefix and then body. It references body without copying it.
func Text(prefix, body []byte) Frame {
	buf := append(make([]byte, maxHeader, maxHeader+len(prefix)), prefix...)
	return Frame{Head: sealHeader(buf, len(prefix)+len(body)), Body: body}
}

// Binary is like Text but returns a binary frame.
func Binary(prefix, body []byte) Frame {
	f := Text(prefix, body)
	f.Head[0] = finBinary
	return f
}

// AppendText appends a text frame containing prefix and then body to dst.
func AppendText(dst, prefix, body []byte) []byte {
	n := len(prefix) + len(body)
	switch {
	case n <= 125:
		dst = append(dst, finText, byte(n))
	case n <= 0xffff:
		dst = binary.BigEndian.AppendUint16(append(dst, finText, 126), uint16(n))
	default:
		dst = binary.BigEndian.AppendUint64(append(dst, finText, 127), uint64(n))
	}
	return append(append(dst, prefix...), body...)
}

// Ping returns an empty ping frame.
func Ping() Frame { return Frame{Head: []byte{finPing, 0}} }

// Pong returns a pong frame with a copy of payload, truncated to MaxControlPayload.
func Pong(payload []byte) Frame { return control(finPong, payload) }

// Close returns a close frame. It has no payload if code is StatusNoStatusRcvd.
func Close(code websocket.StatusCode, reason string) Frame {
	if code == websocket.StatusNoStatusRcvd {
		return control(finClose, nil)
	}
	return control(finClose, append(binary.BigEndian.AppendUint16(nil, uint16(code)), reason...))
}

func control(first byte, payload []byte) Frame {
	payload = payload[:min(len(payload), MaxControlPayload)]
	head := append(make([]byte, 0, 2+len(payload)), first, byte(len(payload)))
	return Frame{Head: append(head, payload...)}
}

// sealHeader writes the text header for an n-byte payload so that it ends at buf[maxHeader]. It
// returns buf without the unused leading bytes.
func sealHeader(buf []byte, n int) []byte {
	switch {
	case n <= 125:
		buf = buf[maxHeader-2:]
		buf[1] = byte(n)
	case n <= 0xffff:
		buf = buf[maxHeader-4:]
		buf[1] = 126
		binary.BigEndian.PutUint16(buf[2:], uint16(n))
	default:
		buf[1] = 127
		binary.BigEndian.PutUint64(buf[2:], uint64(n))
	}
	buf[0] = finText
	return buf
}
