// Package placement maps topics to partitions and partitions to nodes.
//
// All services must agree on these hash functions, and stored streams depend on them, so they must
// never change.
package placement

import (
	"cmp"
	"encoding/binary"
	"slices"

	"github.com/cespare/xxhash/v2"
)

// DefaultPartitions is the number of partitions of a new cluster.
const DefaultPartitions = 64

// Partition returns the partition of a topic, in [0, partitions). channel is the h tag value, or
// empty for the community's global topic. A partition count of 0 is treated as 1.
//
// The result is xxhash64(community as 8 big-endian bytes ‖ channel) mod partitions.
func Partition(community int64, channel string, partitions uint32) uint32 {
	if partitions <= 1 {
		return 0
	}
	var key [8]byte
	binary.BigEndian.PutUint64(key[:], uint64(community))
	var d xxhash.Digest
	d.Reset()
	_, _ = d.Write(key[:]) // a hash never fails
	_, _ = d.WriteString(channel)
	return uint32(d.Sum64() % uint64(partitions))
}

// Rank returns a copy of nodes in order of preference for the partition, using rendezvous hashing.
// Removing a node moves only that node's partitions.
//
// The order depends only on the set of names. Any node can serve any partition, so callers that see
// different sets lose only cache locality.
func Rank(partition uint32, nodes []string) []string {
	type scored struct {
		name  string
		score uint64
	}
	list := make([]scored, len(nodes))
	for i, n := range nodes {
		list[i] = scored{n, score(partition, n)}
	}
	slices.SortFunc(list, func(a, b scored) int {
		return cmp.Or(cmp.Compare(b.score, a.score), cmp.Compare(a.name, b.name))
	})
	ranked := make([]string, len(list))
	for i := range list {
		ranked[i] = list[i].name
	}
	return ranked
}

// Owner returns Rank(partition, nodes)[0] without allocating. It returns false if nodes is empty.
func Owner(partition uint32, nodes []string) (string, bool) {
	if len(nodes) == 0 {
		return "", false
	}
	best := nodes[0]
	bestScore := score(partition, nodes[0])
	for _, n := range nodes[1:] {
		if s := score(partition, n); s > bestScore || (s == bestScore && n < best) {
			best = n
			bestScore = s
		}
	}
	return best, true
}

// score is the weight of a node for a partition; the highest wins.
func score(partition uint32, node string) uint64 {
	var key [4]byte
	binary.BigEndian.PutUint32(key[:], partition)
	var d xxhash.Digest
	d.Reset()
	_, _ = d.Write(key[:])
	_, _ = d.WriteString(node)
	return d.Sum64()
}
