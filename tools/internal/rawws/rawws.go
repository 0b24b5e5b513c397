// Package rawws is a minimal WebSocket client (RFC 6455) for benchmarks and attacks. Unlike a
// library, it can send invalid frames, and it reads without allocating so that the client's cost does
// not distort measurements.
package rawws

import (
	"encoding/binary"
)

// Opcodes and the FIN bit, from RFC 6455 section 5.2.
const (
	Continuation = 0x0
	Text         = 0x1
	Binary       = 0x2
	Close        = 0x8
	Ping         = 0x9
	Pong         = 0xa
	Final        = 0x80
)

// masked is the MASK bit, which every client frame must set.
const masked = 0x80

// appendFrame appends a client frame. The masking key is zero, so the payload needs no
// transformation.
func appendFrame(dst []byte, header byte, payload []byte) []byte {
	dst = append(dst, header)
	switch n := len(payload); {
	case n < 126:
		dst = append(dst, masked|byte(n))
	case n < 1<<16:
		dst = binary.BigEndian.AppendUint16(append(dst, masked|126), uint16(n))
	default:
		dst = binary.BigEndian.AppendUint64(append(dst, masked|127), uint64(n))
	}
	return append(append(dst, 0, 0, 0, 0), payload...)
}
