package clientapi

import (
	"bytes"
	"encoding/json"
	"errors"
	"fmt"
	"maps"
	"slices"

	"github.com/apiary-relay/apiary/pkg/nostr"
	"github.com/apiary-relay/apiary/pkg/nostr/kind"
	"github.com/apiary-relay/apiary/pkg/platform/fault"
	"github.com/apiary-relay/apiary/pkg/platform/rpc/nostrpb"
	searchv1 "github.com/apiary-relay/apiary/proto/gen/apiary/search/v1"
	"github.com/apiary-relay/apiary/services/gateway/internal/query"
)

// maxThreadWindows is the maximum number of thread windows per request.
const maxThreadWindows = 4

// maxExtended is the maximum number of filters with extensions per request. Each is a read of its
// own.
const maxExtended = 5

// extension holds the filter fields that the HTTP API accepts in addition to those of NIP-01.
type extension struct {
	BeforeID   *string `json:"before_id"`
	Page       *int    `json:"page"`
	TopLevel   bool    `json:"top_level"`
	IncludeAux bool    `json:"include_aux"`
	Summaries  bool    `json:"include_summaries"`

	SearchMode string `json:"search_mode"`
	SearchSort string `json:"search_sort"`
	SearchFrom string `json:"search_from"`

	FeedTypes []string `json:"feed_types"`

	ThreadWindow bool `json:"thread_window"`

	DepthLimit *uint32 `json:"depth_limit"`
	Cursor     *int64  `json:"thread_cursor"`
	CursorID   *string `json:"thread_cursor_id"`

	ResolveThreadRoots bool `json:"resolve_thread_roots"`

	ReadStateSnapshot *int `json:"read_state_snapshot"`
	EffectiveEdit     *int `json:"effective_edit"`

	// names lists the fields that the filter has.
	names []string
}

// aliases maps the alternative spellings that some clients use to field names.
var aliases = map[string]string{
	"searchMode": "search_mode", "search_page": "page", "searchPage": "page",
	"depthLimit": "depth_limit", "threadCursor": "thread_cursor", "threadCursorId": "thread_cursor_id",
}

// extensions lists all extension field names, including aliases.
var extensions = slices.AppendSeq([]string{
	"before_id", "page", "top_level", "include_aux", "include_summaries", "depth_limit", "thread_cursor",
	"thread_cursor_id", "search_mode", "feed_types", "thread_window", "search_sort", "search_from",
	"resolve_thread_roots", "read_state_snapshot", "effective_edit",
}, maps.Keys(aliases))

// splitExtensions splits a JSON array of filters into the plain filters, as JSON, and their
// extensions. list is empty or has one element per filter, which is nil for a filter without
// extensions. Malformed input is returned unchanged.
func splitExtensions(body []byte) (rest []byte, list []*extension, err error) {
	if !slices.ContainsFunc(extensions, func(name string) bool { return bytes.Contains(body, []byte(`"`+name+`"`)) }) {
		return body, nil, nil
	}
	var objects []json.RawMessage
	if json.Unmarshal(body, &objects) != nil {
		return body, nil, nil //nolint:nilerr // the filter decoder reports it
	}
	list = make([]*extension, len(objects))
	rest = []byte{'['}
	for i, object := range objects {
		if i > 0 {
			rest = append(rest, ',')
		}
		if rest, list[i], err = stripExtensions(rest, object); err != nil {
			return nil, nil, err
		}
	}
	return append(rest, ']'), list, nil
}

// stripExtensions appends object to rest without its extension fields. It preserves duplicate keys
// so that the filter decoder can reject them.
func stripExtensions(rest []byte, object json.RawMessage) ([]byte, *extension, error) {
	d := json.NewDecoder(bytes.NewReader(object))
	if open, err := d.Token(); err != nil || open != json.Delim('{') {
		return append(rest, object...), nil, nil //nolint:nilerr // the filter decoder reports it
	}
	var kept, taken fields
	for d.More() {
		var value json.RawMessage
		token, err := d.Token()
		name, ok := token.(string)
		if err == nil && ok {
			err = d.Decode(&value)
		}
		if err != nil || !ok {
			return nil, nil, fault.Wrap(fault.Invalid, "invalid filters: a filter must be a JSON object", err)
		}
		if other, ok := aliases[name]; ok {
			name = other
		}
		to := &kept
		if slices.Contains(extensions, name) {
			if slices.Contains(taken.names, name) {
				return nil, nil, fault.New(fault.Invalid, fmt.Sprintf("invalid filters: filter has a duplicate key: %q", name))
			}
			to = &taken
		}
		if err := to.add(name, value); err != nil {
			return nil, nil, fault.Internal(err) // a string always marshals
		}
	}
	rest = append(append(append(rest, '{'), kept.text...), '}')
	if len(taken.names) == 0 {
		return rest, nil, nil
	}
	e := extension{names: taken.names}
	if err := json.Unmarshal(slices.Concat([]byte{'{'}, taken.text, []byte{'}'}), &e); err != nil {
		field := "an extension"
		if wrong, ok := errors.AsType[*json.UnmarshalTypeError](err); ok {
			field = wrong.Field
		}
		return nil, nil, fault.Wrap(fault.Invalid, "invalid filters: "+field+" has the wrong type", err)
	}
	return rest, &e, nil
}

// fields accumulates the members of a JSON object, without the braces.
type fields struct {
	names []string
	text  []byte
}

func (f *fields) add(name string, value json.RawMessage) error {
	quoted, err := json.Marshal(name)
	if err != nil {
		return err
	}
	if len(f.names) > 0 {
		f.text = append(f.text, ',')
	}
	f.names = append(f.names, name)
	f.text = append(append(append(f.text, quoted...), ':'), value...)
	return nil
}

// checkSearch validates the options of a search.
func (e *extension) checkSearch(f *nostr.Filter) error {
	for _, option := range []struct{ name, value, first, second string }{
		{"search_mode", e.SearchMode, "prefix", "fulltext"},
		{"search_sort", e.SearchSort, "newest", "relevance"},
		{"search_from", e.SearchFrom, "people", "agents"},
	} {
		if option.value != "" && (option.value != option.first && option.value != option.second || f.Search == "") {
			return fault.New(fault.Invalid,
				fmt.Sprintf("%s must be %s or %s, and requires search", option.name, option.first, option.second))
		}
	}
	return nil
}

// paging validates page, before_id and the options of a search.
func (e *extension) paging(f *nostr.Filter, cfg *Config) (*searchv1.Paging, error) {
	if err := e.checkSearch(f); err != nil {
		return nil, err
	}
	p := &searchv1.Paging{Prefix: e.SearchMode == "prefix", NewestFirst: e.SearchSort == "newest"}
	if e.SearchFrom != "" {
		p.ByPrograms = new(e.SearchFrom == "agents")
	}
	if e.BeforeID != nil {
		id, err := nostr.ParseID(*e.BeforeID)
		switch {
		case f.Until == nil:
			return nil, fault.New(fault.Invalid, "before_id requires until to be set")
		case err != nil:
			return nil, fault.New(fault.Invalid, "before_id must be a 64-char hex event id")
		case f.Search != "" || e.Page != nil:
			return nil, fault.New(fault.Invalid, "before_id cannot be combined with search or page")
		default:
			p.AfterId = id[:]
		}
	}
	if e.Page != nil {
		limit := cfg.DefaultLimit
		if f.Limit != nil {
			limit = min(cfg.MaxLimit, *f.Limit)
		}
		switch {
		case *e.Page < 1:
			return nil, fault.New(fault.Invalid, "page must be at least 1")
		case *e.Page > nostrpb.MaxPaged || *e.Page*limit > nostrpb.MaxPaged:
			return nil, fault.New(fault.Invalid,
				fmt.Sprintf("page times limit is more than %d; use until and before_id instead", nostrpb.MaxPaged))
		}
		p.Offset = uint32((*e.Page - 1) * limit)
	}
	return p, nil
}

// window validates a top_level filter, which requests a page of a channel.
func (e *extension) window(f *nostr.Filter) (w query.Window, err error) {
	channels, _ := f.Tag('h')
	w = query.Window{Filter: *f, Aux: e.IncludeAux, Summaries: e.Summaries}
	switch {
	case len(channels) != 1:
		return w, fault.New(fault.Invalid, "top_level requires exactly one #h channel")
	case f.Search != "" || e.Page != nil:
		return w, fault.New(fault.Invalid, "top_level cannot be combined with search or page")
	case (e.BeforeID != nil) != (f.Until != nil):
		return w, fault.New(fault.Invalid, "top_level cursor requires both until and before_id, or neither")
	case e.BeforeID != nil:
		id, err := nostr.ParseID(*e.BeforeID)
		if err != nil {
			return w, fault.New(fault.Invalid, "top_level: before_id must be a 64-hex event id")
		}
		w.After = id[:]
	}
	return w, nil
}

// feeds holds the values of feed_types.
var feeds = map[string]kind.Feeds{
	"mentions": kind.Mentions, "needs_action": kind.NeedsAction, "activity": kind.Activity,
	"agent_activity": kind.Activity,
}

// feed validates a feed_types filter.
func (e *extension) feed(f *nostr.Filter, caller nostr.PubKey) (feed query.Feed, err error) {
	// The buzz CLI names the caller in #p for every feed type. That must not narrow the activity feed.
	f.Tags = slices.DeleteFunc(slices.Clone(f.Tags), func(c nostr.TagCondition) bool {
		return c.Name == 'p' && slices.Equal(c.Values, []string{caller.String()})
	})
	feed.Filter = *f
	for _, name := range e.FeedTypes {
		t, ok := feeds[name]
		if !ok {
			return feed, fault.New(fault.Invalid, "feed_types must be mentions, needs_action, activity or agent_activity")
		}
		feed.Types = append(feed.Types, t)
	}
	channels, _ := f.Tag('h')
	if len(f.IDs) > 0 || len(f.Tags) > min(len(channels), 1) || f.Search != "" || e.Page != nil || e.BeforeID != nil ||
		e.DepthLimit != nil {
		return feed, fault.New(fault.Invalid,
			"feed_types can only be combined with kinds, authors, #h, since, until and limit")
	}
	return feed, nil
}

// thread validates a depth_limit filter, which requests a page of a thread.
func (e *extension) thread(f *nostr.Filter) (t query.Thread, err error) {
	roots, _ := f.Tag('e')
	channels, _ := f.Tag('h')
	t = query.Thread{Filter: *f, Depth: *e.DepthLimit, After: e.Cursor, Aux: e.IncludeAux}
	switch {
	case len(roots) != 1:
		return t, fault.New(fault.Invalid, "depth_limit requires exactly one #e")
	case len(channels) > 1 || len(f.Tags) > 1+len(channels) || len(f.IDs) > 0 || len(f.Authors) > 0 || f.Since != nil ||
		f.Until != nil || f.Search != "" || e.Page != nil || e.BeforeID != nil:
		return t, fault.New(fault.Invalid, "depth_limit can only be combined with kinds, limit and one #h")
	case e.Cursor == nil && e.CursorID != nil:
		return t, fault.New(fault.Invalid, "thread_cursor_id requires thread_cursor")
	case e.CursorID != nil:
		id, err := nostr.ParseID(*e.CursorID)
		if err != nil {
			return t, fault.New(fault.Invalid, "thread_cursor_id must be a 64-hex event id")
		}
		t.AfterID = id[:]
	}
	return t, nil
}

// maxResolvedReplies is the maximum number of IDs in a resolve_thread_roots filter.
const maxResolvedReplies = 100

// threadRoots validates a resolve_thread_roots filter, and returns its channel.
func (e *extension) threadRoots(f *nostr.Filter) (string, error) {
	channels, _ := f.Tag('h')
	if !slices.Equal(f.Kinds, []nostr.Kind{nostr.KindThreadSummary}) || len(channels) != 1 || len(f.Tags) != 1 ||
		len(f.IDs) == 0 || len(f.IDs) > maxResolvedReplies || len(f.Authors) > 0 || narrowsResults(f) || len(e.names) > 1 {
		return "", fault.New(fault.Invalid, fmt.Sprintf(
			"resolve_thread_roots requires only kind 39005, one #h channel and 1 to %d ids", maxResolvedReplies))
	}
	return channels[0], nil
}

func (e *extension) isThreadWindow() bool { return e != nil && e.ThreadWindow }

// Limits of a thread window. Larger values are rejected rather than clamped, because the relay
// signs bounds that must match the request.
const (
	defaultWindowReplies = 50
	maxWindowReplies     = 200
	maxWindowDepth       = 100 // also the default
)

// threadWindow validates a thread_window filter.
func (e *extension) threadWindow(f *nostr.Filter) (w query.ThreadWindow, err error) {
	w = query.ThreadWindow{Filter: *f, Limit: defaultWindowReplies, Depth: maxWindowDepth, Aux: e.IncludeAux}
	channels, _ := f.Tag('h')
	roots, _ := f.Tag('e')
	if len(channels) != 1 || len(roots) != 1 {
		return w, fault.New(fault.Invalid, "thread_window requires exactly one #h channel and one #e event id")
	}
	if w.Root, err = nostr.ParseID(roots[0]); err != nil {
		return w, fault.New(fault.Invalid, "thread_window requires exactly one #h channel and one #e event id")
	}
	if f.Limit != nil {
		w.Limit = uint32(min(max(*f.Limit, 0), maxWindowReplies+1))
	}
	if e.DepthLimit != nil {
		w.Depth = *e.DepthLimit
	}
	switch {
	case len(f.Tags) > 2 || len(f.IDs) > 0 || len(f.Authors) > 0 || f.Since != nil || f.Search != "" ||
		e.TopLevel || e.Summaries || e.FeedTypes != nil || e.Page != nil || e.SearchMode != "" ||
		e.Cursor != nil || e.CursorID != nil:
		return w, fault.New(fault.Invalid,
			"thread_window can only be combined with kinds, limit, depth_limit, include_aux, until and before_id")
	case w.Limit < 1 || w.Limit > maxWindowReplies:
		return w, fault.New(fault.Invalid, fmt.Sprintf("thread_window: limit must be 1 to %d", maxWindowReplies))
	case w.Depth < 1 || w.Depth > maxWindowDepth:
		return w, fault.New(fault.Invalid, fmt.Sprintf("thread_window: depth_limit must be 1 to %d", maxWindowDepth))
	case (e.BeforeID != nil) != (f.Until != nil):
		return w, fault.New(fault.Invalid, "thread_window cursor requires both until and before_id, or neither")
	case e.BeforeID != nil:
		id, err := nostr.ParseID(*e.BeforeID)
		if err != nil || *f.Until < 0 {
			return w, fault.New(fault.Invalid, "thread_window: before_id must be a 64-hex event id and until at least 0")
		}
		w.After = id[:]
	}
	return w, nil
}
