package cases

import (
	"fmt"
	"strconv"
	"strings"

	"github.com/apiary-relay/apiary/pkg/nostr"
	"github.com/apiary-relay/apiary/tools/conformance/internal/client"
	"github.com/apiary-relay/apiary/tools/conformance/internal/model"
	"github.com/apiary-relay/apiary/tools/conformance/internal/suite"
)

const century = 100 * 365 * 24 * 60 * 60 // seconds

var textKinds = []nostr.Kind{nostr.KindText}

// limitCase returns a case for a numeric limit. It is skipped if the limit is not advertised or
// exceeds maxTestable.
func limitCase(
	id, title string, required bool, maxTestable int64,
	get func(client.Limitation) *int64, run func(t *suite.T, limit int),
) suite.Case {
	return suite.Case{
		ID: "limits/" + id, Required: required,
		Title: title,
		Run: func(t *suite.T) {
			limit := get(t.Relay().Limits())
			if limit == nil || *limit <= 0 {
				t.Skip("the limit is not advertised")
			}
			if *limit > maxTestable {
				t.Skip("the limit of %d is too large to test", *limit)
			}
			run(t, int(*limit))
		},
	}
}

func limitCases() []suite.Case {
	return []suite.Case{
		limitCase("max-message-length", "a message of exactly max_message_length is accepted", true, 8<<20,
			func(l client.Limitation) *int64 { return l.MaxMessageLength }, checkMaxMessage),
		limitCase("max-message-length-exceeded", "a message larger than max_message_length is not accepted", true, 8<<20,
			func(l client.Limitation) *int64 { return l.MaxMessageLength }, func(t *suite.T, limit int) {
				alice := t.User()
				e := alice.Note("padded")
				raw := string(e.AppendJSON(nil))
				ctx, cancel := t.WithTimeout()
				defer cancel()
				// The relay may disconnect during the write.
				_ = alice.Conn().Send(ctx, []byte(`["EVENT",`+strings.Repeat(" ", limit)+raw+`]`))
				t.Check(!alice.NewConn().Has(e), "nothing stored", "the event in a message of %d bytes", limit+len(raw)+10)
			}),
		limitCase("max-subscriptions", "max_subscriptions is enforced exactly", true, 2048,
			func(l client.Limitation) *int64 { return l.MaxSubscriptions }, checkMaxSubscriptions),
		limitCase("max-subid-length", "a subscription ID of exactly max_subid_length is accepted", true, 100_000,
			func(l client.Limitation) *int64 { return l.MaxSubIDLength }, func(t *suite.T, limit int) {
				alice := t.User()
				alice.SubscribeAs(strings.Repeat("i", limit), suite.ByAuthor(alice))
			}),
		limitCase("max-subid-length-exceeded", "a subscription ID longer than max_subid_length is rejected", true, 100_000,
			func(l client.Limitation) *int64 { return l.MaxSubIDLength }, func(t *suite.T, limit int) {
				alice := t.User()
				req := []any{"REQ", strings.Repeat("i", limit+1), suite.ByAuthor(alice)}
				f, err := alice.Exchange(req, func(f *client.Frame) bool { return f.Label != client.LabelAuth })
				t.Check(err == nil && (f.Label == client.LabelNotice || f.Label == client.LabelClosed), "NOTICE or CLOSED", "%s",
					suite.FrameOrError(f, err))
			}),
		limitCase("max-filters", "max_filters is enforced exactly", true, 2000,
			func(l client.Limitation) *int64 { return l.MaxFilters }, func(t *suite.T, limit int) {
				alice := t.User()
				list := make([]any, limit+1)
				for i := range list {
					list[i] = model.Filter{Authors: []string{alice.Hex}, Kinds: []nostr.Kind{nostr.Kind(i)}}
				}
				alice.Subscribe(list[:limit]...)
				_, end := alice.Request(list...)
				t.Check(end.Label == client.LabelClosed, fmt.Sprintf("CLOSED for %d filters", limit+1), "%s", end)
			}),
		limitCase("max-event-tags", "max_event_tags is enforced exactly", true, 20_000,
			func(l client.Limitation) *int64 { return l.MaxEventTags }, func(t *suite.T, limit int) {
				if message := t.Relay().Limits().MaxMessageLength; message != nil && int64(limit)*9+1000 > *message {
					t.Skip("max_event_tags tags would exceed max_message_length")
				}
				alice := t.User()
				tags := make([]nostr.Tag, limit+1)
				for i := range tags {
					tags[i] = nostr.Tag{"x", ""}
				}
				alice.MustPublish(alice.Note("at the limit", tags[:limit]...))
				alice.ExpectRejected(alice.Note("over the limit", tags...))
			}),
		limitCase("max-content-length", "max_content_length is enforced exactly", true, 4<<20,
			func(l client.Limitation) *int64 { return l.MaxContentLength }, func(t *suite.T, limit int) {
				if message := t.Relay().Limits().MaxMessageLength; message != nil && int64(limit)+1000 > *message {
					t.Skip("max_content_length characters would exceed max_message_length")
				}
				alice := t.User()
				e := alice.Note(strings.Repeat("c", limit))
				alice.MustPublish(e)
				t.CheckUnchanged(e, alice.Query(suite.ByID(e)))
				alice.ExpectRejected(alice.Note(strings.Repeat("c", limit+1)))
			}),
		limitCase("max-content-length-unicode", "max_content_length counts characters, not bytes", false, 4<<20,
			func(l client.Limitation) *int64 { return l.MaxContentLength }, func(t *suite.T, limit int) {
				n := limit
				if message := t.Relay().Limits().MaxMessageLength; message != nil {
					n = min(n, (int(*message)-1000)/2)
				}
				alice := t.User()
				alice.MustPublish(alice.Note(strings.Repeat("é", n)))
			}),
		limitCase("max-limit", "a filter returns at most the newest max_limit events", true, 1000,
			func(l client.Limitation) *int64 { return l.MaxLimit }, func(t *suite.T, limit int) {
				checkResultLimit(t, limit, func(f *model.Filter) { f.Limit = new(limit + 5) })
			}),
		limitCase("default-limit", "a filter without a limit returns the newest default_limit events", true, 1000,
			func(l client.Limitation) *int64 { return l.DefaultLimit }, func(t *suite.T, limit int) {
				checkResultLimit(t, limit, func(*model.Filter) {})
			}),
		limitCase("created-at-lower", "created_at_lower_limit is enforced", true, century,
			func(l client.Limitation) *int64 { return l.CreatedAtLowerLimit }, func(t *suite.T, limit int) {
				alice := t.User()
				alice.ExpectRejected(alice.Event(t.Now()-int64(limit)-60, nostr.KindText, "too old"), "invalid",
					"blocked", "restricted")
				if limit > 120 {
					alice.MustPublish(alice.Event(t.Now()-int64(limit)+60, nostr.KindText, "within the limit"))
				}
			}),
		limitCase("created-at-upper", "created_at_upper_limit is enforced", true, century,
			func(l client.Limitation) *int64 { return l.CreatedAtUpperLimit }, func(t *suite.T, limit int) {
				alice := t.User()
				tooNew := alice.Event(t.Now()+int64(limit)+60, nostr.KindText, "too far ahead")
				alice.ExpectRejected(tooNew, "invalid", "blocked", "restricted")
				if limit > 120 {
					alice.MustPublish(alice.Event(t.Now()+int64(limit)-60, nostr.KindText, "within the limit"))
				}
			}),
	}
}

// checkMaxMessage sends a message of exactly limit bytes. It pads with whitespace to avoid other
// limits.
func checkMaxMessage(t *suite.T, limit int) {
	alice := t.User()
	e := alice.Note("padded")
	raw := string(e.AppendJSON(nil))
	frame := `["EVENT",` + strings.Repeat(" ", limit-len(raw)-len(`["EVENT",]`)) + raw + `]`
	v := alice.PublishFrame(e.ID, []byte(frame))
	t.Check(v.OK, fmt.Sprintf("OK true for a message of %d bytes", len(frame)), "%s", v)
}

// firstPlainKind starts a range of kinds without special rules. Starting at 0 would include gift
// wraps, for which a relay may require a #p condition.
const firstPlainKind nostr.Kind = 2100

// checkMaxSubscriptions opens limit subscriptions and requires the next one to be rejected. Each
// uses a different kind, so that an event matches exactly one of them.
func checkMaxSubscriptions(t *suite.T, limit int) {
	alice := t.User()
	bob := t.User()
	mark := bob.Conn().Mark()
	for i := range limit {
		bob.Send("REQ", fmt.Sprintf("many-%d", i),
			model.Filter{Authors: []string{alice.Hex}, Kinds: []nostr.Kind{firstPlainKind + nostr.Kind(i)}, Limit: new(0)})
	}
	for n := range limit {
		ctx, cancel := t.WithTimeout()
		end, next, err := bob.Conn().Await(ctx, mark, func(f *client.Frame) bool {
			return f.Label == client.LabelEOSE || f.Label == client.LabelClosed
		})
		cancel()
		t.Check(err == nil && end.Label == client.LabelEOSE, fmt.Sprintf("EOSE for each of %d subscriptions", limit),
			"%s after %d", suite.FrameOrError(end, err), n)
		mark = next
	}
	_, end := bob.Request(suite.ByAuthor(alice))
	t.Check(end.Label == client.LabelClosed, "CLOSED for the subscription over the limit", "%s", end)
	for _, i := range []int{0, limit / 2, limit - 1} {
		e := alice.Event(t.Now(), firstPlainKind+nostr.Kind(i), "for one of them")
		alice.MustPublish(e)
		ctx, cancel := t.WithTimeout()
		f, next, err := bob.Conn().Await(ctx, mark, func(f *client.Frame) bool { return f.Label == client.LabelEvent })
		cancel()
		t.Check(err == nil && f.Sub == fmt.Sprintf("many-%d", i), fmt.Sprintf("the event for many-%d", i), "%s",
			suite.FrameOrError(f, err))
		mark = next
	}
}

// checkResultLimit publishes more than limit events and requires a query to return only the newest.
func checkResultLimit(t *suite.T, limit int, set func(*model.Filter)) {
	alice := t.User()
	at := t.Timestamps(10)
	var list []*nostr.Event
	for i := range limit + 5 {
		list = append(list, alice.Event(at[i%len(at)], nostr.KindText, strconv.Itoa(i)))
	}
	alice.MustPublish(list...)
	f := suite.ByAuthor(alice)
	set(&f)
	t.CheckOrdered("the newest events", suite.NewestFirst(list...)[:limit], alice.Query(f))
}
