package write_test

import (
	"strings"

	"github.com/apiary-relay/apiary/pkg/nostr"
	"github.com/apiary-relay/apiary/pkg/testkit/nostrtest"
	"github.com/apiary-relay/apiary/services/ingest/internal/storetest"
	"github.com/apiary-relay/apiary/services/ingest/internal/write/policy"
)

func aTag(author, kind, d string) nostrtest.Option {
	return nostrtest.Tag("a", kind+":"+nostrtest.PubKey(author).String()+":"+d)
}

func padded(s string) string { return s + strings.Repeat("x", 3000) }

func newReaction(f *storetest.Fixture, author, emoji string, opts ...nostrtest.Option) *policy.ValidatedEvent {
	f.T.Helper()
	return f.ValidatedEvent(author, append([]nostrtest.Option{
		nostrtest.Kind(nostr.KindReaction), nostrtest.Content(emoji),
	}, opts...)...)
}

func reply(ve *policy.ValidatedEvent) nostrtest.Option {
	return nostrtest.Tag("e", storetest.HexID(ve), "", "reply")
}
