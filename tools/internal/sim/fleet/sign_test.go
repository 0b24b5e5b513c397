package fleet

import (
	"testing"

	"github.com/btcsuite/btcd/btcec/v2/schnorr"
	"github.com/stretchr/testify/require"

	"github.com/apiary-relay/apiary/pkg/nostr"
	"github.com/apiary-relay/apiary/tools/internal/sim"
	"github.com/apiary-relay/apiary/tools/internal/sim/scenario"
)

func TestLeakySigner_MakesValidSignatures(t *testing.T) {
	for i := range 16 { // enough for keys of either parity
		event := &nostr.Event{Content: "hello"}
		sim.NewLeakySigner(new(scenario.Scenario).Key(scenario.Human, i)).Sign(event)
		key, err := schnorr.ParsePubKey(event.PubKey[:])
		require.NoError(t, err)
		signature, err := schnorr.ParseSignature(event.Sig[:])
		require.NoError(t, err)
		require.True(t, signature.Verify(event.ID[:], key))
	}
}
