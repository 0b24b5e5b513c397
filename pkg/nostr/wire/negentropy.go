package wire

import (
	"encoding/hex"

	"github.com/apiary-relay/apiary/pkg/nostr"
)

// AppendNegOpen appends ["NEG-OPEN",<subID>,<filter>,<hex of msg>] (NIP-77).
func AppendNegOpen(dst []byte, subID string, filter nostr.Filter, msg []byte) []byte {
	dst = nostr.AppendString(append(dst, `["NEG-OPEN",`...), subID)
	return appendNegPayload(filter.AppendJSON(append(dst, ',')), msg)
}

// AppendNegMsg appends ["NEG-MSG",<subID>,<hex of msg>] (NIP-77).
func AppendNegMsg(dst []byte, subID string, msg []byte) []byte {
	return appendNegPayload(nostr.AppendString(append(dst, `["NEG-MSG",`...), subID), msg)
}

// AppendNegClose appends ["NEG-CLOSE",<subID>] (NIP-77).
func AppendNegClose(dst []byte, subID string) []byte {
	return append(nostr.AppendString(append(dst, `["NEG-CLOSE",`...), subID), ']')
}

// AppendNegErr appends ["NEG-ERR",<subID>,<msg>] (NIP-77). msg must include its machine-readable
// prefix.
func AppendNegErr(dst []byte, subID, msg string) []byte {
	dst = nostr.AppendString(append(dst, `["NEG-ERR",`...), subID)
	return append(nostr.AppendString(append(dst, ','), msg), ']')
}

func appendNegPayload(dst, msg []byte) []byte {
	return append(hex.AppendEncode(append(dst, `,"`...), msg), `"]`...)
}

// negArguments consumes the elements after the subscription ID of a client's NIP-77 frame.
func (d *frameDecoder) negArguments() bool {
	if d.f.Label == LabelNegOpen {
		f := filterDecoder{scanner: &d.scanner, limits: d.limits}
		if !d.next() || !f.decode() {
			return false
		}
		d.unsupported = f.unsupported != ""
		if d.unsupported {
			return d.fail(f.unsupported)
		}
		d.f.Filters = []nostr.Filter{f.f}
	}
	return d.f.Label == LabelNegClose || d.next() && d.negPayload(&d.f.Negentropy)
}

func (d *frameDecoder) negPayload(dst *[]byte) bool {
	const message = "a negentropy message must be a hexadecimal string"
	if d.peek() != '"' {
		return d.fail(message)
	}
	t, ok := d.str()
	if !ok {
		return false
	}
	var err error
	*dst, err = hex.AppendDecode(nil, d.bytes(t))
	return err == nil || d.failAt(t.start, message)
}
