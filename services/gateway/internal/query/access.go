package query

import (
	"context"
	"sync/atomic"

	"github.com/apiary-relay/apiary/pkg/nostr"
)

// accessKey is the context key under which one public key is watched.
type accessKey nostr.PubKey

// WatchAccess returns a context for the reads of a request. confirmed reports whether one of those reads
// has shown that key has access to the community. False means either a denial or that no read could tell.
// A read as someone else, such as a turn's read of its partner's unread counts, shows nothing about key.
func WatchAccess(ctx context.Context, key nostr.PubKey) (_ context.Context, confirmed func() bool) {
	seen := &atomic.Bool{}
	return context.WithValue(ctx, accessKey(key), seen), seen.Load
}

// noteAccess records what a read has shown about c, for [WatchAccess].
func (c Caller) noteAccess(ctx context.Context, admitted bool) {
	keys := c.Principal.GetPubkeys()
	if !admitted || len(keys) != 1 {
		return
	}
	if seen, ok := ctx.Value(accessKey(keys[0])).(*atomic.Bool); ok {
		seen.Store(true)
	}
}
