package git

import (
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/apiary-relay/apiary/pkg/model/gitrepo"
)

// FuzzReadCommands checks that git receives exactly the updates that the relay has authorized.
func FuzzReadCommands(f *testing.F) {
	id := strings.Repeat("a", len(zeroID))
	f.Add(packet("shallow "+id+"\n") + packet(zeroID+" "+id+" refs/heads/main\x00report-status side-band-64k\n") +
		packet(id+" "+zeroID+" refs/tags/v1\n") + flushPacket + "PACK")
	f.Add(packet(zeroID+" "+id+" refs/heads/a/b") + packet(zeroID+" "+id+" refs/tags/origin/a") + flushPacket)
	f.Fuzz(func(t *testing.T, request string) {
		c, err := readCommands(strings.NewReader(request))
		if err != nil {
			require.ErrorIs(t, err, errMalformed)
			return
		}
		forwarded := strings.NewReader(c.encoded.String())
		again, err := readCommands(forwarded)
		require.NoError(t, err)
		require.Equal(t, c.updates, again.updates)
		require.Zero(t, forwarded.Len())
		require.NoError(t, c.checkReport(strings.NewReader(again.report("", nil))))
		_, _ = gitrepo.Refs{}.Apply(c.updates)
	})
}

// FuzzSanitizeFetch checks that git receives no line that the relay would refuse or remove.
func FuzzSanitizeFetch(f *testing.F) {
	want := packet("want " + zeroID + "\n")
	f.Add(packet("command=fetch")+delimiterPacket+want+want+packet("filter blob:none")+flushPacket, true)
	f.Add(packet("want "+zeroID+" ofs-delta\n")+flushPacket+packet("have "+zeroID)+packet("done\n"), false)
	f.Fuzz(func(t *testing.T, request string, modern bool) {
		version := map[bool]int{true: 2}[modern]
		forwarded, err := sanitizeFetch([]byte(request), version)
		if err != nil {
			return
		}
		require.LessOrEqual(t, len(forwarded), len(request))
		again, err := sanitizeFetch(forwarded, version)
		require.NoError(t, err)
		require.Equal(t, forwarded, again)
	})
}
