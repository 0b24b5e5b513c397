package nip01

import (
	"strings"

	"github.com/apiary-relay/apiary/tools/conformance/internal/client"
	"github.com/apiary-relay/apiary/tools/conformance/internal/suite"
)

// invalidFrame is a frame that violates NIP-01. The relay may send a NOTICE, ignore it, or
// disconnect the sender, but other clients must be unaffected.
type invalidFrame struct {
	id, title string
	frame     func(t *suite.T) string
	binary    bool
}

// textFrame returns an invalidFrame with constant content.
func textFrame(id, title, frame string) invalidFrame {
	return invalidFrame{id: id, title: title, frame: func(*suite.T) string { return frame }}
}

var invalidFrames = []invalidFrame{
	textFrame("empty", "an empty frame", ""),
	textFrame("blank", "a frame with only whitespace", " \n\t "),
	textFrame("text", "a frame that is not JSON", "hello"),
	textFrame("null", "null", "null"),
	textFrame("number", "a number", "12345"),
	textFrame("object", "an object", `{"kinds":[1]}`),
	textFrame("empty-array", "an empty array", "[]"),
	textFrame("label-number", "a label that is a number", `[1,2,3]`),
	textFrame("label-null", "a label that is null", `[null]`),
	textFrame("label-array", "a label that is an array", `[["REQ"],"x",{}]`),
	textFrame("label-unknown", "an unknown label", `["HELLO","x"]`),
	textFrame("label-lowercase", "a label in lowercase", `["req","x",{"limit":1}]`),
	textFrame("label-relay-only", "a label that only relays use", `["EOSE","x"]`),
	textFrame("label-long", "a label of 100,000 characters", `["`+strings.Repeat("R", 100_000)+`"]`),
	textFrame("event-missing", "EVENT without arguments", `["EVENT"]`),
	textFrame("event-null", "EVENT with null", `["EVENT",null]`),
	textFrame("event-string", "EVENT with a string", `["EVENT","event"]`),
	textFrame("event-empty", "EVENT with an empty object", `["EVENT",{}]`),
	textFrame("event-short-id", "EVENT with a short id", `["EVENT",{"id":"abc"}]`),
	textFrame("event-id-number", "EVENT with an id that is a number", `["EVENT",{"id":1}]`),
	textFrame("req-missing", "REQ without arguments", `["REQ"]`),
	textFrame("req-id-number", "REQ with an id that is a number", `["REQ",1,{"limit":1}]`),
	textFrame("req-id-null", "REQ with an id that is null", `["REQ",null,{"limit":1}]`),
	textFrame("req-id-object", "REQ with an id that is an object", `["REQ",{},{"limit":1}]`),
	textFrame("req-id-long", "REQ with an id of 100,000 characters",
		`["REQ","`+strings.Repeat("x", 100_000)+`",{"limit":1}]`),
	textFrame("close-missing", "CLOSE without arguments", `["CLOSE"]`),
	textFrame("close-number", "CLOSE with a number", `["CLOSE",1]`),
	textFrame("auth-missing", "AUTH without arguments", `["AUTH"]`),
	textFrame("auth-string", "AUTH with a string", `["AUTH","challenge"]`),
	textFrame("auth-empty", "AUTH with an empty object", `["AUTH",{}]`),
	textFrame("truncated", "a truncated frame", `["REQ","x",{"kinds":[1`),
	textFrame("truncated-string", "a frame truncated inside a string", `["REQ","x`),
	textFrame("truncated-escape", "a frame truncated inside an escape", `["NOTICE","\u00`),
	textFrame("trailing", "a frame with trailing data", `["CLOSE","x"] and more`),
	textFrame("two", "two frames in one", `["CLOSE","x"]["CLOSE","y"]`),
	textFrame("comment", "JSON with a comment", `["CLOSE","x" /* bye */]`),
	textFrame("trailing-comma", "JSON with a trailing comma", `["CLOSE","x",]`),
	textFrame("nul-byte", "a frame with a NUL byte in it", "[\"CLOSE\",\"x\x00\"]"),
	textFrame("invalid-utf8", "a text frame that is not UTF-8", "[\"CLOSE\",\"\xff\xfe\"]"),
	textFrame("overlong-utf8", "a text frame with an overlong encoding", "[\"CLOSE\",\"\xc0\xaf\"]"),
	textFrame("surrogate-utf8", "a text frame with an encoded surrogate", "[\"CLOSE\",\"\xed\xa0\x80\"]"),
	textFrame("bom", "a frame that begins with a byte order mark", "\ufeff[\"CLOSE\",\"x\"]"),
	textFrame("deep-array", "arrays nested 100,000 deep", strings.Repeat("[", 100_000)),
	textFrame("deep-closed-array", "arrays nested 100,000 deep, and closed",
		strings.Repeat("[", 100_000)+strings.Repeat("]", 100_000)),
	textFrame("deep-object", "objects nested 50,000 deep", `["REQ","x",`+strings.Repeat(`{"a":`, 50_000)),
	textFrame("huge-number", "a number of 100,000 digits", `["REQ","x",{"since":`+strings.Repeat("9", 100_000)+`}]`),
	textFrame("many-elements", "an array of 200,000 elements", "["+strings.Repeat("0,", 200_000)+"0]"),
	textFrame("many-keys", "a filter with 20,000 keys", `["REQ","x",{`+strings.Repeat(`"k":1,`, 20_000)+`"limit":1}]`),
	{
		id: "binary", title: "a binary frame", binary: true, frame: func(*suite.T) string {
			return `["REQ","x",{"limit":1}]`
		},
	},
	{id: "binary-noise", title: "a binary frame of random bytes", binary: true, frame: func(t *suite.T) string {
		noise := make([]byte, 4096)
		for i := range noise {
			noise[i] = byte(t.Rand().Uint32())
		}
		return string(noise)
	}},
	{
		id: "huge", title: "a frame larger than max_message_length (4 MiB if not advertised)",
		frame: func(t *suite.T) string {
			size := 4 << 20
			if limit := t.Relay().Limits().MaxMessageLength; limit != nil {
				size = min(int(*limit)+1, 32<<20)
			}
			return `["REQ","huge",{"#t":["` + strings.Repeat("x", size) + `"]}]`
		},
	},
}

func frameCases() []suite.Case {
	var list []suite.Case
	for _, tc := range invalidFrames {
		list = append(list, suite.Case{
			ID: "frames/" + tc.id, Required: true,
			Title: "the relay keeps serving clients after receiving " + tc.title,
			Run:   func(t *suite.T) { checkSurvives(t, &tc) },
		})
	}
	return append(list, errorResponseCases...)
}

// checkSurvives sends the frame and checks that the relay still serves other clients. The sender
// must be served too, after reconnecting if necessary.
func checkSurvives(t *suite.T, tc *invalidFrame) {
	mallory := t.User()
	bob := t.User()
	sub := bob.Subscribe(suite.ByAuthor(bob))
	frame := []byte(tc.frame(t))
	ctx, cancel := t.WithTimeout()
	defer cancel()
	// Ignore errors, because the relay may disconnect during the write.
	if tc.binary {
		_ = mallory.Conn().SendBinary(ctx, frame)
	} else {
		_ = mallory.Conn().Send(ctx, frame)
	}
	e := bob.Note("unaffected")
	bob.MustPublish(e)
	sub.Expect(e)
	if !disconnected(t, mallory) {
		t.Check(len(mallory.Query(suite.ByID(e))) == 1, "the sender is still served", "no events")
	}
	t.Check(mallory.NewConn().Has(e), "the sender is served after reconnecting", "no events")
}

// disconnected reports whether the relay closed u's connection. It fails the case if the connection
// is open but unresponsive.
func disconnected(t *suite.T, u *suite.User) bool {
	ctx, cancel := t.WithTimeout()
	defer cancel()
	mark := u.Conn().Mark()
	id := u.Conn().NewSub()
	if err := u.Conn().SendJSON(ctx, "REQ", id, suite.ByAuthor(u)); err != nil {
		return true
	}
	_, _, err := u.Conn().Await(ctx, mark, func(f *client.Frame) bool { return f.Sub == id })
	if err == nil {
		return false
	}
	select {
	case <-u.Conn().Done():
		return true
	default:
		t.Fail("a response or a disconnect", "neither: %v", err)
		return false
	}
}

// errorResponseCases check that a malformed frame gets the most specific response possible.
var errorResponseCases = []suite.Case{
	{
		ID:    "frames/req-truncated",
		Title: "a REQ truncated after its ID gets CLOSED",
		Run: func(t *suite.T) {
			expectClosed(t, "cut", `["REQ","cut",{"kinds":[1`)
		},
	},
	{
		ID:    "frames/req-trailing",
		Title: "a REQ with trailing data gets CLOSED",
		Run: func(t *suite.T) {
			expectClosed(t, "more", `["REQ","more",{"kinds":[1]}] and more`)
		},
	},
	{
		ID:    "frames/req-huge",
		Title: "a REQ larger than max_message_length gets CLOSED",
		Run: func(t *suite.T) {
			expectClosed(t, "huge", `["REQ","huge",{"#t":["`+oversizedText(t)+`"]}]`)
		},
	},
	{
		ID:    "frames/req-invalid-utf8",
		Title: "a REQ with invalid UTF-8 after its ID gets CLOSED",
		Run: func(t *suite.T) {
			expectClosed(t, "utf8", "[\"REQ\",\"utf8\",{\"#t\":[\"\xff\"]}]")
		},
	},
	{
		ID:    "frames/notice",
		Title: "a malformed frame without a subscription or event ID gets a NOTICE",
		Run: func(t *suite.T) {
			alice := t.User()
			_, err := alice.Exchange([]any{"HELLO", 1}, func(f *client.Frame) bool { return f.Label == client.LabelNotice })
			t.Check(err == nil, "NOTICE", "%v", err)
		},
	},
}

// expectClosed sends frame and requires a CLOSED for the given subscription ID.
func expectClosed(t *suite.T, id, frame string) {
	alice := t.User()
	ctx, cancel := t.WithTimeout()
	defer cancel()
	mark := alice.Conn().Mark()
	_ = alice.Conn().Send(ctx, []byte(frame)) // the relay may disconnect during the write
	f, _, err := alice.Conn().Await(ctx, mark, func(f *client.Frame) bool {
		return f.Label == client.LabelClosed && f.Sub == id
	})
	t.Check(err == nil, "CLOSED for "+id, "%v", err)
	t.CheckClosed(f)
}
