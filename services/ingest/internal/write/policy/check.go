package policy

import (
	"fmt"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/apiary-relay/apiary/pkg/api/errcode"
	"github.com/apiary-relay/apiary/pkg/model/origin"
	"github.com/apiary-relay/apiary/pkg/nostr"
	"github.com/apiary-relay/apiary/pkg/nostr/kind"
	"github.com/apiary-relay/apiary/pkg/platform/commitlog"
	"github.com/apiary-relay/apiary/pkg/text/uuids"
)

// Limits configures Check.
type Limits struct {
	// Content is the maximum content size in bytes, or 0 for no limit.
	Content int
	// Skew is the tolerated error of a client's clock, or 0 to accept any time that can be stored.
	Skew time.Duration
	// Commands parses the supported commands. If it is nil, all commands are unsupported.
	Commands CommandParser
}

// checks run in order, and the client sees the first rejection.
var checks = []func(*ValidatedEvent, Limits, time.Time) Verdict{
	func(ve *ValidatedEvent, l Limits, now time.Time) Verdict { return ve.checkAge(l.Skew, now) },
	func(ve *ValidatedEvent, l Limits, _ time.Time) Verdict {
		return checkContent(ve.Event.Content, l.Content)
	},
	func(ve *ValidatedEvent, _ Limits, _ time.Time) Verdict { return ve.checkAuthor() },
	func(ve *ValidatedEvent, _ Limits, _ time.Time) Verdict { return ve.checkWorkflowTag() },
	func(ve *ValidatedEvent, l Limits, _ time.Time) Verdict { return checkSupported(ve.Event, l.Commands) },
	func(ve *ValidatedEvent, _ Limits, now time.Time) Verdict { return ve.checkExpiry(now) },
	func(ve *ValidatedEvent, _ Limits, _ time.Time) Verdict { return ve.checkChannel() },
	func(ve *ValidatedEvent, _ Limits, _ time.Time) Verdict { return checkAddress(ve.Event) },
	func(ve *ValidatedEvent, _ Limits, _ time.Time) Verdict { return checkShape(ve.Event) },
	func(ve *ValidatedEvent, _ Limits, now time.Time) Verdict { return ve.checkKindRules(now) },
	func(ve *ValidatedEvent, _ Limits, _ time.Time) Verdict { return ve.parseAttachments() },
	func(ve *ValidatedEvent, l Limits, now time.Time) Verdict { return ve.parseCommand(l.Commands, now) },
}

// Check validates and parses an event without the database. Call it after CheckKind and signature
// verification. The event is nil if the event is rejected.
func Check(s Submission, ev *nostr.Event, lim Limits, now time.Time) (*ValidatedEvent, Verdict) {
	ve := &ValidatedEvent{Submission: s, Event: ev}
	// A session is not the cause of another key's event, and must not reveal the sender of a gift wrap (NIP-59).
	if last := s.Origin.Last(); last.Means == origin.Session && last.Person != ev.PubKey {
		ve.Origin = ""
	}
	list := checks
	if s.Import != nil {
		list = importChecks
	}
	for _, check := range list {
		if v := check(ve, lim, now); !v.Accepted() {
			return nil, v
		}
	}
	ve.parseSubjects()
	return ve, Verdict{}
}

// checkAge rejects events from the future or before 1970. It only marks old events, because
// Authorize accepts them as retries and in public communities.
func (ve *ValidatedEvent) checkAge(skew time.Duration, now time.Time) Verdict {
	switch {
	case ve.Event.CreatedAt < 0:
		return Invalid(timestampTooFar + " (before 1970)").WithCode(errcode.TimestampOutOfRange)
	case skew > 0 && ve.Event.CreatedAt > now.Add(skew).Unix():
		return badTimestamp(skew, "ahead")
	case ve.Event.CreatedAt > commitlog.MaxCreatedAt:
		return Invalid(timestampTooFar + " (after 2242)").WithCode(errcode.TimestampOutOfRange)
	case skew <= 0:
		return Verdict{}
	}
	if maxAge := kind.Of(ve.Event.Kind).MaxAge; maxAge != kind.AnyAge {
		ve.maxAge = maxAge + skew
		ve.Stale = ve.Event.CreatedAt < now.Add(-ve.maxAge).Unix()
	}
	return Verdict{}
}

// timestampTooFar is the text that Buzz clients match.
const timestampTooFar = "event timestamp too far from server time"

// badTimestamp rejects an event whose created_at is off by more than limit in the given direction.
func badTimestamp(limit time.Duration, direction string) Verdict {
	return Invalid(fmt.Sprintf("%s (maximum %d seconds %s)", timestampTooFar, int64(limit.Seconds()), direction)).
		WithCode(errcode.TimestampOutOfRange)
}

// checkTime requires createdAt to be within window of now.
func checkTime(createdAt int64, window time.Duration, now time.Time) Verdict {
	if createdAt < now.Add(-window).Unix() || createdAt > now.Add(window).Unix() {
		return badTimestamp(window, "ahead or behind")
	}
	return Verdict{}
}

func checkContent(content string, limit int) Verdict {
	if limit > 0 && len(content) > limit {
		return Invalid(fmt.Sprintf("content exceeds maximum size of %d bytes (got %d)", limit, len(content))).
			WithCode(errcode.TextTooLong)
	}
	return Verdict{}
}

func (ve *ValidatedEvent) checkAuthor() Verdict {
	switch {
	case len(ve.Principal) == 0:
		return notAuthenticated
	case slices.Contains(ve.Principal, ve.Event.PubKey):
		return Verdict{}
	case isProtected(ve.Event.Tags):
		return Protected
	case kind.IsCommand(ve.Event), ve.Event.Kind == nostr.KindPresence, ve.Event.Kind == nostr.KindAgentPresence:
		return ve.wrongSender()
	}
	ve.Forwarded = ve.isAnonymous() || !ve.Event.Kind.IsGiftWrap()
	return Verdict{}
}

func (ve *ValidatedEvent) checkExpiry(now time.Time) Verdict {
	at, ok := ve.Event.Expiration()
	switch {
	case !ok && ve.Event.Tags.Count("expiration") > 0:
		// Ignoring the tag would keep an event that its author wanted to expire.
		return Invalid("expiration is not a Unix timestamp")
	case !ok:
		return Verdict{}
	case expiresBeforeDue(ve.Event, at):
		return Invalid("expiration before not_before")
	case at <= now.Unix():
		return Invalid("event has expired")
	}
	ve.ExpiresAt = at
	return Verdict{}
}

func (ve *ValidatedEvent) checkChannel() Verdict {
	h, ok := ve.Event.Channel()
	rules := kind.Of(ve.Event.Kind)
	if home, _ := ve.Event.Tags.First(kind.RepositoryChannelTag); ve.Event.Kind == nostr.KindGitRepository &&
		nostr.ValidChannelID(home) {
		ve.Channel = home
		return Verdict{}
	}
	switch rules.Scope {
	case kind.Global, kind.Repository:
		if rules.Readers == kind.Public && rules.Sender == kind.AnyWriter && nostr.ValidChannelID(h) {
			ve.NamedChannel = h
		}
		return Verdict{}
	case kind.Optional, kind.Channel, kind.Target, kind.State:
	default:
		return UnknownKind
	}
	switch {
	case !ok && ve.Event.Kind == nostr.KindCreateChannel:
		ve.Channel = newChannelID(ve.Event.ID)
		return Verdict{}
	case ve.Event.Kind == nostr.KindCreateChannel && !nostr.ValidChannelID(h):
		return Invalid("missing or invalid h tag")
	case !ok && rules.Scope == kind.Channel:
		return Invalid("channel-scoped events must include an h tag")
	case ok && !nostr.ValidChannelID(h):
		return Invalid("h tag is not a channel id")
	}
	ve.Channel = h
	return Verdict{}
}

// newChannelID derives a UUID from a creation event's ID, so a resubmission refers to the same
// channel. It has version 4 because strict parsers accept only versions 1 to 5.
func newChannelID(id nostr.ID) string {
	return uuids.V4FromHash(id).String()
}

// maxDTagBytes is the maximum size of an addressable event's d tag.
const maxDTagBytes = 1024

func checkAddress(ev *nostr.Event) Verdict {
	if d := ev.DTag(); len(d) > maxDTagBytes && ev.Kind.IsAddressable() {
		return Invalid(fmt.Sprintf("d tag too long (%d bytes, max %d)", len(d), maxDTagBytes))
	}
	return Verdict{}
}

func (ve *ValidatedEvent) checkKindRules(now time.Time) Verdict {
	switch ve.Event.Kind {
	case nostr.KindDeletion:
		return ve.parseDeletion()
	case nostr.KindReaction:
		return ve.parseReaction()
	case nostr.KindRepost, nostr.KindGenericRepost:
		if embedsProtected(ve.Event.Content) {
			return Invalid("reposts must not embed a protected event")
		}
	case nostr.KindVanish:
		return ve.parseVanish()
	case nostr.KindAgentProfile:
		return checkAgentProfile(ve.Event.Content)
	case nostr.KindAgentFrame:
		return ve.parseFrame(now)
	case nostr.KindAgentPresence:
		return ve.parseAgentPresence()
	case nostr.KindTurnMetric:
		return ve.parseMetric()
	case nostr.KindProject:
		return checkProject(ve.Event.Tags)
	case nostr.KindFeedback:
		return checkFeedback(ve.Event)
	case nostr.KindJobRequest:
		return checkJob(ve.Event)
	case nostr.KindReminder:
		return ve.parseReminder(now)
	case nostr.KindMessageDiff:
		if v := checkDiff(ve.Event); !v.Accepted() {
			return v
		}
		return ve.parseReply()
	default:
		if CanReply(ve.Event.Kind) {
			return ve.parseReply()
		}
		return ve.parseReference()
	}
	return Verdict{}
}

// parseDeletion parses a deletion's targets. A malformed tag rejects the request, because OK would
// imply that it was applied and a lenient client might act on it.
func (ve *ValidatedEvent) parseDeletion() Verdict {
	d := &Deletion{}
	malformed := false
	ids := map[nostr.ID]bool{}
	for t := range ve.Event.Tags.All("e") {
		if id, err := nostr.ParseID(t.Value()); err != nil {
			malformed = true
		} else if !ids[id] {
			ids[id] = true
			d.IDs = append(d.IDs, id)
		}
	}
	addresses := map[Address]bool{}
	for t := range ve.Event.Tags.All("a") {
		at, author, ok := ParseAddress(t.Value())
		a := (Address{author, at})
		if !ok {
			malformed = true
		} else if !addresses[a] {
			addresses[a] = true
			d.Addresses = append(d.Addresses, a)
		}
	}
	if len(d.IDs)+len(d.Addresses) == 0 {
		return Invalid("deletion events must reference at least one target via e or a tag")
	}
	if malformed {
		return Invalid("deletion has a malformed e or a tag")
	}
	ve.Deletion = d
	return Verdict{}
}

// ParseAddress parses "kind:pubkey:d" (NIP-01). d may contain colons.
func ParseAddress(s string) (Coordinate, nostr.PubKey, bool) {
	kindText, rest, ok := strings.Cut(s, ":")
	if !ok {
		return Coordinate{}, nostr.PubKey{}, false
	}
	n, err := strconv.ParseUint(kindText, 10, 16)
	if err != nil || (len(kindText) > 1 && kindText[0] == '0') {
		return Coordinate{}, nostr.PubKey{}, false
	}
	authorText, d, _ := strings.Cut(rest, ":")
	author, err := nostr.ParsePubKey(authorText)
	if err != nil {
		return Coordinate{}, nostr.PubKey{}, false
	}
	kind := nostr.Kind(n)
	switch {
	case kind.IsReplaceable():
		return Coordinate{Kind: kind}, author, true // replaceable kinds ignore d
	case kind.IsAddressable():
		return Coordinate{Kind: kind, D: d}, author, true
	}
	return Coordinate{}, nostr.PubKey{}, false
}
