package retention

import (
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/apiary-relay/apiary/pkg/model/retention"
	"github.com/apiary-relay/apiary/pkg/nostr"
	"github.com/apiary-relay/apiary/pkg/platform/clock"
)

func TestPolicy_AllowsForBackdatedGiftWraps(t *testing.T) {
	p := &policy{now: clock.Assume(time.Unix(10*retention.Day, 0)), days: 1}
	require.True(t, p.expires(&event{kind: nostr.KindText, createdAt: 8 * retention.Day}))
	require.False(t, p.expires(&event{kind: nostr.KindGiftWrap, createdAt: 7 * retention.Day}))
	require.True(t, p.expires(&event{kind: nostr.KindGiftWrap, createdAt: 7*retention.Day - 1}))
}

func TestPolicy_RefusesAPeriodOutOfRange(t *testing.T) {
	p := &policy{}
	require.NoError(t, p.set("", retention.Default))
	require.NoError(t, p.set("", retention.MaxDays))
	require.ErrorContains(t, p.set("", retention.Default-1), "the period must be")
	require.ErrorContains(t, p.set("", retention.MaxDays+1), "the period must be")
	require.ErrorContains(t, p.set("unknown", 1), "no channel has this ID")
	require.EqualValues(t, retention.MaxDays, p.days)
}
