package naive

import (
	"encoding/json"
	"net/http"
	"slices"
	"strings"
	"sync"

	"github.com/coder/websocket"

	"github.com/apiary-relay/apiary/pkg/nostr"
	"github.com/apiary-relay/apiary/tools/conformance/internal/client"
	"github.com/apiary-relay/apiary/tools/conformance/internal/model"
)

// Options configures a Relay.
type Options struct {
	// NIPs is advertised as supported_nips. It does not affect behavior.
	NIPs []int
	// Limitation is advertised in NIP-11 and enforced.
	Limitation client.Limitation
	// RequireAuth rejects requests until the client authenticates.
	RequireAuth bool
	// Faults lists the faults to inject.
	Faults []Fault
}

// Relay is an in-memory Nostr relay. It implements http.Handler.
type Relay struct {
	opts Options
	self *nostr.SecretKey

	mu            sync.Mutex
	conns         map[*conn]bool
	events        []*nostr.Event
	deleted       map[string]bool        // keyed by event ID plus the requester's public key
	deletedUntil  map[string]int64       // latest deletion time per address
	vanished      map[nostr.PubKey]int64 // latest vanish time per author
	lastChallenge int
}

// New returns an empty relay.
func New(self *nostr.SecretKey, opts Options) *Relay {
	return &Relay{
		opts: opts, self: self, conns: map[*conn]bool{},
		deleted: map[string]bool{}, deletedUntil: map[string]int64{}, vanished: map[nostr.PubKey]int64{},
	}
}

func (r *Relay) hasFault(f Fault) bool { return slices.Contains(r.opts.Faults, f) }

// ServeHTTP implements http.Handler.
func (r *Relay) ServeHTTP(w http.ResponseWriter, req *http.Request) {
	if !r.hasFault(NoCORS) {
		w.Header().Set("Access-Control-Allow-Origin", "*")
		w.Header().Set("Access-Control-Allow-Headers", "*")
		w.Header().Set("Access-Control-Allow-Methods", "GET, OPTIONS")
	}
	switch {
	case req.Header.Get("Upgrade") != "":
		r.accept(w, req)
	case req.Method == http.MethodPost && !r.hasFault(UnauthenticatedManagement):
		w.WriteHeader(http.StatusUnauthorized)
	case req.Header.Get("Accept") == client.InfoType:
		w.Header().Set("Content-Type", client.InfoType)
		_ = json.NewEncoder(w).Encode(map[string]any{
			"name": "naive", "supported_nips": r.opts.NIPs, "self": r.self.PubKey(), "limitation": r.limitation(),
		})
	}
}

// limitation returns the NIP-11 limitation object without its unset fields.
func (r *Relay) limitation() map[string]any {
	var fields map[string]any
	raw, _ := json.Marshal(r.opts.Limitation) // cannot fail for this type
	_ = json.Unmarshal(raw, &fields)
	for name, value := range fields {
		if value == nil {
			delete(fields, name)
		}
	}
	return fields
}

func (r *Relay) accept(w http.ResponseWriter, req *http.Request) {
	ws, err := websocket.Accept(w, req, &websocket.AcceptOptions{InsecureSkipVerify: true})
	if err != nil {
		return
	}
	ws.SetReadLimit(16 << 20)
	c := &conn{
		relay: r, ws: ws, ctx: req.Context(), host: req.Host, subs: map[string][]model.Filter{},
		keys: map[nostr.PubKey]bool{},
	}
	c.serve() //nolint:contextcheck // conn carries the request context
}

// deliver sends an event to the subscriptions that it matches. Called with mu held.
func (r *Relay) deliver(e *nostr.Event) {
	for c := range r.conns {
		for id, filters := range c.subs {
			if !c.mayRead(e) {
				continue
			}
			for i := range filters {
				if filters[i].Match(e) {
					c.send(client.LabelEvent, id, json.RawMessage(e.AppendJSON(nil)))
					if !r.hasFault(DeliverTwice) {
						break
					}
				}
			}
		}
	}
}

// query returns the stored events that match f and that c may read. Called with mu held.
func (r *Relay) query(c *conn, f *model.Filter) []*nostr.Event {
	var found []*nostr.Event
	for _, e := range r.events {
		if r.matches(f, e) && c.mayRead(e) && !r.expired(e) {
			found = append(found, e)
		}
	}
	slices.SortFunc(found, model.Order)
	switch {
	case r.hasFault(OldestFirst):
		slices.Reverse(found)
	case r.hasFault(HighestIDFirst):
		slices.SortFunc(found, func(a, b *nostr.Event) int {
			if a.CreatedAt == b.CreatedAt {
				return -model.Order(a, b)
			}
			return model.Order(a, b)
		})
	}
	n := len(found)
	if limit := r.opts.Limitation.MaxLimit; limit != nil {
		n = min(n, int(*limit))
	}
	if f.Limit != nil && !r.hasFault(NoLimit) {
		n = min(n, max(0, *f.Limit))
	}
	if r.hasFault(LimitTakesOldest) {
		return found[len(found)-n:]
	}
	return found[:n]
}

// matches applies f and its search query to e, with any injected faults.
func (r *Relay) matches(f *model.Filter, e *nostr.Event) bool {
	g := *f
	if r.hasFault(SinceExclusive) && g.Since != nil {
		g.Since = new(*g.Since + 1)
	}
	if r.hasFault(UntilExclusive) && g.Until != nil {
		g.Until = new(*g.Until - 1)
	}
	if r.hasFault(EmptyListIsAll) && len(g.Kinds) == 0 {
		g.Kinds = nil
	}
	if r.hasFault(IDPrefixes) && len(g.IDs) > 0 {
		if !slices.ContainsFunc(g.IDs, func(id string) bool { return strings.HasPrefix(e.ID.String(), id) }) {
			return false
		}
		g.IDs = nil
	}
	if r.hasFault(AnyTagValue) {
		e = flattenTags(e)
	}
	return g.Match(e) && (r.hasFault(NoSearch) || matchesSearch(g.Search, e))
}

// flattenTags returns a copy of e in which every tag value has its own tag.
func flattenTags(e *nostr.Event) *nostr.Event {
	copied := *e
	for _, t := range e.Tags {
		for i := 2; i < len(t); i++ {
			copied.Tags = append(copied.Tags[:len(copied.Tags):len(copied.Tags)], nostr.Tag{t[0], t[i]})
		}
	}
	return &copied
}

// matchesSearch reports whether all words of a NIP-50 query are in the content.
func matchesSearch(query string, e *nostr.Event) bool {
	for word := range strings.FieldsSeq(strings.ToLower(query)) {
		if !strings.Contains(word, ":") && !strings.Contains(strings.ToLower(e.Content), word) {
			return false
		}
	}
	return true
}
