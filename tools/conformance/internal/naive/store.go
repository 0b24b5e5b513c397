package naive

import (
	"encoding/json"
	"net/url"
	"slices"
	"strconv"
	"strings"
	"time"
	"unicode/utf8"

	"github.com/apiary-relay/apiary/pkg/nostr"
	"github.com/apiary-relay/apiary/tools/conformance/internal/client"
	"github.com/apiary-relay/apiary/tools/conformance/internal/model"
)

// Kinds that need special handling.
const (
	kindDirect            nostr.Kind = 4
	kindVanish            nostr.Kind = 62
	kindAdded             nostr.Kind = 8_000
	kindRemoved           nostr.Kind = 8_001
	kindMembers           nostr.Kind = 13_534
	kindEphemeralGiftWrap nostr.Kind = 21_059
	kindJoin              nostr.Kind = 28_934
)

// submit handles an EVENT or AUTH. Called with the relay's mu held.
func (c *conn) submit(label string, raw json.RawMessage) {
	r := c.relay
	var head struct {
		ID string `json:"id"`
	}
	_ = json.Unmarshal(raw, &head)
	if _, err := nostr.ParseID(head.ID); err != nil {
		c.send(client.LabelNotice, "invalid: malformed event")
		return
	}
	e, err := client.DecodeEvent(raw)
	if err != nil {
		if r.hasFault(NoOKForMalformed) {
			c.send(client.LabelNotice, "invalid: malformed event")
			return
		}
		c.send(client.LabelOK, head.ID, false, "invalid: malformed event")
		return
	}
	var text string
	switch {
	case e.Verify() != nil && !r.hasFault(AnySignature):
		text = "invalid: id or signature"
	case label == client.LabelAuth:
		text = c.authenticate(e)
		if text == "" && r.hasFault(PublishesAuth) {
			r.deliver(e)
		}
	default:
		text = c.store(e)
	}
	accepted := text == "" || strings.HasPrefix(text, "duplicate:")
	if !accepted && r.hasFault(NoRejectionPrefix) {
		text = "no"
	}
	c.send(client.LabelOK, head.ID, accepted, text)
}

// store stores and delivers e if it is acceptable, and returns the message for the OK. Called with
// the relay's mu held.
func (c *conn) store(e *nostr.Event) string {
	r := c.relay
	if text := c.policy(e); text != "" {
		return text
	}
	if e.Kind.IsEphemeral() && !r.hasFault(StoresEphemeral) {
		r.deliver(e)
		return ""
	}
	if slices.ContainsFunc(r.events, func(known *nostr.Event) bool { return known.ID == e.ID }) {
		return "duplicate: already stored"
	}
	if addr := model.Address(e); addr != "" {
		i := slices.IndexFunc(r.events, func(known *nostr.Event) bool { return model.Address(known) == addr })
		if i >= 0 && !r.hasFault(KeepsVersions) {
			known := r.events[i]
			tie := known.CreatedAt == e.CreatedAt
			if !r.hasFault(OlderReplaces) && ((tie && r.hasFault(FirstWinsTie)) || model.Order(known, e) < 0) {
				return "duplicate: a newer version is stored"
			}
			r.events = slices.Delete(r.events, i, i+1)
		}
	}
	r.events = append(r.events, e)
	switch e.Kind { //nolint:exhaustive // other kinds have no side effects
	case nostr.KindDeletion:
		r.delete(e)
	case kindVanish:
		r.vanish(c, e)
	}
	r.deliver(e)
	return ""
}

// policy returns a rejection message for e, or "" if it is allowed.
func (c *conn) policy(e *nostr.Event) string {
	r := c.relay
	now := time.Now().Unix()
	limits := r.opts.Limitation
	exceeds := func(limit *int64, n int) bool { return limit != nil && int64(n) > *limit && !r.hasFault(AnyLength) }
	_, protected := e.Tags.First("-")
	vanishedAt, hasVanished := r.vanished[e.PubKey]
	switch {
	case r.opts.RequireAuth && len(c.keys) == 0:
		return "auth-required: authenticate first"
	case e.Kind == nostr.KindAuth && !r.hasFault(PublishesAuth):
		return "invalid: AUTH events cannot be published"
	case (e.Kind == kindMembers || e.Kind == kindAdded || e.Kind == kindRemoved) && e.PubKey != r.self.PubKey() &&
		!r.hasFault(AcceptsForgedMembers):
		return "restricted: must be signed by the relay"
	case e.Kind == kindJoin:
		return "restricted: no such code"
	case exceeds(limits.MaxContentLength, utf8.RuneCountInString(e.Content)), exceeds(limits.MaxEventTags, len(e.Tags)):
		return "invalid: too long"
	case limits.CreatedAtLowerLimit != nil && e.CreatedAt < now-*limits.CreatedAtLowerLimit && !r.hasFault(AnyAge),
		limits.CreatedAtUpperLimit != nil && e.CreatedAt > now+*limits.CreatedAtUpperLimit && !r.hasFault(AnyAge):
		return "invalid: time"
	case limits.MinPowDifficulty != nil && !hasProofOfWork(e, int(*limits.MinPowDifficulty)) && !r.hasFault(NoPoW):
		return "pow: difficulty too low"
	case protected && !c.keys[e.PubKey] && !r.hasFault(IgnoresProtected):
		return "auth-required: only the author may publish a protected event"
	case (e.Kind == 6 || e.Kind == 16) && embedsProtected(e.Content) && !r.hasFault(IgnoresProtected):
		return "blocked: the repost of a protected event"
	case r.expired(e):
		return "invalid: expired"
	case hasVanished && e.CreatedAt <= vanishedAt && e.Kind != kindVanish && !r.hasFault(AcceptsVanished):
		return "blocked: vanished"
	case r.isDeleted(e) && !r.hasFault(AcceptsDeleted):
		return "blocked: deleted"
	}
	return ""
}

func hasProofOfWork(e *nostr.Event, minBits int) bool {
	zeros := model.LeadingZeros(e.ID[:])
	for t := range e.Tags.All("nonce") {
		if len(t) == 3 {
			target, err := strconv.Atoi(t[2])
			return err == nil && target >= minBits && zeros >= minBits
		}
	}
	return zeros >= minBits
}

func embedsProtected(content string) bool {
	inner, err := client.DecodeEvent([]byte(content))
	if err != nil {
		return false
	}
	_, protected := inner.Tags.First("-")
	return protected
}

func (r *Relay) expired(e *nostr.Event) bool {
	at, expires := e.Expiration()
	return expires && at <= time.Now().Unix() && !r.hasFault(ServesExpired)
}

// mayDelete reports whether requester may delete e by ID.
func (r *Relay) mayDelete(requester nostr.PubKey, e *nostr.Event) bool {
	recipient, _ := e.Tags.First("p")
	return e.Kind != nostr.KindDeletion && e.Kind != kindVanish &&
		(e.PubKey == requester || r.hasFault(DeletesOthers) ||
			(e.Kind == nostr.KindGiftWrap && recipient == requester.String()))
}

// delete applies a NIP-09 deletion request.
func (r *Relay) delete(request *nostr.Event) {
	for t := range request.Tags.All("e") {
		r.deleted[t.Value()+request.PubKey.String()] = true
		r.events = slices.DeleteFunc(r.events, func(e *nostr.Event) bool {
			return e.ID.String() == t.Value() && r.mayDelete(request.PubKey, e)
		})
	}
	for t := range request.Tags.All("a") {
		addr := t.Value()
		if !strings.Contains(addr, ":"+request.PubKey.String()+":") && !r.hasFault(DeletesOthers) {
			continue
		}
		r.deletedUntil[addr] = max(r.deletedUntil[addr], request.CreatedAt)
		r.events = slices.DeleteFunc(r.events, func(e *nostr.Event) bool {
			return model.Address(e) == addr && (e.CreatedAt <= request.CreatedAt || r.hasFault(DeletesNewer))
		})
	}
}

func (r *Relay) isDeleted(e *nostr.Event) bool {
	if at, ok := r.deletedUntil[model.Address(e)]; ok && e.CreatedAt <= at {
		return true
	}
	return e.Kind != nostr.KindDeletion && e.Kind != kindVanish && r.deleted[e.ID.String()+e.PubKey.String()]
}

// vanish applies a NIP-62 request if it targets this relay.
func (r *Relay) vanish(c *conn, request *nostr.Event) {
	targeted := r.hasFault(VanishForAnyRelay)
	for t := range request.Tags.All("relay") {
		u, err := url.Parse(t.Value())
		targeted = targeted || t.Value() == "ALL_RELAYS" || (err == nil && strings.EqualFold(u.Host, c.host))
	}
	if !targeted {
		return
	}
	r.vanished[request.PubKey] = max(r.vanished[request.PubKey], request.CreatedAt)
	r.events = slices.DeleteFunc(r.events, func(e *nostr.Event) bool {
		recipient, _ := e.Tags.First("p")
		wrapped := e.Kind == nostr.KindGiftWrap && recipient == request.PubKey.String()
		return wrapped || (e.PubKey == request.PubKey && e.CreatedAt <= request.CreatedAt && e.ID != request.ID)
	})
}

// mayRead reports whether the client may read e. Gift wraps are visible only to their recipients,
// and direct messages to their sender and recipients.
func (c *conn) mayRead(e *nostr.Event) bool {
	switch e.Kind {
	case kindDirect, nostr.KindGiftWrap, kindEphemeralGiftWrap:
	default:
		return true
	}
	if c.relay.hasFault(PublicGiftWraps) || (e.Kind == kindDirect && c.keys[e.PubKey]) {
		return true
	}
	for t := range e.Tags.All("p") {
		if key, err := nostr.ParsePubKey(t.Value()); err == nil && c.keys[key] {
			return true
		}
	}
	return false
}
