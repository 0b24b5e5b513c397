package cases

import (
	"crypto/sha256"
	"encoding/hex"
	"errors"
	"fmt"
	"math/big"
	"slices"
	"strings"

	"github.com/apiary-relay/apiary/pkg/nostr"
	"github.com/apiary-relay/apiary/tools/conformance/internal/client"
	"github.com/apiary-relay/apiary/tools/conformance/internal/suite"
)

// Hex-encoded prefixes of negentropy V1 messages.
const (
	negVersion     = "61"
	negIDList      = negVersion + "000002" // a single unbounded range in ID list mode
	negFingerprint = negVersion + "000001" // a single unbounded range in fingerprint mode
)

// negOpen sends a NEG-OPEN and returns the NEG-MSG or NEG-ERR response.
func negOpen(t *suite.T, u *suite.User, f any, message string) *client.Frame {
	id := u.Conn().NewSub()
	response, err := u.Exchange([]any{"NEG-OPEN", id, f, message}, func(f *client.Frame) bool {
		return f.Sub == id && (f.Label == client.LabelNegMsg || f.Label == client.LabelNegErr)
	})
	t.Check(err == nil, "NEG-MSG or NEG-ERR", "%v", err)
	return response
}

// fingerprint returns the negentropy fingerprint of fewer than 128 events.
func fingerprint(events []*nostr.Event) string {
	sum := new(big.Int)
	for _, e := range events {
		id := slices.Clone(e.ID[:])
		slices.Reverse(id) // IDs are summed as little-endian integers
		sum.Add(sum, new(big.Int).SetBytes(id))
	}
	sum.Mod(sum, new(big.Int).Lsh(big.NewInt(1), 256))
	digest := sum.FillBytes(make([]byte, 32))
	slices.Reverse(digest)
	digest = append(digest, byte(len(events))) // a varint below 128
	hash := sha256.Sum256(digest)
	return hex.EncodeToString(hash[:16])
}

// negIDs returns the IDs listed in message and reports whether any range is still unresolved.
func negIDs(message string) (ids []string, unresolved bool, err error) {
	b, err := hex.DecodeString(message)
	if err != nil {
		return nil, false, err
	}
	if len(b) == 0 || b[0] != 0x61 {
		return nil, false, errors.New("not version 1")
	}
	r := negReader{b: b[1:]}
	for len(r.b) > 0 && r.err == nil {
		r.varint()          // bound timestamp
		r.bytes(r.varint()) // bound ID prefix
		switch r.varint() {
		case 0:
		case 1:
			r.bytes(16)
			unresolved = true
		case 2:
			for range r.varint() {
				ids = append(ids, hex.EncodeToString(r.bytes(32)))
				if r.err != nil {
					break
				}
			}
		default:
			r.err = errors.New("unknown mode")
		}
	}
	return ids, unresolved, r.err
}

// negReader parses a negentropy message. After an error, its methods return zero values.
type negReader struct {
	b   []byte
	err error
}

func (r *negReader) varint() int {
	n := 0
	for i, b := range r.b {
		n = n<<7 | int(b&0x7f)
		if b&0x80 == 0 && i < 9 {
			r.b = r.b[i+1:]
			return n
		}
	}
	r.err = errors.New("bad varint")
	r.b = nil
	return 0
}

func (r *negReader) bytes(n int) []byte {
	if n < 0 || n > len(r.b) {
		r.err = errors.New("truncated message")
		r.b = nil
		return nil
	}
	b := r.b[:n]
	r.b = r.b[n:]
	return b
}

var nip77 = []suite.Case{
	{
		ID: "empty-client", Required: true,
		Title: "a client with no events receives every ID",
		Run: func(t *suite.T) {
			alice := t.User()
			list := alice.PublishNotes(5)
			f := negOpen(t, alice, suite.ByAuthor(alice), negIDList+"00")
			t.Check(f.Label == client.LabelNegMsg, "NEG-MSG", "%s", f)
			got, _, err := negIDs(f.Message)
			t.Check(err == nil, "a negentropy message", "%v in %s", err, f)
			want := suite.ByID(list...).IDs
			slices.Sort(want)
			slices.Sort(got)
			t.Check(slices.Equal(want, got), fmt.Sprint(want), "%v", got)
		},
	},
	{
		ID: "in-sync", Required: true,
		Title: "a client with the same events receives no differences",
		Run: func(t *suite.T) {
			alice := t.User()
			list := alice.PublishNotes(5)
			f := negOpen(t, alice, suite.ByAuthor(alice), negFingerprint+fingerprint(list))
			t.Check(f.Label == client.LabelNegMsg, "NEG-MSG", "%s", f)
			got, unresolved, err := negIDs(f.Message)
			t.Check(err == nil && len(got) == 0 && !unresolved, "a message without ids or fingerprints", "%s", f)
		},
	},
	{
		ID: "difference", Required: true,
		Title: "a missing event is detected",
		Run: func(t *suite.T) {
			alice := t.User()
			list := alice.PublishNotes(5)
			f := negOpen(t, alice, suite.ByAuthor(alice), negFingerprint+fingerprint(list[1:]))
			t.Check(f.Label == client.LabelNegMsg, "NEG-MSG", "%s", f)
			got, unresolved, err := negIDs(f.Message)
			t.Check(err == nil && (unresolved || slices.Contains(got, list[0].ID.String())),
				"the missing ID or a narrower range", "%s", f)
		},
	},
	{
		ID: "bad-message", Required: true,
		Title: "a malformed message gets NEG-ERR",
		Run: func(t *suite.T) {
			alice := t.User()
			f := negOpen(t, alice, suite.ByAuthor(alice), negIDList+strings.Repeat("ff", 20))
			t.Check(f.Label == client.LabelNegErr, "NEG-ERR", "%s", f)
		},
	},
	{
		ID: "unknown-version", Required: true,
		Title: "an unknown protocol version gets the supported version or NEG-ERR",
		Run: func(t *suite.T) {
			alice := t.User()
			f := negOpen(t, alice, suite.ByAuthor(alice), "6f")
			t.Check(f.Label == client.LabelNegErr || f.Message == negVersion, "NEG-MSG "+negVersion, "%s", f)
		},
	},
	{
		ID: "close", Required: true,
		Title: "NEG-CLOSE is accepted",
		Run: func(t *suite.T) {
			alice := t.User()
			f := negOpen(t, alice, suite.ByAuthor(alice), negIDList+"00")
			alice.Send("NEG-CLOSE", f.Sub)
			alice.Query(suite.ByAuthor(alice))
		},
	},
}
