package presence

import (
	"container/list"
	"time"

	"github.com/apiary-relay/apiary/pkg/model/tenant"
	"github.com/apiary-relay/apiary/pkg/nostr"
	busv1 "github.com/apiary-relay/apiary/proto/gen/apiary/bus/v1"
)

// userKey is a public key in a community.
type userKey struct {
	community tenant.ID
	pubkey    nostr.PubKey
}

// registry is an in-memory mirror of the bucket, and so is bounded by the bucket's size. It is not
// safe for concurrent use.
type registry struct {
	users map[userKey]*user
	// recorded holds the sessions, least recently recorded first.
	recorded list.List
	// tombstones indexes tombstoneList, which holds deleted records, oldest first.
	tombstones    map[sessionKey]*list.Element
	tombstoneList list.List
	// epoch is the bucket's current epoch.
	epoch uint64
}

// user is a key with at least one session.
type user struct {
	key userKey
	// status is the latest announced status, if any. announcedAt is in Unix milliseconds.
	status      string
	announcedAt int64
	// event caches the relay-signed event for status. signedAt is in Unix seconds.
	event    []byte
	signedAt int64
	sessions map[string]*list.Element // by gateway
}

// session is a user's record for one gateway.
type session struct {
	user    *user
	gateway string
	// epoch and revision identify the bucket entry; at is when it was received.
	epoch, revision uint64
	at              time.Time
}

type sessionKey struct {
	userKey
	gateway string
}

// tombstone is a delete marker. It has the same TTL as a record.
type tombstone struct {
	sessionKey
	epoch, revision uint64
	at              time.Time
}

// departure is the end of an online user's last session. Its epoch and revision identify it
// uniquely and are the same on every replica.
type departure struct {
	userKey
	epoch, revision uint64
}

func newRegistry() *registry {
	return &registry{users: make(map[userKey]*user), tombstones: make(map[sessionKey]*list.Element)}
}

// record applies a bucket entry. Replaying an entry does not extend its lifetime.
func (r *registry) record(k userKey, gateway string, record *busv1.PresenceRecord, revision uint64, now time.Time) {
	r.removeTombstone(sessionKey{k, gateway})
	u := r.users[k]
	if u == nil {
		u = &user{key: k, sessions: make(map[string]*list.Element)}
		r.users[k] = u
	}
	if at := record.GetAnnouncedAt(); at > 0 && at >= u.announcedAt {
		if at > u.announcedAt {
			u.event = nil
		}
		u.status = record.GetStatus()
		u.announcedAt = at
	}
	e := u.sessions[gateway]
	if e == nil {
		u.sessions[gateway] = r.recorded.PushBack(&session{
			user: u, gateway: gateway, epoch: r.epoch, revision: revision, at: now,
		})
		return
	}
	s := sessionOf(e)
	if s.epoch == r.epoch && s.revision == revision {
		return
	}
	s.epoch = r.epoch
	s.revision = revision
	s.at = now
	r.recorded.MoveToBack(e)
}

// remove applies a delete marker and reports whether it caused a departure.
func (r *registry) remove(k userKey, gateway string, revision uint64, now time.Time) (departure, bool) {
	p := sessionKey{k, gateway}
	r.removeTombstone(p)
	r.tombstones[p] = r.tombstoneList.PushBack(&tombstone{sessionKey: p, epoch: r.epoch, revision: revision, at: now})
	e := r.session(k, gateway)
	if e == nil {
		return departure{}, false
	}
	return r.drop(e, r.epoch, revision)
}

func (r *registry) removeTombstone(p sessionKey) {
	if e := r.tombstones[p]; e != nil {
		r.tombstoneList.Remove(e)
		delete(r.tombstones, p)
	}
}

// revision returns the revision of a session's record or tombstone in the current epoch, or 0.
func (r *registry) revision(k userKey, gateway string) uint64 {
	if e := r.session(k, gateway); e != nil {
		if s := sessionOf(e); s.epoch == r.epoch {
			return s.revision
		}
	} else if e := r.tombstones[sessionKey{k, gateway}]; e != nil {
		if m := tombstoneOf(e); m.epoch == r.epoch {
			return m.revision
		}
	}
	return 0
}

// expire removes sessions and tombstones received before the given time, and returns the resulting
// departures.
func (r *registry) expire(before time.Time) []departure {
	for e := r.tombstoneList.Front(); e != nil && tombstoneOf(e).at.Before(before); e = r.tombstoneList.Front() {
		r.removeTombstone(tombstoneOf(e).sessionKey)
	}
	var all []departure
	for e := r.recorded.Front(); e != nil && sessionOf(e).at.Before(before); e = r.recorded.Front() {
		if d, ok := r.drop(e, sessionOf(e).epoch, sessionOf(e).revision); ok {
			all = append(all, d)
		}
	}
	return all
}

// hasExpired reports whether expire would remove anything.
func (r *registry) hasExpired(before time.Time) bool {
	e := r.recorded.Front()
	m := r.tombstoneList.Front()
	return (e != nil && sessionOf(e).at.Before(before)) || (m != nil && tombstoneOf(m).at.Before(before))
}

// drop removes a session and reports whether that is a departure. epoch and revision identify the
// entry that caused it.
func (r *registry) drop(e *list.Element, epoch, revision uint64) (departure, bool) {
	s := sessionOf(e)
	r.recorded.Remove(e)
	delete(s.user.sessions, s.gateway)
	if len(s.user.sessions) > 0 {
		return departure{}, false
	}
	delete(r.users, s.user.key)
	return departure{userKey: s.user.key, epoch: epoch, revision: revision}, isOnline(s.user.status)
}

// cachedEvent returns the user's signed status event, or nil if there is none as recent as since.
func (r *registry) cachedEvent(k userKey, since int64) []byte {
	if u := r.users[k]; u != nil && u.signedAt >= since {
		return u.event
	}
	return nil
}

// cacheEvent caches a signed status event, unless the user has announced a newer status.
func (r *registry) cacheEvent(k userKey, announcedAt int64, event []byte, signedAt int64) {
	if u := r.users[k]; u != nil && u.announcedAt == announcedAt {
		u.event = event
		u.signedAt = signedAt
	}
}

func (r *registry) session(k userKey, gateway string) *list.Element {
	if u := r.users[k]; u != nil {
		return u.sessions[gateway]
	}
	return nil
}

// status returns the user's latest announcement, or zero values if there is no session.
func (r *registry) status(k userKey) (status string, announcedAt int64) {
	if u := r.users[k]; u != nil {
		return u.status, u.announcedAt
	}
	return "", 0
}

func sessionOf(e *list.Element) *session {
	s, _ := e.Value.(*session) // nothing else is in the list
	return s
}

func tombstoneOf(e *list.Element) *tombstone {
	m, _ := e.Value.(*tombstone) // nothing else is in the list
	return m
}
