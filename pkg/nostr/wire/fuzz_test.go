package wire_test

import (
	"bytes"
	"encoding/json"
	"math"
	"runtime"
	"slices"
	"testing"
	"unicode/utf8"

	"github.com/stretchr/testify/require"

	"github.com/apiary-relay/apiary/pkg/nostr"
	"github.com/apiary-relay/apiary/pkg/nostr/wire"
)

// FuzzDecode checks that accepted frames agree with encoding/json and survive a round trip.
func FuzzDecode(f *testing.F) {
	for _, s := range []string{
		`["EVENT",` + eventJSON(nil) + `]`, `["AUTH",{"id":"` + hexID + `","":[{}]}]`, `["CLOSE","\ud83d\ude00"]`,
		`["REQ","s",{"kinds":[1],"#e":["x"],"limit":-0},{"ids":[]}]`, `["COUNT","s",{"bogus":1e9}]`,
		`["READ","s",{"marks":[{"channel":"a"}]}]`,
		`["REQ","s",{"cursor":"c"}]`,
	} {
		f.Add([]byte(s))
	}
	f.Fuzz(func(t *testing.T, b []byte) {
		l := wire.DefaultLimits()
		got, err := wire.Decode(b, l)
		if err != nil {
			requireDecodeError(t, b, err)
			return
		}
		elements := requireFrame(t, b, got.Label)
		var again []byte
		switch got.Label {
		case wire.LabelEvent:
			again = wire.AppendClientEvent(nil, got.RawEvent)
		case wire.LabelAuth:
			again = wire.AppendClientAuth(nil, got.RawEvent)
		case wire.LabelReq:
			again = wire.AppendReq(nil, got.SubID, got.Filters...)
			if got.Cursor != nil {
				again = wire.AppendResumableReq(nil, got.SubID, *got.Cursor, got.Filters...)
			}
		case wire.LabelCount:
			again = wire.AppendCountReq(nil, got.SubID, got.Filters...)
		case wire.LabelClose:
			again = wire.AppendClose(nil, got.SubID)
		case wire.LabelRead:
			again = wire.AppendClientRead(nil, got.SubID, got.RawUpdate)
			require.Len(t, elements, 3)
			requireRaw(t, b, elements[2], got.RawUpdate)
			elements = elements[:2]
		default:
			t.Fatalf("a client cannot send %s", got.Label)
		}
		if got.RawEvent != nil {
			require.Len(t, elements, 2)
			require.True(t, got.HaveID)
			requireRaw(t, b, elements[1], got.RawEvent)
			require.Equal(t, got.EventID.String(), unmarshal[string](t, members(t, got.RawEvent)["id"]))
		} else {
			require.Len(t, elements, 2+len(got.Filters))
			require.Equal(t, got.SubID, unmarshal[string](t, elements[1]))
			for i, raw := range elements[2:] {
				requireFilter(t, raw, got.Filters[i])
			}
		}
		// Re-encoding can grow the frame by adding "ids":[] to a filter that matches nothing.
		l.Frame = 0
		second, err := wire.Decode(again, l)
		require.NoError(t, err, "%s", again)
		normalize(got.Filters)
		normalize(second.Filters)
		require.Equal(t, got, second)
	})
}

// FuzzSalvager checks that the result is independent of chunk boundaries and agrees with Decode for
// valid frames.
func FuzzSalvager(f *testing.F) {
	for _, s := range []string{
		`["EVENT",` + eventJSON(nil) + `]`, `["EVENT",{"id":"` + hexID + `"`,
		`["EVENT",{"a":["\"}",{"id":"x"}],"id" : "` + hexID,
		`["EVENT",{"content":"\\","id":"` + hexID + `0"}]`, `{}{"id":"` + hexID + `"}`,
	} {
		f.Add([]byte(s), uint16(len(s)/2))
	}
	f.Fuzz(func(t *testing.T, b []byte, split uint16) {
		var whole, pieces, bytewise wire.Salvager
		ended := whole.Feed(b)
		id, found := whole.ID()
		at := min(int(split), len(b))
		require.Equal(t, ended, pieces.Feed(b[:at]) || pieces.Feed(b[at:]))
		for _, c := range b {
			bytewise.Feed([]byte{c})
		}
		for _, s := range []*wire.Salvager{&pieces, &bytewise} {
			again, ok := s.ID()
			require.Equal(t, found, ok)
			require.Equal(t, id, again)
		}
		if frame, err := wire.Decode(b, wire.DefaultLimits()); err == nil && frame.HaveID && found {
			require.Equal(t, frame.EventID, id)
		}
	})
}

// FuzzDecodeRelay checks that accepted relay frames agree with encoding/json and survive a round
// trip.
func FuzzDecodeRelay(f *testing.F) {
	for _, s := range []string{
		`["EVENT","s",` + eventJSON(nil) + `]`, `["OK","` + hexID + `",true,""]`, `["EOSE","s"]`,
		`["EOSE","s",["x",{},"more"]]`,
		`["CLOSED","s","error: \u00e9"]`, `["CLOSED","s","","banned"]`,
		`["NOTICE","x"]`, `["AUTH","challenge"]`, `["COUNT","s",{"approximate":true,"count":3,"hll":"00"}]`,
		`["COUNT","s",{"count":1,"count":2}]`, `["CURSOR","s","c"]`, `["READ","s"]`,
	} {
		f.Add([]byte(s))
	}
	f.Add(wire.AppendCountHLL(nil, "s", math.MaxInt64, bytes.Repeat([]byte{7}, wire.Registers)))
	f.Fuzz(func(t *testing.T, b []byte) {
		got, err := wire.DecodeRelay(b)
		if err != nil {
			requireDecodeError(t, b, err)
			return
		}
		elements := requireFrame(t, b, got.Label)
		var again []byte
		switch got.Label {
		case wire.LabelEvent:
			requireRaw(t, b, elements[2], got.RawEvent)
			again = wire.AppendEvent(nil, got.SubID, got.RawEvent)
		case wire.LabelOK:
			require.Equal(t, got.EventID.String(), unmarshal[string](t, elements[1]))
			require.Equal(t, got.OK, unmarshal[bool](t, elements[2]))
			require.Equal(t, got.Message, unmarshal[string](t, elements[3]))
			again = wire.WithCode(wire.AppendOK(nil, got.EventID, got.OK, got.Message), got.Code)
		case wire.LabelEOSE:
			again = wire.AppendEOSEHint(nil, got.SubID, got.Hint)
		case wire.LabelClosed:
			require.Equal(t, got.Message, unmarshal[string](t, elements[2]))
			again = wire.WithCode(wire.AppendClosed(nil, got.SubID, got.Message), got.Code)
		case wire.LabelStatus:
			again = wire.AppendStatus(nil, got.SubID, got.Status)
		case wire.LabelCursor:
			again = wire.AppendCursor(nil, got.SubID, got.Cursor)
		case wire.LabelRead:
			again = wire.AppendRead(nil, got.SubID)
		case wire.LabelNotice:
			again = wire.AppendNotice(nil, got.Message)
		case wire.LabelAuth:
			again = wire.AppendAuth(nil, got.Message)
		case wire.LabelCount:
			require.EqualValues(t, got.Count, unmarshal[int64](t, members(t, elements[2])["count"]))
			require.Contains(t, []int{0, wire.Registers}, len(got.HLL))
			again = wire.AppendCountHLL(nil, got.SubID, got.Count, got.HLL)
		default:
			t.Fatalf("a relay cannot send %s", got.Label)
		}
		if got.SubID != "" {
			require.Equal(t, got.SubID, unmarshal[string](t, elements[1]))
		}
		second, err := wire.DecodeRelay(again)
		require.NoError(t, err, "%s", again)
		require.Equal(t, got, second)
	})
}

// FuzzDecodeEvent checks that accepted events agree with encoding/json and survive a round trip.
func FuzzDecodeEvent(f *testing.F) {
	f.Add([]byte(eventJSON(nil)))
	f.Add([]byte(eventJSON(map[string]string{
		"tags": `[["e","\u0000"],["-"]]`, "content": `"\ud83d\ude00\/","x":{"":[1.5e3,null]}`,
	})))
	f.Fuzz(func(t *testing.T, b []byte) {
		l := wire.DefaultLimits()
		draft, _ := wire.DecodeDraft(b, l)
		ev, extra, err := wire.DecodeEventExtra(b, l)
		if err != nil {
			requireDecodeError(t, b, err)
			return
		}
		require.True(t, utf8.Valid(b))
		std := members(t, b)
		require.Equal(t, ev, draft)
		require.Equal(t, extra, len(std) > 7)
		require.Equal(t, ev.ID.String(), unmarshal[string](t, std["id"]))
		require.Equal(t, ev.PubKey.String(), unmarshal[string](t, std["pubkey"]))
		require.Equal(t, ev.Sig.String(), unmarshal[string](t, std["sig"]))
		require.Equal(t, ev.CreatedAt, unmarshal[int64](t, std["created_at"]))
		require.EqualValues(t, ev.Kind, unmarshal[int64](t, std["kind"]))
		require.Equal(t, ev.Content, unmarshal[string](t, std["content"]))
		require.Equal(t, ev.Tags, unmarshal[nostr.Tags](t, std["tags"]))

		l.Frame = 0
		again := ev.AppendJSON(nil)
		require.True(t, json.Valid(again))
		second, extraAgain, err := wire.DecodeEventExtra(again, l)
		require.NoError(t, err)
		require.False(t, extraAgain)
		require.Equal(t, ev, second)
		require.Equal(t, ev.ComputeID(), second.ComputeID())

		frame, err := wire.Decode(wire.AppendClientEvent(nil, b), l)
		require.NoError(t, err, "Decode must accept every event that DecodeEvent accepts")
		require.Equal(t, ev.ID, frame.EventID)
	})
}

// FuzzFilter checks that accepted filters agree with encoding/json and survive a round trip.
func FuzzFilter(f *testing.F) {
	for _, s := range []string{
		`{}`, `{"ids":["` + hexID + `"],"authors":["` + hexID + `"],"kinds":[1,-0]}`, `{"#e":["x","\u0000"],"#E":[]}`,
		`{"since":-1,"until":9223372036854775807,"limit":99999999999,"search":"\ud83d\ude00"}`, `{"bogus":[[]]}`,
	} {
		f.Add([]byte(s))
	}
	f.Fuzz(func(t *testing.T, b []byte) {
		got, err := wire.DecodeFilter(b, wire.DefaultLimits())
		list, listErr := wire.DecodeFilters(append(append([]byte{'['}, b...), ']'), wire.Limits{})
		if err != nil {
			requireDecodeError(t, b, err)
			return
		}
		requireFilter(t, b, got)
		require.NoError(t, listErr, "DecodeFilters must accept every filter that DecodeFilter accepts")
		require.Equal(t, []nostr.Filter{got}, list)
		again := got.AppendJSON(nil)
		second, err := wire.DecodeFilter(again, wire.Limits{})
		require.NoError(t, err, "%s", again)
		filters := []nostr.Filter{got, second}
		normalize(filters)
		require.Equal(t, filters[0], filters[1])
		require.Equal(t, string(filters[0].AppendJSON(nil)), string(filters[1].AppendJSON(nil)))
	})
}

// FuzzLimits checks that limits reject exactly the inputs that exceed them, and that allocation is
// linear in the input size.
func FuzzLimits(f *testing.F) {
	f.Add([]byte(`["REQ","sub",{"ids":["`+hexID+`"],"#e":["x","y"]},{"search":"some words"}]`), uint8(1), uint8(2),
		uint8(2), uint8(1), uint8(4), uint16(120))
	f.Add([]byte(eventJSON(map[string]string{"tags": `[["e","x"],["p","y","z"]]`, "content": `"caf\u00e9"`})), uint8(4),
		uint8(3), uint8(2), uint8(5), uint8(4), uint16(500))
	f.Fuzz(func(t *testing.T, b []byte, text, values, lists, small, depth uint8, frame uint16) {
		l := wire.Limits{
			Frame: int(frame), Content: int(text), SubID: int(small), Filters: int(lists), Tags: int(values),
			TagValues: int(small), ListValues: int(values), Search: int(text), Depth: int(depth),
		}
		levels := wire.DefaultLimits().Depth
		if l.Depth > 0 {
			levels = l.Depth
		}
		unlimited := wire.Limits{Depth: wire.MaxDepth}

		all, err := wire.Decode(b, unlimited)
		before := allocated()
		_, limitErr := wire.Decode(b, l)
		requireBounded(t, b, before)
		ok := err == nil && fits(len(b), l.Frame) && nesting(b) <= levels && frameWithin(all, l)
		require.Equal(t, ok, limitErr == nil, "without limits: %v, with: %v", err, limitErr)

		ev, err := wire.DecodeEvent(b, unlimited)
		before = allocated()
		_, limitErr = wire.DecodeEvent(b, l)
		requireBounded(t, b, before)
		// DecodeEvent counts the enclosing frame as one nesting level.
		ok = err == nil && fits(len(b), l.Frame) && nesting(b) < levels && eventWithin(ev, l)
		require.Equal(t, ok, limitErr == nil, "without limits: %v, with: %v", err, limitErr)
	})
}

func frameWithin(f wire.Frame, l wire.Limits) bool {
	ok := fits(len(f.SubID), l.SubID) && fits(len(f.Filters), l.Filters)
	for _, filter := range f.Filters {
		ok = ok && fits(len(filter.IDs), l.ListValues) && fits(len(filter.Authors), l.ListValues) &&
			fits(len(filter.Kinds), l.ListValues) && fits(len(filter.Search), l.Search)
		for _, c := range filter.Tags {
			ok = ok && fits(len(c.Values), l.ListValues)
		}
	}
	return ok
}

func eventWithin(ev *nostr.Event, l wire.Limits) bool {
	ok := fits(len(ev.Content), l.Content) && fits(len(ev.Tags), l.Tags)
	for _, tag := range ev.Tags {
		ok = ok && fits(len(tag), l.TagValues)
	}
	return ok
}

func fits(n, limit int) bool { return limit == 0 || n <= limit }

// nesting returns the maximum nesting depth of the valid JSON in b.
func nesting(b []byte) int {
	depth, deepest, quoted := 0, 0, false
	for i := 0; i < len(b); i++ {
		switch c := b[i]; {
		case quoted && c == '\\':
			i++
		case c == '"':
			quoted = !quoted
		case quoted:
		case c == '[' || c == '{':
			depth++
			deepest = max(deepest, depth)
		case c == ']' || c == '}':
			depth--
		}
	}
	return deepest
}

// allocated returns the cumulative number of bytes allocated by the process.
func allocated() uint64 {
	var stats runtime.MemStats
	runtime.ReadMemStats(&stats)
	return stats.TotalAlloc
}

// requireBounded checks the bytes allocated while decoding b. The per-byte allowance covers the
// worst case, a list of empty strings. The fixed allowance covers other goroutines.
func requireBounded(t *testing.T, b []byte, before uint64) {
	t.Helper()
	require.Less(t, allocated()-before, uint64(256<<10+64*len(b)))
}

// normalize clears the IDs of filters that match nothing, because encoding drops them.
func normalize(filters []nostr.Filter) {
	for i := range filters {
		if filters[i].MatchesNothing {
			filters[i].IDs = nil
		}
	}
}

func requireDecodeError(t *testing.T, b []byte, err error) {
	t.Helper()
	var de *wire.DecodeError
	require.ErrorAs(t, err, &de)
	require.NotEmpty(t, de.Msg)
	require.True(t, utf8.ValidString(de.Msg))
	require.True(t, utf8.ValidString(de.SubID))
	require.GreaterOrEqual(t, de.Offset, 0)
	require.LessOrEqual(t, de.Offset, len(b))
}

// requireFrame parses b with encoding/json, checks its label, and returns its elements.
func requireFrame(t *testing.T, b []byte, label wire.Label) []json.RawMessage {
	t.Helper()
	require.True(t, utf8.Valid(b))
	elements := unmarshal[[]json.RawMessage](t, b)
	require.GreaterOrEqual(t, len(elements), 2)
	require.Equal(t, label.String(), unmarshal[string](t, elements[0]))
	return elements
}

// requireRaw requires that raw is the object that encoding/json found, as a slice of the frame.
func requireRaw(t *testing.T, frame, found, raw []byte) {
	t.Helper()
	require.Equal(t, string(found), string(raw))
	require.True(t, bytes.Contains(frame, raw))
	require.Equal(t, byte('{'), raw[0])
	require.Equal(t, byte('}'), raw[len(raw)-1])
}

// requireFilter requires that encoding/json reads the same filter.
func requireFilter(t *testing.T, raw []byte, f nostr.Filter) {
	t.Helper()
	conditions, empty := 0, false
	for key, value := range members(t, raw) {
		switch key {
		case "ids":
			requireList(t, unmarshal[[]nostr.ID](t, value), f.IDs)
			empty = empty || len(f.IDs) == 0
		case "authors":
			requireList(t, unmarshal[[]nostr.PubKey](t, value), f.Authors)
			empty = empty || len(f.Authors) == 0
		case "kinds":
			var kinds []nostr.Kind
			for _, k := range unmarshal[[]int64](t, value) { // encoding/json rejects -0 for unsigned types
				kinds = append(kinds, nostr.Kind(k))
			}
			requireList(t, kinds, f.Kinds)
			empty = empty || len(f.Kinds) == 0
		case "cursor", "status": // belong to the frame
		case "mentions":
			require.Equal(t, unmarshal[bool](t, value), f.Mentions)
		case "since":
			require.Equal(t, unmarshal[int64](t, value), *f.Since)
		case "until":
			require.Equal(t, unmarshal[int64](t, value), *f.Until)
		case "limit":
			require.EqualValues(t, min(unmarshal[int64](t, value), math.MaxInt32), *f.Limit)
		case "search":
			require.Equal(t, unmarshal[string](t, value), f.Search)
		default:
			require.Len(t, key, 2)
			values, ok := f.Tag(key[1])
			requireList(t, unmarshal[[]string](t, value), values)
			require.Equal(t, len(values) > 0, ok)
			empty = empty || len(values) == 0
			conditions += min(len(values), 1)
		}
	}
	require.Len(t, f.Tags, conditions)
	require.Equal(t, empty, f.MatchesNothing)
}

func requireList[T comparable](t *testing.T, want, got []T) {
	t.Helper()
	require.True(t, slices.Equal(want, got), "list differs from encoding/json: want %d values, got %d",
		len(want), len(got))
}

// members decodes an object into a map, because encoding/json matches struct fields
// case-insensitively.
func members(t *testing.T, b []byte) map[string]json.RawMessage {
	t.Helper()
	return unmarshal[map[string]json.RawMessage](t, b)
}

func unmarshal[T any](t *testing.T, b []byte) T {
	t.Helper()
	var v T
	require.NoError(t, json.Unmarshal(b, &v), "%s", b)
	return v
}
