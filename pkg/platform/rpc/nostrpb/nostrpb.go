// Package nostrpb converts between nostr types and protobuf messages, which keeps the protobuf
// dependency out of package nostr.
package nostrpb

import (
	"errors"
	"fmt"
	"math"
	"unicode/utf8"

	"github.com/apiary-relay/apiary/pkg/nostr"
	commonv1 "github.com/apiary-relay/apiary/proto/gen/apiary/common/v1"
)

// ErrBadFilter is wrapped by every error that FilterFromProto returns.
var ErrBadFilter = errors.New("malformed filter message")

// Request limits that the gateway, search and fanout share.
const (
	// MaxSearch is the maximum length of a NIP-50 query, in bytes.
	MaxSearch = 256
	// MaxFilters is the maximum number of filters in a request.
	MaxFilters = 128
	// MaxValues is the maximum total number of IDs, authors, kinds and tag values in a request.
	MaxValues = 10_000
	// MaxPaged is the maximum of offset plus limit for a filter that has an offset.
	MaxPaged = 5000
)

// FilterToProto converts f to a message that shares no memory with it. The limit is clamped to the
// uint32 range. The message cannot represent MatchesNothing, so callers must drop such filters.
func FilterToProto(f *nostr.Filter) *commonv1.Filter {
	m := &commonv1.Filter{Since: clone(f.Since), Until: clone(f.Until), Search: f.Search, Mentions: f.Mentions}
	for _, id := range f.IDs {
		m.Ids = append(m.Ids, id[:])
	}
	for _, p := range f.Authors {
		m.Authors = append(m.Authors, p[:])
	}
	for _, k := range f.Kinds {
		m.Kinds = append(m.Kinds, uint32(k))
	}
	for _, c := range f.Tags {
		values := make([][]byte, len(c.Values))
		for i, v := range c.Values {
			values[i] = []byte(v)
		}
		m.Tags = append(m.Tags, &commonv1.TagCondition{Name: nostr.TagName(c.Name), Values: values})
	}
	if f.Limit != nil {
		limit := uint32(min(max(int64(*f.Limit), 0), math.MaxUint32))
		m.Limit = &limit
	}
	return m
}

// FilterFromProto validates m and converts it to a filter that shares no memory with it. It returns
// an error wrapping ErrBadFilter for an invalid ID, key, kind or tag condition, or for a query
// longer than MaxSearch.
func FilterFromProto(m *commonv1.Filter) (*nostr.Filter, error) {
	if m == nil {
		return nil, fmt.Errorf("%w: missing", ErrBadFilter)
	}
	if len(m.GetSearch()) > MaxSearch {
		return nil, fmt.Errorf("%w: search of %d bytes", ErrBadFilter, len(m.GetSearch()))
	}
	f := &nostr.Filter{Since: clone(m.Since), Until: clone(m.Until), Search: m.GetSearch(), Mentions: m.GetMentions()}
	for _, b := range m.GetIds() {
		if len(b) != len(nostr.ID{}) {
			return nil, fmt.Errorf("%w: id of %d bytes", ErrBadFilter, len(b))
		}
		f.IDs = append(f.IDs, nostr.ID(b))
	}
	for _, b := range m.GetAuthors() {
		if len(b) != len(nostr.PubKey{}) {
			return nil, fmt.Errorf("%w: author of %d bytes", ErrBadFilter, len(b))
		}
		f.Authors = append(f.Authors, nostr.PubKey(b))
	}
	for _, k := range m.GetKinds() {
		if k > math.MaxUint16 {
			return nil, fmt.Errorf("%w: kind %d", ErrBadFilter, k)
		}
		f.Kinds = append(f.Kinds, nostr.Kind(k))
	}
	for _, c := range m.GetTags() {
		if err := addCondition(f, c); err != nil {
			return nil, err
		}
	}
	if m.Limit != nil {
		limit := int(min(m.GetLimit(), math.MaxInt32))
		f.Limit = &limit
	}
	return f, nil
}

func addCondition(f *nostr.Filter, c *commonv1.TagCondition) error {
	name := c.GetName()
	code, ok := nostr.TagCode(name)
	if !ok {
		return fmt.Errorf("%w: tag name %q", ErrBadFilter, name)
	}
	if _, dup := f.Tag(code); dup {
		return fmt.Errorf("%w: duplicate tag %q", ErrBadFilter, name)
	}
	if len(c.GetValues()) == 0 {
		return fmt.Errorf("%w: tag %q without values", ErrBadFilter, name)
	}
	values := make([]string, len(c.GetValues()))
	for i, v := range c.GetValues() {
		if !utf8.Valid(v) {
			return fmt.Errorf("%w: value of tag %q is not UTF-8", ErrBadFilter, name)
		}
		values[i] = string(v)
	}
	f.Tags = append(f.Tags, nostr.TagCondition{Name: code, Values: values})
	return nil
}

func clone[T any](p *T) *T {
	if p == nil {
		return nil
	}
	v := *p
	return &v
}
