package access

import (
	"slices"
	"strconv"
	"strings"

	"github.com/apiary-relay/apiary/pkg/model/tenant"
	"github.com/apiary-relay/apiary/pkg/nostr"
	"github.com/apiary-relay/apiary/pkg/nostr/kind"
)

// Reader is the identity and time that a query runs under.
type Reader struct {
	// Community is the tenant.
	Community tenant.ID
	// Keys are the authenticated keys, at most 16. The reader has the union of their access. The zero
	// key is an anonymous reader.
	Keys []nostr.PubKey
	// Now is the time for NIP-40 expiration, in Unix seconds.
	Now int64
}

const (
	// anonymousKey is the zero key.
	anonymousKey = `decode(repeat('00', 32), 'hex')`
	readerKeys   = `(SELECT keys FROM reader)::bytea[]`
	readerGuest  = `(SELECT is_guest FROM reader)`

	readerModerator = `(SELECT is_moderator FROM reader)`
	anyoneVanished  = `(SELECT has_vanished FROM reader)`

	// ReaderAdmitted is true if the reader has access to the community. The other fragments do not
	// repeat this check.
	ReaderAdmitted = `(SELECT admitted FROM reader)`
)

// SQL fragments about a [Reader]. The statement must start with ReaderCTE. Its parameters
// @community, @keys and @now are the fields of a Reader, which the statement's arguments can embed.
var (
	// ReaderCTE defines the reader relation used by the other fragments. It has one row, or none if
	// the community is missing or archived. Columns:
	//
	//   - keys: the reader's keys that have access to the community.
	//   - admitted: keys is not empty, the reader is anonymous in a public community, or @keys is
	//     empty in an open one.
	//   - is_moderator: one of keys is an owner or admin.
	//   - is_guest: keys is not empty, and all of them are guests.
	//   - has_vanished: the community has at least one vanish request.
	ReaderCTE = `WITH reader AS MATERIALIZED (
    SELECT k.keys,
        cardinality(k.keys) > 0 OR (c.access = 'open' AND coalesce(cardinality(@keys::bytea[]), 0) = 0)
            OR (c.access = 'public' AND ` + anonymousKey + ` = ANY (@keys::bytea[])) IS TRUE AS admitted,
        coalesce(r.is_moderator, false) AS is_moderator, coalesce(r.is_guest, false) AS is_guest,
        EXISTS (SELECT FROM ingest.vanished acl_any WHERE acl_any.community_id = c.id OFFSET 0) AS has_vanished
    FROM ingest.communities c
    CROSS JOIN LATERAL (
        SELECT ARRAY(SELECT q.key FROM unnest(@keys::bytea[]) AS q (key)
            WHERE q.key <> ` + anonymousKey + ` AND ` + Admits("c", "q.key") + `) OFFSET 0
    ) AS k (keys)
    CROSS JOIN LATERAL (
        SELECT bool_or(` + ModeratorRole("own.role") + `) AS is_moderator, bool_and(own.role = 'guest') AS is_guest
        FROM (SELECT ` + StoredRole("c.id", "q.key") + ` AS role FROM unnest(k.keys) AS q (key) OFFSET 0) AS own
    ) AS r
    WHERE c.id = @community AND c.archived_at IS NULL)`

	// ReadableChannel is true if the reader can read ch, a row of ingest.channels. It probes each
	// key separately. With "= ANY", Postgres 15 scans all of the channel's members.
	ReadableChannel = `(ch.visibility = 'open' AND NOT ` + readerGuest + ` OR EXISTS (
        SELECT FROM unnest(` + readerKeys + `) AS own (key) WHERE ` + InChannel("@community", "ch.id", "own.key") + `))`

	// ReadableEvent is true if event e has no channel or is in a readable channel. It needs only
	// e.channel_id.
	ReadableEvent = `(e.channel_id IS NULL OR EXISTS (
        SELECT FROM ingest.channels_by_id(@community, e.channel_id) AS ch WHERE ` + ReadableChannel + `))`

	// ReadableInChannels is true if event e is in a readable channel whose ID is in @channels.
	ReadableInChannels = `EXISTS (
        SELECT FROM ingest.channels_by_id(@community, e.channel_id) AS ch
        WHERE ch.h = ANY (@channels::text[]) AND ` + ReadableChannel + `)`

	// InGuestScope is true unless the reader is a guest and e is an event outside any channel that
	// guests cannot read. It leaves private kinds and [Confined] events to InAudience.
	// Its Go form is [GuestReads].
	InGuestScope = `(NOT ` + readerGuest + ` OR e.channel_id IS NOT NULL
        OR e.pubkey = ANY (` + readerKeys + `)
        OR e.kind = ANY (` + kindsWhere(kind.Readers.IsPrivate) + `) OR ` + Confined("e") + `
        OR e.kind = ANY (` + kindArray(profileKinds) + `)
            AND ARRAY(SELECT unnest(` + channelsOf("@community", "own.key") + `)
                FROM unnest(` + readerKeys + `) AS own (key)) && ` + channelsOf("@community", "e.pubkey") + `)`

	// NotVanished is true unless a NIP-62 vanish request from its author covers event e.
	NotVanished = `(NOT ` + anyoneVanished + ` OR NOT ` +
		Vanished("@community", "e.pubkey", "e.created_at") + `)`

	// InAudience is true if the reader is in event e's audience. Its Go form is kind.AudienceOf, and
	// e.audience holds kind.NamedReaders. A gift wrap is also hidden from a recipient who later asked
	// to vanish. A [Confined] event has its author and e.audience.
	InAudience = `(e.kind <> ALL (` + kindsWhere(func(r kind.Readers) bool { return r != kind.Public }) + `)
            AND (NOT ` + Confined("e") + ` OR e.pubkey = ANY (` + readerKeys + `) OR e.audience && ` + readerKeys + `)
        OR (e.kind = ANY (` + kindsWhere(includesAuthor) + `) AND e.pubkey = ANY (` + readerKeys + `))
        OR (e.kind = ANY (` + kindsWith(kind.Moderators) + `) AND ` + readerModerator + `)
        OR (e.kind = ANY (` + kindsWith(kind.Shared) + `) AND e.audience IS NULL)
        OR (e.kind = ANY (` + kindsWith(kind.Parties, kind.Owner) + `) AND EXISTS (
            SELECT FROM unnest(` + readerKeys + `) AS q (key)
            WHERE q.key = ANY (e.audience)
                AND (e.kind <> 1059 OR NOT ` + Vanished("@community", "q.key", "e.created_at") + `) OFFSET 0)))`

	// UnexpiredEvent is [Unexpired] for event e at the reader's time.
	UnexpiredEvent = Unexpired("e", "@now")

	// VisibleEvent is true if the reader can read event e, which has neither expired nor been removed.
	VisibleEvent = VisibleGiven()

	// VisibleInChannel is [VisibleEvent] for a statement that has checked [ReaderAdmitted], and has
	// found the event's channel to be a [ReadableChannel].
	VisibleInChannel = VisibleGiven(ReaderAdmitted, ReadableEvent, InGuestScope)

	visibleStoredEvent = VisibleGiven(UnexpiredEvent)
)

// VisibleGiven returns [VisibleEvent] without the parts that the caller knows to be true. A caller
// names what it omits, so that it cannot forget a part.
func VisibleGiven(known ...string) string {
	parts := []string{UnexpiredEvent, ReaderAdmitted, ReadableEvent, InGuestScope, NotVanished, InAudience}
	parts = slices.DeleteFunc(parts, func(part string) bool { return slices.Contains(known, part) })
	return `(` + strings.Join(parts, ` AND `) + `)`
}

// Confined is true if e, the alias of a row of ingest.events, has fewer readers than its kind allows. That is a
// deletion request whose targets are not public, or a comment or repost whose subject was gone in an earlier upgrade.
func Confined(e string) string {
	return `(` + e + `.audience IS NOT NULL AND ` + e + `.kind = ANY (` + kindArray(kind.Confinable()) + `))`
}

// includesAuthor reports whether r restricts an event, and always lets its author read it. The linter
// stops here at a new rule, to which InAudience gives no readers until it has a clause for that rule.
func includesAuthor(r kind.Readers) bool {
	switch r {
	case kind.Parties, kind.Author, kind.Shared, kind.Moderators:
		return true
	case kind.Public, kind.Owner:
	}
	return false
}

// kindsWith returns a SQL array literal of the kinds that have one of the given audiences.
func kindsWith(readers ...kind.Readers) string {
	return kindsWhere(func(r kind.Readers) bool { return slices.Contains(readers, r) })
}

// kindsWhere returns a SQL array literal of the kinds whose audience satisfies want.
func kindsWhere(want func(kind.Readers) bool) string {
	return kindArray(kind.List(func(r kind.Rules) bool { return want(r.Readers) }))
}

func kindArray(kinds []nostr.Kind) string {
	list := make([]string, len(kinds))
	for i, k := range kinds {
		list[i] = strconv.Itoa(int(k))
	}
	return "'{" + strings.Join(list, ",") + "}'::int[]"
}
