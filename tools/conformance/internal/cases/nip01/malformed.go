package nip01

import (
	"encoding/json"
	"fmt"
	"strings"

	"github.com/apiary-relay/apiary/pkg/nostr"
	"github.com/apiary-relay/apiary/tools/conformance/internal/client"
	"github.com/apiary-relay/apiary/tools/conformance/internal/suite"
)

// fields is an untyped event object that a case can corrupt.
type fields map[string]any

func fieldsOf(t *suite.T, e *nostr.Event) fields {
	var f fields
	err := json.Unmarshal(e.AppendJSON(nil), &f)
	t.Check(err == nil, "an event as a JSON object", "%v", err)
	f["created_at"] = e.CreatedAt
	f["kind"] = e.Kind // avoid float64 rounding
	return f
}

// corruption makes an event invalid while keeping it well-formed JSON with a readable ID.
type corruption struct {
	id, title string
	apply     func(f fields)
}

var corruptions = []corruption{
	{"without-sig", "no sig", func(f fields) { delete(f, "sig") }},
	{"without-pubkey", "no pubkey", func(f fields) { delete(f, "pubkey") }},
	{"without-created-at", "no created_at", func(f fields) { delete(f, "created_at") }},
	{"without-kind", "no kind", func(f fields) { delete(f, "kind") }},
	{"without-tags", "no tags", func(f fields) { delete(f, "tags") }},
	{"without-content", "no content", func(f fields) { delete(f, "content") }},
	{"short-sig", "a short sig", func(f fields) { f["sig"] = "abcd" }},
	{"sig-not-hex", "a sig that is not hex", func(f fields) { f["sig"] = strings.Repeat("zz", 64) }},
	{"uppercase-sig", "an uppercase sig", func(f fields) { f["sig"] = strings.ToUpper(f["sig"].(string)) }},
	{"uppercase-pubkey", "an uppercase pubkey", func(f fields) { f["pubkey"] = strings.ToUpper(f["pubkey"].(string)) }},
	{"short-pubkey", "a short pubkey", func(f fields) { f["pubkey"] = "00" }},
	{
		"pubkey-off-the-curve", "a pubkey that is not on the curve", func(f fields) {
			f["pubkey"] = strings.Repeat("f", 64)
		},
	},
	{"kind-string", "a kind that is a string", func(f fields) { f["kind"] = "1" }},
	{"kind-negative", "kind -1", func(f fields) { f["kind"] = -1 }},
	{"kind-too-high", "kind 65536", func(f fields) { f["kind"] = 65536 }},
	{"kind-huge", "a kind beyond 64 bits", func(f fields) { f["kind"] = json.RawMessage("18446744073709551617") }},
	{"kind-fraction", "kind 1.5", func(f fields) { f["kind"] = 1.5 }},
	{"created-at-string", "a created_at that is a string", func(f fields) { f["created_at"] = "now" }},
	{
		"created-at-fraction", "a created_at with a fraction", func(f fields) {
			f["created_at"] = json.RawMessage("1700000000.5")
		},
	},
	{
		"created-at-huge", "a created_at beyond 64 bits", func(f fields) {
			f["created_at"] = json.RawMessage("92233720368547758080")
		},
	},
	{
		"created-at-infinite", "a created_at that overflows float64", func(f fields) {
			f["created_at"] = json.RawMessage("1e400")
		},
	},
	{"tags-object", "tags that are an object", func(f fields) { f["tags"] = map[string]any{} }},
	{"tags-null", "tags that are null", func(f fields) { f["tags"] = nil }},
	{"tag-string", "a tag that is a string", func(f fields) { f["tags"] = []any{"t"} }},
	{"tag-number", "a tag with a number in it", func(f fields) { f["tags"] = []any{[]any{"t", 1}} }},
	{"tag-null", "a tag with a null in it", func(f fields) { f["tags"] = []any{[]any{"t", nil}} }},
	{"tag-nested", "a tag with an array in it", func(f fields) { f["tags"] = []any{[]any{"t", []any{"x"}}} }},
	{"content-null", "content that is null", func(f fields) { f["content"] = nil }},
	{"content-object", "content that is an object", func(f fields) { f["content"] = map[string]any{"a": 1} }},
	{"deep", "tags nested 5,000 levels deep", func(f fields) {
		f["tags"] = json.RawMessage(strings.Repeat("[", 5_000) + strings.Repeat("]", 5_000))
	}},
}

func malformedEventCases() []suite.Case {
	var list []suite.Case
	for _, c := range corruptions {
		list = append(list, suite.Case{
			ID: "malformed/" + c.id, Required: true,
			Title: "an event with " + c.title + " gets OK false",
			Run: func(t *suite.T) {
				alice := t.User()
				e := alice.Note("broken", nostr.Tag{"t", c.id})
				f := fieldsOf(t, e)
				c.apply(f)
				v := alice.PublishRaw(e.ID, encode(t, f))
				t.Check(!v.OK, "OK false", "%s", v)
				t.Check(len(alice.Query(suite.ByAuthor(alice))) == 0, "nothing stored", "an event")
			},
		})
	}
	return append(list, ambiguousEventCases...)
}

// ambiguousEventCases cover input that NIP-01 does not clearly specify. The relay must respond, and
// must store any event that it accepts unchanged.
var ambiguousEventCases = []suite.Case{
	{
		ID: "malformed/empty-tag", Required: true,
		Title: "an event with an empty tag is rejected or stored unchanged",
		Run: func(t *suite.T) {
			alice := t.User()
			e := alice.Note("an empty tag", nostr.Tag{})
			alice.CheckUnchangedIfAccepted(e, alice.Publish(e))
		},
	},
	{
		ID: "malformed/empty-tag-name", Required: true,
		Title: "an event with an empty tag name is rejected or stored unchanged",
		Run: func(t *suite.T) {
			alice := t.User()
			e := alice.Note("an empty name", nostr.Tag{""}, nostr.Tag{"", ""})
			alice.CheckUnchangedIfAccepted(e, alice.Publish(e))
		},
	},
	{
		ID: "malformed/unknown-field", Required: true,
		Title: "an event with an unknown field is rejected or stored with its signed fields intact",
		Run: func(t *suite.T) {
			alice := t.User()
			e := alice.Note("extra field")
			f := fieldsOf(t, e)
			f["seen_on"] = []string{"wss://relay.example"}
			alice.CheckUnchangedIfAccepted(e, alice.PublishRaw(e.ID, encode(t, f)))
		},
	},
	{
		ID: "malformed/duplicate-key", Required: true,
		Title: "an unsigned duplicate field before the signed one is never served",
		Run: func(t *suite.T) {
			alice := t.User()
			e := alice.Note("signed")
			raw := strings.Replace(string(e.AppendJSON(nil)), `"content":"signed"`, `"content":"forged","content":"signed"`, 1)
			alice.CheckUnchangedIfAccepted(e, alice.PublishRaw(e.ID, []byte(raw)))
		},
	},
	{
		ID: "malformed/duplicate-key-forged", Required: true,
		Title: "an unsigned duplicate field after the signed one is never served",
		Run: func(t *suite.T) {
			alice := t.User()
			e := alice.Note("signed")
			raw := strings.Replace(string(e.AppendJSON(nil)), `"content":"signed"`, `"content":"signed","content":"forged"`, 1)
			if v := alice.PublishRaw(e.ID, []byte(raw)); v.OK {
				// A parser that uses the first key sees a valid event, and must serve the signed content.
				t.CheckUnchanged(e, alice.Query(suite.ByID(e)))
			}
		},
	},
	{
		ID: "malformed/trailing-element", Required: true,
		Title: "an EVENT with a third element gets a response",
		Run: func(t *suite.T) {
			alice := t.User()
			e := alice.Note("and more")
			ctx, cancel := t.WithTimeout()
			defer cancel()
			mark := alice.Conn().Mark()
			err := alice.Conn().Send(ctx, []byte(`["EVENT",`+string(e.AppendJSON(nil))+`,{"more":1}]`))
			t.Check(err == nil, "to be able to send an EVENT", "%v", err)
			_, err = alice.Conn().Verdict(ctx, mark, e.ID)
			t.Check(err == nil, "an OK for the EVENT", "%v", err)
		},
	},
	{
		ID:    "malformed/truncated",
		Title: "an EVENT truncated after its ID gets OK false",
		Run: func(t *suite.T) {
			alice := t.User()
			e := alice.Note("truncated")
			raw := e.AppendJSON(nil)
			v := alice.PublishFrame(e.ID, []byte(`["EVENT",`+string(raw[:len(raw)-20])))
			t.Check(!v.OK, "OK false", "%s", v)
		},
	},
	{
		ID:    "malformed/control-character",
		Title: "an EVENT with an unescaped control character is rejected or stored unchanged",
		Run: func(t *suite.T) {
			alice := t.User()
			e := alice.Note("a\x01b")
			raw := strings.Replace(string(e.AppendJSON(nil)), `\u0001`, "\x01", 1)
			alice.CheckUnchangedIfAccepted(e, alice.PublishRaw(e.ID, []byte(raw)))
		},
	},
	{
		ID:    "malformed/invalid-utf8",
		Title: "an EVENT that is not UTF-8 gets OK false",
		Run: func(t *suite.T) {
			alice := t.User()
			e := alice.Note("not utf8 X")
			raw := strings.Replace(string(e.AppendJSON(nil)), "utf8 X", "utf8 \xff", 1)
			v := alice.PublishRaw(e.ID, []byte(raw))
			t.Check(!v.OK, "OK false", "%s", v)
		},
	},
	{
		ID:    "malformed/lone-surrogate",
		Title: "an EVENT with an unpaired surrogate gets OK false",
		Run: func(t *suite.T) {
			alice := t.User()
			e := alice.Note("half X")
			raw := strings.Replace(string(e.AppendJSON(nil)), "half X", `half \ud83d`, 1)
			v := alice.PublishRaw(e.ID, []byte(raw))
			t.Check(!v.OK, "OK false", "%s", v)
		},
	},
	{
		ID:    "malformed/too-large",
		Title: "an EVENT larger than max_message_length gets OK false",
		Run: func(t *suite.T) {
			alice := t.User()
			e := alice.Note(oversizedText(t))
			v := alice.Publish(e)
			t.Check(!v.OK, "OK false", "%s", v)
			t.Check(!alice.NewConn().Has(e), "nothing stored", "the event")
		},
	},
	{
		ID:    "malformed/too-large-id-last",
		Title: "an oversized EVENT gets OK false even if its ID follows the content",
		Run: func(t *suite.T) {
			alice := t.User()
			e := alice.Note(oversizedText(t))
			v := alice.PublishRaw(e.ID, []byte(`{"content":"`+e.Content+`","id":"`+e.ID.String()+`"}`))
			t.Check(!v.OK, "OK false", "%s", v)
		},
	},
	{
		ID:    "malformed/too-large-after-others",
		Title: "events sent just before an oversized frame are acknowledged",
		Run: func(t *suite.T) {
			alice := t.User()
			var events []*nostr.Event
			for i := range 20 {
				events = append(events, alice.Note(fmt.Sprintf("one of many: %d", i)))
			}
			large := []byte(`["REQ","large",{"#t":["` + oversizedText(t) + `"]}]`)
			for i, v := range alice.PublishThenSend(large, events...) {
				t.Check(v.OK, "OK true for each", "%s for event %d", v, i)
			}
		},
	},
}

// oversizedText returns a string that makes any frame exceed max_message_length.
func oversizedText(t *suite.T) string {
	limit := t.Relay().Limits().MaxMessageLength
	if limit == nil || *limit > 8<<20 {
		t.Skip("max_message_length is not advertised or exceeds 8 MiB")
	}
	return strings.Repeat("x", int(*limit))
}

func encode(t *suite.T, v any) []byte {
	raw, err := json.Marshal(v)
	t.Check(err == nil, "JSON", "%v", err)
	return raw
}

// checkClosedOrEmpty requires that the REQ was rejected or returned no events.
func checkClosedOrEmpty(t *suite.T, sub *suite.Sub, end *client.Frame) {
	t.Check(end.Label == client.LabelClosed || len(sub.Stored) == 0, "CLOSED or no events", "%d events and %s",
		len(sub.Stored), end)
}
