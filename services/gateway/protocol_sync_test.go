package gateway_test

import (
	"fmt"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/apiary-relay/apiary/pkg/nostr/wire"
	"github.com/apiary-relay/apiary/services/gateway/internal/gatewaytest"
)

func TestSync_IsLimitedBySize(t *testing.T) {
	t.Parallel()
	// These filters match nothing, so they need no query.
	for limit, filter := range map[int]string{
		1024: `{"ids":[]}`,
		62:   `{"ids":[],"authors":[` + quotedList(1000, "%064x") + `]}`,
	} {
		synctest.Test(t, func(t *testing.T) {
			c := gatewaytest.New(t).Login(gatewaytest.OpenHost, "alice")
			open := func(id int) { c.Send(fmt.Sprintf(`["NEG-OPEN","%d",%s,"61"]`, id, filter)) }
			for id := range limit {
				open(id)
				c.Expect(wire.LabelNegMsg)
			}
			open(limit)
			require.Contains(t, c.Expect(wire.LabelNegErr).Message, "rate-limited:")
			open(0)
			c.Expect(wire.LabelNegMsg)
			c.Send(`["NEG-CLOSE","0"]`)
			open(limit)
			c.Expect(wire.LabelNegMsg)
		})
	}
}

func TestSync_AllowsOneRoundAtATime(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		o := newOffice(t, time.Minute)
		for range officeSlots {
			o.readOnce(o.vera)
		}
		synctest.Wait()
		o.vera.Send(`["NEG-OPEN","s",{},"61"]`)
		o.vera.Send(`["NEG-MSG","s","61"]`)
		require.Equal(t, "invalid: wait for the response to the previous message", o.vera.Expect(wire.LabelNegErr).Message)
	})
}
