package wire_test

import (
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/apiary-relay/apiary/pkg/nostr"
	"github.com/apiary-relay/apiary/pkg/nostr/wire"
)

func TestCursor_RoundTrip(t *testing.T) {
	t.Parallel()
	for cursor, filters := range map[string][]nostr.Filter{"": {{}}, `a"b`: {{Kinds: []nostr.Kind{9}}, {}}} {
		req, err := wire.Decode(wire.AppendResumableReq([]byte(" "), `{"`, cursor, filters...), wire.Limits{})
		require.NoError(t, err)
		require.Equal(t, wire.Frame{Label: wire.LabelReq, SubID: `{"`, Filters: filters, Cursor: &cursor}, req)

		frame, err := wire.DecodeRelay(wire.AppendCursor(nil, "s", cursor))
		require.NoError(t, err)
		require.Equal(t, wire.RelayFrame{Label: wire.LabelCursor, SubID: "s", Cursor: cursor}, frame)
	}
}

func TestDecode_RejectsMisplacedCursor(t *testing.T) {
	t.Parallel()
	for frame, want := range map[string]string{
		`["REQ","s",{"cursor":1}]`:              "a cursor must be a string",
		`["REQ","s",{"cursor":"","cursor":""}]`: `filter has a duplicate key: "cursor"`,
		`["REQ","s",{},{"cursor":""}]`:          `filter contains unknown elements: "cursor"`,
		`["COUNT","s",{"cursor":""}]`:           `filter contains unknown elements: "cursor"`,
		`["CURSOR","s",""]`:                     "unknown message type",
	} {
		_, err := wire.Decode([]byte(frame), wire.Limits{})
		require.EqualError(t, err, want, frame)
	}
}
