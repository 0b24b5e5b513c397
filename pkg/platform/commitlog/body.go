package commitlog

import (
	"bytes"
	"encoding/hex"
	"errors"
)

const (
	// marker precedes packed bytes. It cannot occur in JSON (RFC 8259).
	marker = 0x00
	// packedBytes is the size of an event ID, a public key or half of a signature.
	packedBytes = 32
	hexDigits   = 2 * packedBytes
)

// ErrCorrupt means that a body was not written by [Pack].
var ErrCorrupt = errors.New("stored event is corrupt")

// Pack returns the body column for an event's JSON. It replaces each run of 64 lowercase hex digits
// with a zero byte and their 32 bytes, which makes a typical message a quarter smaller.
func Pack(json []byte) []byte {
	body := make([]byte, 0, len(json))
	copied := 0
	run := 0
	for i, c := range json {
		if c-'0' > 9 && c-'a' > 5 {
			run = 0
			continue
		}
		run++
		if run == hexDigits {
			start := i + 1 - hexDigits
			body = append(body, json[copied:start]...)
			body = append(body, marker)
			body, _ = hex.AppendDecode(body, json[start:i+1]) // the digits were just checked
			copied = i + 1
			run = 0
		}
	}
	return append(body, json[copied:]...)
}

// Unpack returns the JSON that [Pack] was given, or ErrCorrupt. It does not retain body.
func Unpack(body []byte) ([]byte, error) {
	size := 0
	for rest := body; len(rest) > 0; {
		text, packed, found := bytes.Cut(rest, []byte{marker})
		size += len(text)
		if !found {
			break
		}
		if len(packed) < packedBytes {
			return nil, ErrCorrupt
		}
		size += hexDigits
		rest = packed[packedBytes:]
	}
	json := make([]byte, 0, size)
	for {
		text, packed, found := bytes.Cut(body, []byte{marker})
		json = append(json, text...)
		if !found {
			return json, nil
		}
		json = hex.AppendEncode(json, packed[:packedBytes])
		body = packed[packedBytes:]
	}
}

// JSON is an event as it was sent. Scanning a body column into a *JSON unpacks it. NULL becomes nil.
type JSON []byte

// ScanBytes implements pgtype.BytesScanner.
func (j *JSON) ScanBytes(body []byte) (err error) {
	if body == nil {
		*j = nil
		return nil
	}
	*j, err = Unpack(body)
	return err
}
