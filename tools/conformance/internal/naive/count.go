package naive

import (
	"bytes"
	"crypto/sha256"
	"encoding/binary"
	"encoding/hex"
	"encoding/json"
	"math/big"
	"math/bits"
	"slices"
	"strconv"
	"strings"

	"github.com/apiary-relay/apiary/pkg/nostr"
	"github.com/apiary-relay/apiary/tools/conformance/internal/client"
	"github.com/apiary-relay/apiary/tools/conformance/internal/model"
)

// count responds to a COUNT (NIP-45). Called with the relay's mu held.
func (c *conn) count(id string, filters []model.Filter) {
	r := c.relay
	found := map[nostr.ID]*nostr.Event{}
	n := 0
	for i := range filters {
		for _, e := range r.query(c, &filters[i]) {
			found[e.ID] = e
			n++
		}
	}
	if !r.hasFault(CountsTwice) {
		n = len(found)
	}
	response := map[string]any{"count": n}
	if len(filters) == 1 && len(filters[0].Tags) == 1 {
		for _, values := range filters[0].Tags {
			if len(values) > 0 {
				response["hll"] = r.registers(values[0], found)
			}
		}
	}
	c.send(client.LabelCount, id, response)
}

// registers returns the hex-encoded HyperLogLog of the events' authors.
func (r *Relay) registers(value string, found map[nostr.ID]*nostr.Event) string {
	if parts := strings.SplitN(value, ":", 3); len(parts) == 3 && len(parts[1]) == 64 {
		value = parts[1]
	}
	if _, err := nostr.ParseID(value); err != nil {
		sum := sha256.Sum256([]byte(value))
		value = hex.EncodeToString(sum[:])
	}
	digit, _ := strconv.ParseInt(value[32:33], 16, 8) // value is valid hex
	offset := int(digit) + 8
	if r.hasFault(WrongHLL) {
		offset--
	}
	var registers [256]byte
	for _, e := range found {
		// Count the leading zeros after the byte that selects the register.
		rest := new(big.Int).SetBytes(e.PubKey[offset+1:])
		zeros := 8*(31-offset) - rest.BitLen()
		at := e.PubKey[offset]
		registers[at] = max(registers[at], byte(zeros+1))
	}
	return hex.EncodeToString(registers[:])
}

// negOpen responds to a NEG-OPEN (NIP-77) with all matching IDs, unless the client's fingerprint
// shows that it has them already. Called with the relay's mu held.
func (c *conn) negOpen(id string, raw []json.RawMessage) {
	var message string
	filters, err := decodeFilters(raw[:min(1, len(raw))])
	if err != nil || len(raw) != 2 || json.Unmarshal(raw[1], &message) != nil {
		c.send(client.LabelNegErr, id, "invalid: no filter or message")
		return
	}
	b, err := hex.DecodeString(message)
	fullRange := []byte{0, 0} // one range up to infinity
	switch {
	case err != nil || len(b) == 0:
		c.send(client.LabelNegErr, id, "invalid: malformed message")
		return
	case b[0] != 0x61:
		c.send(client.LabelNegMsg, id, "61")
		return
	case !bytes.HasPrefix(b[1:], fullRange) || len(b) < 5:
		c.send(client.LabelNegErr, id, "invalid: more than one range")
		return
	}
	events := c.relay.query(c, &filters[0])
	response := []byte{0x61}
	mode := b[3]
	payload := b[4:]
	switch {
	case mode == 1 && bytes.Equal(payload, fingerprint(events)):
	case mode == 1 && len(payload) == 16, mode == 2 && payload[0] == 0 && len(payload) == 1:
		if c.relay.hasFault(NegentropyOmitsID) {
			events = events[:max(0, len(events)-1)]
		}
		response = append(response, 0, 0, 2, byte(len(events)))
		for _, e := range events {
			response = append(response, e.ID[:]...)
		}
	default:
		c.send(client.LabelNegErr, id, "invalid: malformed message")
		return
	}
	c.send(client.LabelNegMsg, id, hex.EncodeToString(response))
}

// fingerprint returns the negentropy fingerprint of fewer than 128 events.
func fingerprint(events []*nostr.Event) []byte {
	var sum [32]byte
	for _, e := range events {
		carry := uint64(0)
		for i := 0; i < 32; i += 8 {
			a := binary.LittleEndian.Uint64(sum[i:])
			b := binary.LittleEndian.Uint64(e.ID[i:])
			s, out := bits.Add64(a, b, carry)
			carry = out
			binary.LittleEndian.PutUint64(sum[i:], s)
		}
	}
	hash := sha256.Sum256(append(slices.Clone(sum[:]), byte(len(events))))
	return hash[:16]
}
