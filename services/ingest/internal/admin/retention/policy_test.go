package retention

import (
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/apiary-relay/apiary/pkg/model/retention"
	"github.com/apiary-relay/apiary/pkg/nostr"
)

func TestPolicy_AllowsForBackdatedGiftWraps(t *testing.T) {
	p := &policy{now: 10 * retention.Day, days: 1}
	require.True(t, p.expires(&event{kind: nostr.KindText, createdAt: 8 * retention.Day}))
	require.False(t, p.expires(&event{kind: nostr.KindGiftWrap, createdAt: 7 * retention.Day}))
	require.True(t, p.expires(&event{kind: nostr.KindGiftWrap, createdAt: 7*retention.Day - 1}))
}
