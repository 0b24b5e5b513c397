package txn_test

import (
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/apiary-relay/apiary/services/ingest/internal/policy"
	"github.com/apiary-relay/apiary/services/ingest/internal/txn"
)

func TestLocks_KeysAreDistinctAndClassed(t *testing.T) {
	require.NotEqual(t, txn.CommunityLock(1), txn.CommunityLock(2))
	one, two := txn.ChannelLock(policy.ChannelKey{Community: 1, H: "a"}),
		txn.ChannelLock(policy.ChannelKey{Community: 2, H: "a"})
	require.NotEqual(t, one, two)
	require.EqualValues(t, 2, one>>56)
	require.EqualValues(t, 1, txn.CommunityLock(1)>>56)
}
