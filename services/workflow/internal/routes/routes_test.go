package routes

import (
	"context"
	"testing"
	"testing/synctest"

	"github.com/stretchr/testify/require"

	"github.com/apiary-relay/apiary/pkg/httpapi"
	"github.com/apiary-relay/apiary/pkg/limit"
	"github.com/apiary-relay/apiary/pkg/tenant"
)

func TestWithSlot_RotatesAmongCommunities(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		a := &server{slots: limit.NewShares(nil, "", limit.Turns(1))}
		served := make(chan tenant.ID)
		for _, community := range []tenant.ID{1, 1, 1, 2} {
			ctx := httpapi.WithCaller(t.Context(), httpapi.Caller{Community: community})
			go a.withSlot(ctx, func(context.Context) (any, error) {
				served <- community
				return community, nil
			})
			synctest.Wait()
		}
		require.Equal(t, []tenant.ID{1, 1, 2, 1}, []tenant.ID{<-served, <-served, <-served, <-served})
	})
}
