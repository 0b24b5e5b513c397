package rpc

import (
	"context"
	"strconv"
	"sync"
	"testing"

	"github.com/stretchr/testify/require"
)

func TestPeers_IgnoreNamesBeyondTheLimit(t *testing.T) {
	t.Parallel()
	p := newPeers(t, Deps{Memory: NewMemory()}, "mem:///a")
	var names []string
	for i := range maxPeers - 1 {
		names = append(names, strconv.Itoa(i))
		p.peers[names[i]] = &peer{}
	}
	var running sync.WaitGroup
	defer running.Wait()
	ctx, cancel := context.WithCancel(t.Context())
	defer cancel()
	require.NoError(t, p.apply(ctx, &running, append(names, "mem:///last", "mem:///ignored")))
	p.mu.Lock()
	defer p.mu.Unlock()
	require.NotNil(t, p.peers["mem:///last"])
	require.NotContains(t, p.peers, "mem:///ignored")
}
