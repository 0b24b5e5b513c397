package authz

import (
	"sync"

	"github.com/apiary-relay/apiary/pkg/model/tenant"
)

// generationSize is the number of communities in each of a RevocationLog's two generations.
const generationSize = 16 << 10

// RevocationLog records the latest revocation received for each community. It closes the race in
// which access is revoked after a client's access check but before its socket is registered.
//
// The connecting side calls Mark, checks access, registers the socket and then calls ChangedSince.
// The revoking side calls Record and then scans the sockets. In any interleaving, at least one
// side sees the other. Safe for concurrent use.
type RevocationLog struct {
	mu            sync.Mutex
	seq           uint64 // sequence number of the latest revocation
	floor         uint64 // revocations up to this number may have been lost or evicted
	recent, older map[tenant.ID]logEntry
}

// logEntry holds a community's latest sequence number and highest ACL version.
type logEntry struct{ seq, version uint64 }

// NewRevocationLog returns an empty log.
func NewRevocationLog() *RevocationLog { return &RevocationLog{recent: make(map[tenant.ID]logEntry)} }

// Mark returns the current position in the log, for use with ChangedSince.
func (l *RevocationLog) Mark() uint64 {
	l.mu.Lock()
	defer l.mu.Unlock()
	return l.seq
}

// Record logs a revocation. version is the community's ACL version, or zero if unknown.
func (l *RevocationLog) Record(community tenant.ID, version uint64) {
	l.mu.Lock()
	defer l.mu.Unlock()
	l.seq++
	last, ok := l.recent[community]
	if !ok {
		last = l.older[community]
		if len(l.recent) >= generationSize {
			l.older = l.recent
			l.recent = make(map[tenant.ID]logEntry)
			l.floor = l.seq
		}
	}
	l.recent[community] = logEntry{l.seq, max(last.version, version)}
}

// RecordGap logs that revocations for any community may have been lost.
func (l *RevocationLog) RecordGap() {
	l.mu.Lock()
	defer l.mu.Unlock()
	l.seq++
	l.floor = l.seq
}

// ChangedSince reports whether the community may have had a revocation after mark. It can return
// false positives but no false negatives.
func (l *RevocationLog) ChangedSince(community tenant.ID, mark uint64) bool {
	l.mu.Lock()
	defer l.mu.Unlock()
	return max(l.lastLocked(community).seq, l.floor) > mark
}

// Version returns the highest recorded ACL version of a community, or zero. Access checks require
// at least this version, so that a lagging replica cannot grant revoked access.
func (l *RevocationLog) Version(community tenant.ID) uint64 {
	l.mu.Lock()
	defer l.mu.Unlock()
	return l.lastLocked(community).version
}

func (l *RevocationLog) lastLocked(community tenant.ID) logEntry {
	if last, ok := l.recent[community]; ok {
		return last
	}
	return l.older[community]
}
