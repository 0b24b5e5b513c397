package wire

import "github.com/apiary-relay/apiary/pkg/nostr"

// ReadExtension is the name of the READ frame in NIP-11's supported_extensions. The frame moves read positions, and
// is specified in services/docs/reference/read-state.md#mark-on-the-websocket.
const ReadExtension = "read"

// AppendClientRead appends ["READ",<id>,<update>]. update must be a JSON object.
func AppendClientRead(dst []byte, id string, update []byte) []byte {
	dst = nostr.AppendString(append(dst, `["READ",`...), id)
	return append(append(append(dst, ','), update...), ']')
}

// AppendRead appends ["READ",<id>], which acknowledges a client's READ.
func AppendRead(dst []byte, id string) []byte {
	return append(nostr.AppendString(append(dst, `["READ",`...), id), ']')
}

// readUpdate consumes the object of a client's READ, checking only its syntax.
func (d *frameDecoder) readUpdate() bool {
	if d.peek() != '{' {
		return d.fail("the marks of a READ must be in a JSON object")
	}
	start := d.i
	if !d.skip() {
		return false
	}
	d.f.RawUpdate = d.b[start:d.i:d.i]
	return true
}
