package write_test

import (
	"strconv"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/apiary-relay/apiary/pkg/api/errcode"
	"github.com/apiary-relay/apiary/pkg/nostr"
	"github.com/apiary-relay/apiary/pkg/platform/fault"
	"github.com/apiary-relay/apiary/pkg/testkit/nostrtest"
	"github.com/apiary-relay/apiary/services/ingest/internal/storetest"
	"github.com/apiary-relay/apiary/services/ingest/internal/write/policy"
)

const community = 7

var (
	now    = time.Unix(nostrtest.Epoch, 0)
	limits = policy.Limits{Content: 262144, Skew: 15 * time.Minute, Commands: storetest.Parser()}
	idA    = strings.Repeat("a", 64)
	idB    = strings.Repeat("b", 64)
)

func submission(names ...string) policy.Submission {
	s := policy.Submission{Community: community}
	for _, n := range names {
		s.Principal = append(s.Principal, nostrtest.PubKey(n))
	}
	return s
}

func TestCheck_Verdicts(t *testing.T) {
	kind, tag, at := nostrtest.Kind, nostrtest.Tag, nostrtest.CreatedAt
	alice := nostrtest.PubKey("alice").String()
	diff := func(opts ...nostrtest.Option) []nostrtest.Option {
		return append([]nostrtest.Option{kind(40008), tag("h", "x")}, opts...)
	}
	reminder := func(at int64, opts ...nostrtest.Option) []nostrtest.Option {
		return append([]nostrtest.Option{kind(30300), tag("d", "x"), tag("not_before", strconv.FormatInt(at, 10))}, opts...)
	}
	expires := func(in int64) string { return strconv.FormatInt(nostrtest.Epoch+in, 10) }
	for _, c := range []struct {
		name   string
		by     policy.Submission
		opts   []nostrtest.Option
		reason fault.Reason
		msg    string
		code   errcode.Code
	}{
		{name: "note"},
		{name: "earliest allowed time", opts: []nostrtest.Option{at(nostrtest.Epoch - 900)}},
		{name: "latest allowed time", opts: []nostrtest.Option{at(nostrtest.Epoch + 900)}},
		{
			name: "too early", opts: []nostrtest.Option{at(nostrtest.Epoch - 901)}, reason: fault.Invalid,
			msg:  "event timestamp too far from server time (maximum 900 seconds behind)",
			code: errcode.TimestampOutOfRange,
		},
		{
			name: "too late", opts: []nostrtest.Option{at(nostrtest.Epoch + 901)}, reason: fault.Invalid,
			msg:  "event timestamp too far from server time (maximum 900 seconds ahead)",
			code: errcode.TimestampOutOfRange,
		},
		{
			name: "minimum int64 time", opts: []nostrtest.Option{at(-1 << 63)}, reason: fault.Invalid,
			msg:  "event timestamp too far from server time (before 1970)",
			code: errcode.TimestampOutOfRange,
		},
		{
			name: "maximum int64 time", opts: []nostrtest.Option{at(1<<63 - 1)}, reason: fault.Invalid,
			msg:  "event timestamp too far from server time (maximum 900 seconds ahead)",
			code: errcode.TimestampOutOfRange,
		},
		{name: "maximum content size", opts: []nostrtest.Option{nostrtest.Content(strings.Repeat("x", 262144))}},
		{
			name: "too large", opts: []nostrtest.Option{nostrtest.Content(strings.Repeat("x", 262145))},
			reason: fault.Invalid, msg: "content exceeds maximum size of 262144 bytes (got 262145)",
			code: errcode.TextTooLong,
		},
		{name: "author is one of several keys", by: submission("bob", "alice")},
		{
			name: "wrong author", by: submission("bob"), reason: fault.Invalid,
			msg: "event pubkey does not match authenticated identity",
		},
		{
			name: "unauthenticated", by: submission(), opts: []nostrtest.Option{kind(1059)}, reason: fault.AuthRequired,
			msg: "not authenticated",
		},
		{name: "gift wrap with a one-time key", by: submission("bob"), opts: []nostrtest.Option{kind(1059)}},
		{name: "ephemeral gift wrap", by: submission("bob"), opts: []nostrtest.Option{kind(21059)}},
		{
			name:   "time is checked before size",
			opts:   []nostrtest.Option{at(-1), nostrtest.Content(strings.Repeat("x", 262145))},
			reason: fault.Invalid, msg: "event timestamp too far from server time (before 1970)",
			code: errcode.TimestampOutOfRange,
		},
		{
			name: "size is checked before author", by: submission("bob"), opts: []nostrtest.Option{
				nostrtest.Content(strings.Repeat("x", 262145)),
			}, reason: fault.Invalid, msg: "content exceeds maximum size of 262144 bytes (got 262145)",
			code: errcode.TextTooLong,
		},
		{
			name: "author is checked before kind", by: submission("bob"), opts: []nostrtest.Option{kind(9000)},
			reason: fault.Invalid,
			msg:    "event pubkey does not match authenticated identity",
		},

		{name: "protected event by its author", by: submission("bob", "alice"), opts: []nostrtest.Option{tag("-")}},
		{
			name: "protected event from another user", by: submission("bob"), opts: []nostrtest.Option{tag("-")},
			reason: fault.AuthRequired, msg: "this event may only be published by its author",
		},
		{
			name: "protected gift wrap with a one-time key", by: submission("bob"),
			opts: []nostrtest.Option{kind(1059), tag("-")}, reason: fault.AuthRequired,
			msg: "this event may only be published by its author",
		},
		{name: "repost without the event", opts: []nostrtest.Option{kind(6), tag("e", idA)}},
		{
			name: "repost", opts: []nostrtest.Option{
				kind(6), nostrtest.Content(`{"kind":1,"tags":[["t","-"],[]],"content":"[\"-\"]"}`),
			},
		},
		{name: "repost with non-event content", opts: []nostrtest.Option{kind(6), nostrtest.Content(`[["-"]]`)}},
		{
			name: "repost of a protected event", opts: []nostrtest.Option{
				kind(6), nostrtest.Content(`{"kind":1,"tags":[["t","x"],["-"]],"content":""}`),
			}, reason: fault.Invalid, msg: "reposts must not embed a protected event",
		},
		{
			name: "generic repost of a protected event", opts: []nostrtest.Option{
				kind(16), nostrtest.Content(` {"tags":[7,[null,1],["-",{}]],"kind":"x"}`),
			}, reason: fault.Invalid, msg: "reposts must not embed a protected event",
		},
		{name: "note that quotes a protected event", opts: []nostrtest.Option{nostrtest.Content(`{"tags":[["-"]]}`)}},

		{name: "maximum d tag size", opts: []nostrtest.Option{kind(30078), tag("d", strings.Repeat("é", 512))}},
		{
			name: "d tag too long", opts: []nostrtest.Option{
				kind(30078), tag("d", strings.Repeat("é", 512)+"x"),
			}, reason: fault.Invalid, msg: "d tag too long (1025 bytes, max 1024)",
		},
		{name: "long d tag on a regular kind", opts: []nostrtest.Option{tag("d", strings.Repeat("x", 5000))}},
		{name: "reminder", opts: reminder(nostrtest.Epoch + 3600)},
		{
			name: "completed reminder",
			opts: []nostrtest.Option{kind(30300), tag("d", "x"), tag("expiration", expires(60))},
		},
		{
			name: "reminder without d tag", opts: []nostrtest.Option{kind(30300), tag("not_before", "1")},
			reason: fault.Invalid, msg: "missing d tag",
		},
		{
			name: "reminder with two d tags", opts: reminder(1, tag("d", "y")), reason: fault.Invalid,
			msg: "duplicate d tag",
		},
		{
			name: "reminder with empty d tag", opts: []nostrtest.Option{kind(30300), tag("d", "")}, reason: fault.Invalid,
			msg: "empty d tag",
		},
		{
			name: "reminder with valueless d tag", opts: []nostrtest.Option{kind(30300), tag("d")},
			reason: fault.Invalid, msg: "empty d tag",
		},
		{
			name: "reminder with non-numeric time", opts: []nostrtest.Option{
				kind(30300), tag("d", "x"), tag("not_before", "soon"),
			}, reason: fault.Invalid, msg: "malformed not_before",
		},
		{
			name: "reminder with two times", opts: reminder(1, tag("not_before", "1")), reason: fault.Invalid,
			msg: "malformed not_before",
		},
		{name: "reminder at maximum delay", opts: reminder(nostrtest.Epoch + 31536000)},
		{
			name: "reminder beyond maximum delay", opts: reminder(nostrtest.Epoch + 31536001), reason: fault.Invalid,
			msg: "not_before too far in future",
		},
		{name: "reminder in the past", opts: reminder(0)},
		{name: "reminder that expires after its time", opts: reminder(nostrtest.Epoch+60, tag("expiration", expires(61)))},
		{
			name: "reminder that expires at its time", opts: reminder(nostrtest.Epoch+60, tag("expiration", expires(60))),
			reason: fault.Invalid, msg: "expiration before not_before",
		},

		{
			name: "vanish",
			opts: []nostrtest.Option{kind(62), tag("relay", "wss://one.example"), tag("h", "not a channel")},
		},
		{name: "vanish from all relays", opts: []nostrtest.Option{kind(62), tag("relay", "ALL_RELAYS")}},
		{
			name: "vanish without relay tag", opts: []nostrtest.Option{kind(62)}, reason: fault.Invalid,
			msg: "the request to vanish does not name this relay",
		},
		{
			name: "vanish with malformed relay tags", opts: []nostrtest.Option{
				kind(62), tag("relay", "https://one.example"), tag("relay", "all_relays"), tag("relay"),
			}, reason: fault.Invalid, msg: "the request to vanish does not name this relay",
		},

		{
			name: "unsupported channel command", opts: []nostrtest.Option{kind(9011), tag("h", "x")}, reason: fault.Unsupported,
			msg: "kind 9011 is not supported",
		},
		{
			name: "unsupported global command", opts: []nostrtest.Option{kind(30350)}, reason: fault.Unsupported,
			msg: "kind 30350 is not supported",
		},
		{name: "first kind after the command range", opts: []nostrtest.Option{kind(9023)}},

		{name: "not expired", opts: []nostrtest.Option{tag("expiration", "1700000001")}},
		{
			name: "expired just now", opts: []nostrtest.Option{tag("expiration", "1700000000")}, reason: fault.Invalid,
			msg: "event has expired",
		},
		{
			name: "expired before 1970", opts: []nostrtest.Option{tag("expiration", "-5")}, reason: fault.Invalid,
			msg: "event has expired",
		},
		{
			name: "non-numeric expiration", opts: []nostrtest.Option{tag("expiration", "soon")}, reason: fault.Invalid,
			msg: "expiration is not a Unix timestamp",
		},
		{
			name: "empty expiration", opts: []nostrtest.Option{tag("expiration", "")}, reason: fault.Invalid,
			msg: "expiration is not a Unix timestamp",
		},
		{
			name: "expiration without a value", opts: []nostrtest.Option{tag("expiration")}, reason: fault.Invalid,
			msg: "expiration is not a Unix timestamp",
		},
		{
			name: "expiration with a fraction", opts: []nostrtest.Option{tag("expiration", "1800000000.5")},
			reason: fault.Invalid, msg: "expiration is not a Unix timestamp",
		},
		{
			name: "expiration overflow", opts: []nostrtest.Option{tag("expiration", "9223372036854775808")},
			reason: fault.Invalid, msg: "expiration is not a Unix timestamp",
		},
		{name: "maximum expiration", opts: []nostrtest.Option{tag("expiration", "9223372036854775807")}},

		{name: "in a channel", opts: []nostrtest.Option{kind(9), tag("h", "General_1-x")}},
		{
			name: "message without a channel", opts: []nostrtest.Option{kind(9)}, reason: fault.Invalid,
			msg: "channel-scoped events must include an h tag",
		},
		{
			name: "forum post without a channel", opts: []nostrtest.Option{kind(45001)}, reason: fault.Invalid,
			msg: "channel-scoped events must include an h tag",
		},
		{
			name: "invalid channel ID", opts: []nostrtest.Option{tag("h", "no spaces")}, reason: fault.Invalid,
			msg: "h tag is not a channel id",
		},
		{
			name: "empty channel ID", opts: []nostrtest.Option{tag("h", "")}, reason: fault.Invalid,
			msg: "h tag is not a channel id",
		},
		{
			name: "h tag without a value", opts: []nostrtest.Option{tag("h")}, reason: fault.Invalid,
			msg: "h tag is not a channel id",
		},
		{
			name: "channel id of 65 characters", opts: []nostrtest.Option{tag("h", strings.Repeat("x", 65))},
			reason: fault.Invalid, msg: "h tag is not a channel id",
		},

		{name: "profile", opts: []nostrtest.Option{kind(0), nostrtest.Content(`{"name":"a"}`)}},
		{
			name: "profile with invalid JSON", opts: []nostrtest.Option{kind(0), nostrtest.Content(`{`)}, reason: fault.Invalid,
			msg: "kind:0 content must be valid JSON",
		},

		{name: "reaction", opts: []nostrtest.Option{kind(7), nostrtest.Content("+"), tag("e", idA)}},
		{name: "reaction without target", opts: []nostrtest.Option{kind(7), nostrtest.Content("+")}},
		{name: "reaction in a channel", opts: []nostrtest.Option{kind(7), tag("h", "x"), tag("e", idA)}},
		{
			name: "channel reaction without target", opts: []nostrtest.Option{
				kind(7), tag("h", "x"), tag("e", "nonsense"), tag("e"),
			}, reason: fault.Invalid, msg: "reaction must reference a target event via e tag",
		},
		{
			name: "reaction of 64 characters",
			opts: []nostrtest.Option{kind(7), nostrtest.Content(strings.Repeat("ü", 64)), tag("e", idA)},
		},
		{
			name: "reaction of 65 characters", opts: []nostrtest.Option{
				kind(7), nostrtest.Content(strings.Repeat("ü", 65)), tag("e", idA),
			}, reason: fault.Invalid, msg: "reaction exceeds 64 characters (got 65)",
		},

		{name: "reply", opts: []nostrtest.Option{kind(9), tag("h", "x"), tag("e", idA, "", "reply"), tag("e", "nonsense")}},
		{
			name: "reply with malformed parent", opts: []nostrtest.Option{
				kind(9), tag("h", "x"), tag("e", "nonsense", "", "reply"),
			}, reason: fault.Invalid, msg: "reply parent not found", code: errcode.ParentNotFound,
		},
		{
			name: "reply with malformed root", opts: []nostrtest.Option{
				kind(45003), tag("h", "x"), tag("e", "nonsense", "", "root"), tag("e", idA, "", "reply"),
			}, reason: fault.Invalid, msg: "root tag does not match thread ancestry",
		},
		{name: "note with malformed parent", opts: []nostrtest.Option{tag("e", "nonsense", "", "reply")}},

		{
			name: "edit without target", opts: []nostrtest.Option{kind(40003), tag("h", "x"), tag("e", "nonsense")},
			reason: fault.Invalid, msg: "edit must reference a target event via e tag",
		},
		{
			name: "vote without target", opts: []nostrtest.Option{kind(45002), tag("h", "x")}, reason: fault.Invalid,
			msg: "vote must reference a target event via e tag",
		},
		{name: "pin without target", opts: []nostrtest.Option{kind(40004), tag("h", "x")}},

		{name: "diff", opts: diff(tag("repo", "https://git.example/r"), tag("commit", "0123abC"))},
		{
			name: "diff with all tags",
			opts: diff(tag("repo", "http://git.example/r"), tag("commit", idA), tag("parent-commit", "0123abc"),
				tag("branch", "a", "b"), tag("pr", "7")),
		},
		{
			name: "diff without repo", opts: diff(tag("commit", "0123abc")), reason: fault.Invalid,
			msg: "diff must have a repo tag with an http or https URL",
		},
		{
			name: "diff with file URL", opts: diff(tag("repo", "file:///etc"), tag("commit", "0123abc")), reason: fault.Invalid,
			msg: "diff must have a repo tag with an http or https URL",
		},
		{
			name: "diff without a commit", opts: diff(tag("repo", "https://git.example/r")), reason: fault.Invalid,
			msg: "diff must have a commit tag with at least 7 hexadecimal digits",
		},
		{
			name: "diff with short commit", opts: diff(tag("repo", "https://git.example/r"), tag("commit", "0123ab")),
			reason: fault.Invalid, msg: "diff must have a commit tag with at least 7 hexadecimal digits",
		},
		{
			name: "diff with non-hex commit", opts: diff(tag("repo", "https://git.example/r"), tag("commit", "0123abg")),
			reason: fault.Invalid, msg: "diff must have a commit tag with at least 7 hexadecimal digits",
		},
		{
			name:   "diff with short parent",
			opts:   diff(tag("repo", "https://git.example/r"), tag("commit", "0123abc"), tag("parent-commit", "0")),
			reason: fault.Invalid, msg: "parent-commit must have at least 7 hexadecimal digits",
		},
		{
			name:   "diff with incomplete branch",
			opts:   diff(tag("repo", "https://git.example/r"), tag("commit", "0123abc"), tag("branch", "a")),
			reason: fault.Invalid, msg: "branch must have a source and a target",
		},
		{
			name: "diff with pull request 0",
			opts: diff(tag("repo", "https://git.example/r"), tag("commit", "0123abc"), tag("pr", "0")), reason: fault.Invalid,
			msg: "pr must be a positive integer",
		},
		{
			name: "diff that is too large",
			opts: diff(tag("repo", "https://git.example/r"), tag("commit", "0123abc"),
				nostrtest.Content(strings.Repeat("x", 61441))), reason: fault.Invalid,
			msg: "diff exceeds maximum size of 61440 bytes (got 61441)",
		},

		{name: "deletion", opts: []nostrtest.Option{kind(5), tag("e", idA)}},
		{name: "deletion of an address", opts: []nostrtest.Option{kind(5), tag("a", "30023:"+alice+":x")}},
		{
			name: "deletion of another user's address",
			opts: []nostrtest.Option{kind(5), tag("a", "30023:"+nostrtest.PubKey("bob").String()+":x")},
		},
		{
			name: "deletion without target", opts: []nostrtest.Option{kind(5)}, reason: fault.Invalid,
			msg: "deletion events must reference at least one target via e or a tag",
		},
		{
			name: "deletion with malformed targets", opts: []nostrtest.Option{
				kind(5), tag("e", "xyz"), tag("a", "1:"+alice+":"), tag("a", "nonsense"), tag("a", "99999:"+alice+":"),
				tag("a", "00:"+alice+":"), tag("a", "030023:"+alice+":"), tag("a", ":"+alice+":"), tag("a", "30023:xyz:"),
			}, reason: fault.Invalid, msg: "deletion events must reference at least one target via e or a tag",
		},

		{name: "create", opts: []nostrtest.Option{kind(9007), tag("h", "c"), tag("name", "C")}},
		{name: "create without ID", opts: []nostrtest.Option{kind(9007)}},
		{
			name: "create with invalid ID", opts: []nostrtest.Option{kind(9007), tag("h", "c d")},
			reason: fault.Invalid, msg: "missing or invalid h tag",
		},
		{
			name: "create with invalid visibility", opts: []nostrtest.Option{
				kind(9007), tag("h", "c"), tag("visibility", "secret"),
			}, reason: fault.Invalid, msg: "visibility must be open or private",
		},
		{
			name: "create with long name", opts: []nostrtest.Option{
				kind(9007), tag("h", "c"), tag("name", strings.Repeat("x", 257)),
			}, reason: fault.Invalid, msg: "channel name exceeds 256 bytes",
			code: errcode.TextTooLong,
		},
		{
			name: "create with NUL", opts: []nostrtest.Option{kind(9007), tag("h", "c"), tag("about", "a\x00b")},
			reason: fault.Invalid, msg: "channel about contains a NUL character",
		},
	} {
		t.Run(c.name, func(t *testing.T) {
			if c.by.Community == 0 {
				c.by = submission("alice")
			}
			got, v := policy.Check(c.by, nostrtest.Event(t, "alice", c.opts...), limits, now)
			require.Equal(t, v.Accepted(), got != nil)
			if got != nil {
				v = got.CheckStrict(false)
			}
			require.Equal(t, policy.Verdict{Reason: c.reason, Message: c.msg, Code: c.code}, v)
		})
	}
}

func TestCheck_ZeroLimitsAreDisabled(t *testing.T) {
	ev := nostrtest.Event(t, "alice", nostrtest.CreatedAt(0), nostrtest.Content(strings.Repeat("x", 300_000)))
	_, v := policy.Check(submission("alice"), ev, policy.Limits{}, now)
	require.True(t, v.Accepted())
}

func check(t *testing.T, by policy.Submission, opts ...nostrtest.Option) *policy.ValidatedEvent {
	t.Helper()
	ve, v := policy.Check(by, nostrtest.Event(t, "alice", opts...), limits, now)
	require.True(t, v.Accepted(), v.Message)
	return ve
}

func TestCheck_ParsesDeletionTargets(t *testing.T) {
	alice, bob := nostrtest.PubKey("alice").String(), nostrtest.PubKey("bob").String()
	c := check(t, submission("alice"), nostrtest.Kind(5), nostrtest.Tag("e", idA), nostrtest.Tag("e", idB),
		nostrtest.Tag("e", idA, "wss://relay"),
		nostrtest.Tag("a", "30023:"+alice+":a:b"), nostrtest.Tag("a", "30023:"+alice+":a:b"),
		nostrtest.Tag("a", "0:"+alice+":ignored"), nostrtest.Tag("a", "10002:"+alice), nostrtest.Tag("a", "30023:"+bob+":x"))
	a, b := nostr.ID{}, nostr.ID{}
	for i := range a {
		a[i], b[i] = 0xaa, 0xbb
	}
	require.Equal(t, &policy.Deletion{
		IDs: []nostr.ID{a, b},
		Addresses: []policy.Address{
			{Author: c.Event.PubKey, Coordinate: policy.Coordinate{Kind: 30023, D: "a:b"}},
			{Author: c.Event.PubKey, Coordinate: policy.Coordinate{Kind: 0}},
			{Author: c.Event.PubKey, Coordinate: policy.Coordinate{Kind: 10002}},
			{Author: nostrtest.PubKey("bob"), Coordinate: policy.Coordinate{Kind: 30023, D: "x"}},
		},
	}, c.Deletion)
}
