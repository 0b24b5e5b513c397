package main

import (
	"context"
	"encoding/json"
	"errors"
	"net"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"
)

// measureFanout runs one short workload and returns the table and the results by server.
func measureFanout(t *testing.T, f fanout, load workload) (string, map[string]*fanoutResult) {
	t.Helper()
	f.duration, f.maxMessages, f.rate, f.maxInFlight, f.workloads = time.Second, 400, 400, 200, []workload{load}
	var out strings.Builder
	require.NoError(t, runFanout(t.Context(), f, &out), out.String())
	table, line, _ := strings.Cut(out.String(), "RESULT ")
	var topLevel, res map[string]*fanoutResult
	var keys map[string]json.RawMessage
	require.NoError(t, errors.Join(json.Unmarshal([]byte(line), &topLevel), json.Unmarshal([]byte(line), &keys)))
	require.NoError(t, json.Unmarshal(keys[load.key], &res))
	delete(topLevel, load.key)
	require.Equal(t, res, topLevel)
	return table, res
}

// brokenPeer is the name under which the test binary runs serveBrokenPeer.
const brokenPeer = "broken-peer"

// serveBrokenPeer closes every connection that it accepts.
func serveBrokenPeer(addr string) error {
	listener, err := new(net.ListenConfig).Listen(context.Background(), "tcp", addr)
	for err == nil {
		var conn net.Conn
		if conn, err = listener.Accept(); err == nil {
			_ = conn.Close()
		}
	}
	return err
}

func TestFanout_ReportsPeerFailures(t *testing.T) {
	self, err := os.Executable()
	require.NoError(t, err)
	peers := t.TempDir()
	require.NoError(t, os.Symlink(self, filepath.Join(peers, brokenPeer)))
	table, res := measureFanout(t, fanout{peers: peers, only: brokenPeer + ",missing"}, workload{"load", "load", 2, 1, 1})
	require.Regexp(t, `broken-peer +load +failed .*\nmissing +load +failed`, table)
	require.Equal(t, map[string]*fanoutResult{brokenPeer: nil, "missing": nil}, res)
}
