package nip01

import (
	"math"
	"strconv"
	"strings"

	"github.com/apiary-relay/apiary/pkg/nostr"
	"github.com/apiary-relay/apiary/tools/conformance/internal/suite"
)

const (
	day  = 24 * 60 * 60
	year = 365 * day
)

// timestamps lists unusual created_at values. A relay may reject them, and must do so if they are
// outside the limits in its NIP-11 document.
var timestamps = []struct {
	id, title string
	required  bool
	at        func(now int64) int64
	// literal, if set, replaces the decimal form of the number in the JSON.
	literal string
}{
	{"week-old", "dated a week ago", true, func(now int64) int64 { return now - 7*day }, ""},
	{"month-old", "dated a month ago", true, func(now int64) int64 { return now - 30*day }, ""},
	{"year-old", "dated a year ago", true, func(now int64) int64 { return now - year }, ""},
	{"2015", "dated 2015", true, func(int64) int64 { return 1_420_070_400 }, ""},
	{"1999", "dated 1999", false, func(int64) int64 { return 915_148_800 }, ""},
	{"zero", "with timestamp 0", false, func(int64) int64 { return 0 }, ""},
	{"negative", "dated before 1970", false, func(int64) int64 { return -1 }, ""},
	{"year-ahead", "dated a year ahead", false, func(now int64) int64 { return now + year }, ""},
	{"beyond-31-bits", "with a timestamp beyond 31 bits", false, func(int64) int64 { return 1<<31 + 1 }, ""},
	{"beyond-32-bits", "with a timestamp beyond 32 bits", false, func(int64) int64 { return 1<<32 + 1 }, ""},
	{"max", "with the maximum int64 timestamp", false, func(int64) int64 { return math.MaxInt64 }, ""},
	{"exponent", "with a timestamp written as 1e+10", false, func(int64) int64 { return 10_000_000_000 }, "1e+10"},
}

func timestampCases() []suite.Case {
	var list []suite.Case
	for _, tc := range timestamps {
		list = append(list, suite.Case{
			ID: "created-at/" + tc.id, Required: tc.required,
			Title: "an event " + tc.title + " is stored and matches a time filter",
			Run: func(t *suite.T) {
				alice := t.User()
				at := tc.at(t.Now())
				e := alice.Event(at, nostr.KindText, "unusual timestamp")
				raw := string(e.AppendJSON(nil))
				if tc.literal != "" {
					raw = strings.Replace(raw, `"created_at":`+strconv.FormatInt(at, 10), `"created_at":`+tc.literal, 1)
				}
				allowed := withinWindow(t, at)
				if v := alice.PublishRaw(e.ID, []byte(raw)); !v.OK {
					t.Skip("the relay rejects it: %s", v.Message)
				}
				t.Check(allowed, "a rejection, because NIP-11 states limits for created_at", "OK true")
				t.CheckUnchanged(e, alice.Query(suite.ByID(e)))
				f := suite.ByAuthor(alice)
				f.Since = new(at)
				f.Until = new(at)
				t.CheckOrdered("the event, with since and until equal to its timestamp", []*nostr.Event{e}, alice.Query(f))
			},
		})
	}
	return list
}

// withinWindow reports whether the advertised created_at limits allow the timestamp.
func withinWindow(t *suite.T, at int64) bool {
	limits := t.Relay().Limits()
	now := t.Now()
	lower := limits.CreatedAtLowerLimit
	upper := limits.CreatedAtUpperLimit
	return (lower == nil || at >= now-*lower) && (upper == nil || at <= now+*upper)
}
