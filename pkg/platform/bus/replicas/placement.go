package replicas

import (
	"cmp"
	"encoding/binary"

	"github.com/cespare/xxhash/v2"

	"github.com/apiary-relay/apiary/pkg/model/tenant"
)

// Compare orders two replicas, given by name, for a community. It returns a negative number if a is
// preferred. Removing a replica moves only the communities that preferred it (rendezvous hashing), and
// processes agree on the order without coordination.
func Compare(community tenant.ID, a, b string) int {
	return cmp.Or(cmp.Compare(score(community, b), score(community, a)), cmp.Compare(a, b))
}

// score is the weight of a replica for a community; the highest wins.
func score(community tenant.ID, name string) uint64 {
	var key [8]byte
	binary.BigEndian.PutUint64(key[:], uint64(community))
	var d xxhash.Digest
	d.Reset()
	_, _ = d.Write(key[:]) // a hash never fails
	_, _ = d.WriteString(name)
	return d.Sum64()
}
