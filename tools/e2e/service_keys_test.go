package e2e

import (
	"context"
	"maps"
	"slices"
	"strconv"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/apiary-relay/apiary/pkg/platform/boot"
	"github.com/apiary-relay/apiary/pkg/platform/lifecycle"
	"github.com/apiary-relay/apiary/pkg/platform/serviceauth"
	fanoutv1 "github.com/apiary-relay/apiary/proto/gen/apiary/fanout/v1"
	"github.com/apiary-relay/apiary/services/apiary"
)

// tryReplica starts another replica of apiary.Services()[index], and stops it once it is ready.
func (c *Cluster) tryReplica(t *testing.T, index int, name string) error {
	t.Helper()
	ctx, stop := context.WithCancel(c.lifetime)
	defer stop()
	peers := map[string][]string{}
	for _, d := range apiary.Services(&c.config) {
		peers[d.Name] = nodeNames(d.Name, 1)
	}
	p, err := c.replica(index, name, peers)(ctx, "")
	require.NoError(t, err)
	defer p.close()
	group := lifecycle.NewGroup(lifecycle.Config{})
	for i, service := range p.services {
		group.Add(strconv.Itoa(i), service)
	}
	return group.Run(ctx, stop)
}

func TestServiceKeys_StayRetiredAfterARollback(t *testing.T) {
	t.Parallel()
	c := New(t)
	before := maps.Clone(c.keys)
	c.keys["retired.gateway"] = before["gateway"]
	maps.Copy(c.keys, serviceauth.NewKeyring("gateway"))
	c.Kill(t, "ingest-1")
	c.Restart(t, "ingest-1")
	c.keys = before

	for index, d := range apiary.Services(&c.config) {
		if d.Name == "fanout" { // it learns from search, which has not read the database since
			continue
		}
		err := c.tryReplica(t, index, d.Name+"-2")
		require.ErrorIs(t, err, boot.ErrConfig, d.Name)
		require.ErrorContains(t, err, "retired", d.Name)
	}

	gateway := c.find(t, "gateway-1")
	select {
	case err := <-gateway.done:
		gateway.done <- nil
		require.ErrorContains(t, err, "retired")
	case <-time.After(waitTimeout):
		require.FailNow(t, "the running gateway still uses its retired key")
	}
}

// Fanout has no database, so it learns from search which keys are retired.
func TestServiceKeys_AreRetiredInFanout(t *testing.T) {
	t.Parallel()
	c := New(t)
	c.Kill(t, "gateway-1")
	before := maps.Clone(c.keys)
	c.keys["retired.gateway"] = before["gateway"]
	maps.Copy(c.keys, serviceauth.NewKeyring("gateway"))
	c.Kill(t, "search-1")
	c.Restart(t, "search-1")
	c.keys = before

	index := slices.IndexFunc(apiary.Services(&c.config), func(d boot.Descriptor) bool { return d.Name == "fanout" })
	require.ErrorIs(t, c.tryReplica(t, index, "fanout-2"), boot.ErrConfig)

	thief, err := c.Dial("gateway", "fanout")
	require.NoError(t, err)
	defer thief.Close()
	require.EventuallyWithT(t, func(collect *assert.CollectT) {
		ctx, cancel := context.WithTimeout(t.Context(), time.Second) // an accepted stream can stay silent
		defer cancel()
		stream, err := fanoutv1.NewFanoutServiceClient(thief).Attach(ctx)
		if err == nil {
			_, err = stream.Recv()
		}
		require.ErrorContains(collect, err, "the caller's key is retired")
	}, waitTimeout, 10*time.Millisecond)
}

// A compromised media replica could otherwise stop every gateway.
func TestServiceKeys_AreNotRetiredByMedia(t *testing.T) {
	t.Parallel()
	c := New(t)
	before := maps.Clone(c.keys)
	c.keys["retired.workflow"] = before["workflow"]
	maps.Copy(c.keys, serviceauth.NewKeyring("workflow"))
	c.Kill(t, "media-1")
	c.Restart(t, "media-1")
	c.keys = before

	index := slices.IndexFunc(apiary.Services(&c.config), func(d boot.Descriptor) bool { return d.Name == "gateway" })
	require.NoError(t, c.tryReplica(t, index, "gateway-2"))
}
