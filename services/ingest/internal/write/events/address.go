package events

import (
	"bytes"

	"github.com/apiary-relay/apiary/pkg/model/tenant"
	"github.com/apiary-relay/apiary/pkg/nostr"
	"github.com/apiary-relay/apiary/pkg/platform/postgres"
	"github.com/apiary-relay/apiary/services/ingest/internal/write/policy"
)

// address is the primary key of ingest.addresses. d is the postgres.TagKey of the d tag.
type address struct {
	community tenant.ID
	kind      nostr.Kind
	pubkey    nostr.PubKey
	d         string
}

func addressOf(community tenant.ID, ev *nostr.Event) address {
	at, _ := policy.CoordinateOf(ev)
	return addressAt(community, ev.PubKey, at)
}

func addressAt(community tenant.ID, author nostr.PubKey, at policy.Coordinate) address {
	return address{community, at.Kind, author, string(postgres.TagKey(at.D))}
}

// addressColumns holds addresses as array parameters.
type addressColumns struct {
	communities []tenant.ID
	kinds       []int32
	pubkeys     [][]byte
	ds          [][]byte
}

func newAddressColumns(n int) *addressColumns {
	return &addressColumns{make([]tenant.ID, 0, n), make([]int32, 0, n), make([][]byte, 0, n), make([][]byte, 0, n)}
}

func (c *addressColumns) add(a address) {
	c.communities = append(c.communities, a.community)
	c.kinds = append(c.kinds, int32(a.kind))
	c.pubkeys = append(c.pubkeys, bytesOf(a.pubkey))
	c.ds = append(c.ds, []byte(a.d))
}

// Newer reports whether the first version wins over the other: the later one wins, and the lower ID
// breaks a tie (NIP-01).
func Newer(createdAt int64, id nostr.ID, otherCreatedAt int64, otherID nostr.ID) bool {
	if createdAt != otherCreatedAt {
		return createdAt > otherCreatedAt
	}
	return bytes.Compare(id[:], otherID[:]) < 0
}

// bytesOf returns a copy of a key or ID as a slice.
func bytesOf[A ~[32]byte](a A) []byte { return a[:] }
