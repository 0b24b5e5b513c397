package naive

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"net/url"
	"strings"
	"time"

	"github.com/coder/websocket"

	"github.com/apiary-relay/apiary/pkg/nostr"
	"github.com/apiary-relay/apiary/tools/conformance/internal/client"
	"github.com/apiary-relay/apiary/tools/conformance/internal/model"
)

// conn is a client's connection.
type conn struct {
	relay *Relay
	ws    *websocket.Conn
	ctx   context.Context
	host  string // Host header of the upgrade request

	// Guarded by the relay's mu.
	challenge string
	keys      map[nostr.PubKey]bool
	subs      map[string][]model.Filter
}

// serve reads frames until the connection ends.
func (c *conn) serve() {
	r := c.relay
	defer c.ws.CloseNow()
	r.mu.Lock()
	r.lastChallenge++
	c.challenge = fmt.Sprintf("challenge-%d", r.lastChallenge)
	r.conns[c] = true
	c.send(client.LabelAuth, c.challenge)
	r.mu.Unlock()
	defer func() {
		r.mu.Lock()
		defer r.mu.Unlock()
		delete(r.conns, c)
	}()
	for {
		kind, raw, err := c.ws.Read(c.ctx)
		if err != nil {
			return
		}
		r.mu.Lock()
		if limit := r.opts.Limitation.MaxMessageLength; kind != websocket.MessageText ||
			(limit != nil && int64(len(raw)) > *limit && !r.hasFault(AnyLength)) {
			c.send(client.LabelNotice, "invalid: too long, or not text")
		} else {
			c.handleFrame(raw)
		}
		r.mu.Unlock()
	}
}

// send sends a frame. Called with the relay's mu held.
func (c *conn) send(elements ...any) {
	frame, err := json.Marshal(elements)
	if err != nil {
		return
	}
	ctx, cancel := context.WithTimeout(c.ctx, 10*time.Second)
	defer cancel()
	_ = c.ws.Write(ctx, websocket.MessageText, frame) // the read loop notices a broken connection
}

// handleFrame dispatches a client frame. Called with the relay's mu held.
func (c *conn) handleFrame(raw []byte) {
	var elements []json.RawMessage
	var label, id string
	if json.Unmarshal(raw, &elements) != nil || len(elements) < 2 || json.Unmarshal(elements[0], &label) != nil {
		c.send(client.LabelNotice, "invalid: malformed frame")
		return
	}
	switch label {
	case client.LabelEvent, client.LabelAuth:
		c.submit(label, elements[1])
		return
	case "REQ", "COUNT", "CLOSE", "NEG-OPEN", "NEG-CLOSE":
	default:
		c.send(client.LabelNotice, "invalid: unknown label")
		return
	}
	if json.Unmarshal(elements[1], &id) != nil || id == "" || string(elements[1]) == "null" || c.tooLong(id) {
		c.send(client.LabelNotice, "invalid: bad subscription id")
		return
	}
	switch label {
	case "CLOSE":
		if !c.relay.hasFault(CloseIgnored) {
			delete(c.subs, id)
		}
	case "NEG-OPEN":
		c.negOpen(id, elements[2:])
	case "REQ", "COUNT":
		c.handleQuery(label, id, elements[2:])
	}
}

func (c *conn) tooLong(id string) bool {
	limit := c.relay.opts.Limitation.MaxSubIDLength
	return limit != nil && int64(len(id)) > *limit
}

// handleQuery responds to a REQ or COUNT.
func (c *conn) handleQuery(label, id string, raw []json.RawMessage) {
	r := c.relay
	reject := func(text string) {
		switch {
		case r.hasFault(NoticeForREQ):
			c.send(client.LabelNotice, text)
		case r.hasFault(NoRejectionPrefix):
			c.send(client.LabelClosed, id, "no")
		default:
			c.send(client.LabelClosed, id, text)
		}
	}
	if r.opts.RequireAuth && len(c.keys) == 0 {
		reject("auth-required: authenticate first")
		return
	}
	filters, err := decodeFilters(raw)
	if err != nil {
		reject("invalid: " + err.Error())
		return
	}
	if limit := r.opts.Limitation.MaxFilters; limit != nil && int64(len(filters)) > *limit {
		reject("invalid: too many filters")
		return
	}
	if label == "COUNT" {
		c.count(id, filters)
		return
	}
	if limit := r.opts.Limitation.MaxSubscriptions; limit != nil && c.subs[id] == nil && int64(len(c.subs)) >= *limit {
		reject("error: too many subscriptions")
		return
	}
	sent := map[nostr.ID]bool{}
	for i := range filters {
		for _, e := range r.query(c, &filters[i]) {
			if !sent[e.ID] {
				sent[e.ID] = true
				c.send(client.LabelEvent, id, json.RawMessage(e.AppendJSON(nil)))
			}
		}
	}
	c.send(client.LabelEOSE, id)
	if r.hasFault(ReplaceAdds) {
		filters = append(filters, c.subs[id]...)
	}
	if !r.hasFault(NoLive) {
		c.subs[id] = filters
	}
}

// decodeFilters decodes one or more filters, rejecting unknown keys.
func decodeFilters(raw []json.RawMessage) ([]model.Filter, error) {
	if len(raw) == 0 {
		return nil, errors.New("no filter")
	}
	filters := make([]model.Filter, len(raw))
	for i := range raw {
		var fields map[string]json.RawMessage
		if err := json.Unmarshal(raw[i], &fields); err != nil || fields == nil {
			return nil, errors.New("a filter must be an object")
		}
		if err := decodeFilter(fields, &filters[i]); err != nil {
			return nil, err
		}
	}
	return filters, nil
}

func decodeFilter(fields map[string]json.RawMessage, f *model.Filter) error {
	f.Tags = map[string][]string{}
	for key, value := range fields {
		var err error
		switch {
		case key == "ids":
			f.IDs, err = decodeList[string](value)
		case key == "authors":
			f.Authors, err = decodeList[string](value)
		case key == "kinds":
			f.Kinds, err = decodeList[nostr.Kind](value)
		case key == "since":
			err = json.Unmarshal(value, &f.Since)
		case key == "until":
			err = json.Unmarshal(value, &f.Until)
		case key == "limit":
			err = json.Unmarshal(value, &f.Limit)
		case key == "search":
			err = json.Unmarshal(value, &f.Search)
		case len(key) == 2 && key[0] == '#':
			f.Tags[key[1:]], err = decodeList[string](value)
		default:
			err = errors.New("unknown key")
		}
		if err != nil {
			return errors.New("bad filter field " + key)
		}
	}
	return nil
}

// decodeList decodes a JSON array without nulls. An empty array yields a non-nil slice.
func decodeList[T any](raw json.RawMessage) ([]T, error) {
	var pointers []*T
	if err := json.Unmarshal(raw, &pointers); err != nil {
		return nil, err
	}
	if pointers == nil {
		return nil, errors.New("null")
	}
	values := []T{}
	for _, p := range pointers {
		if p == nil {
			return nil, errors.New("null")
		}
		values = append(values, *p)
	}
	return values, nil
}

// authenticate handles a NIP-42 event. It returns a rejection message, or "" on success.
func (c *conn) authenticate(e *nostr.Event) string {
	r := c.relay
	challenge, _ := e.Tags.First("challenge")
	relay, _ := e.Tags.First("relay")
	u, err := url.Parse(relay)
	skew := time.Now().Unix() - e.CreatedAt
	switch {
	case e.Kind != nostr.KindAuth:
		return "invalid: kind"
	case (skew < -600 || skew > 600) && !r.hasFault(AnyTime):
		return "invalid: time"
	case challenge != c.challenge && !r.hasFault(AnyChallenge):
		return "invalid: challenge"
	case (err != nil || !strings.EqualFold(u.Host, c.host)) && !r.hasFault(AnyRelay):
		return "invalid: relay"
	}
	if r.hasFault(OneKey) {
		clear(c.keys)
	}
	c.keys[e.PubKey] = true
	return ""
}
