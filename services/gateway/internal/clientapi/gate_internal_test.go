package clientapi

import (
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/apiary-relay/apiary/pkg/api"
	"github.com/apiary-relay/apiary/pkg/platform/httpapi"
)

func TestAuthorize_RefusesCallersThatItCannotCheck(t *testing.T) {
	t.Parallel()
	for _, route := range []*api.Route{
		{Caller: api.Operator},
		{Caller: api.SecretHolder},
		{Caller: api.BlossomClient},
		{Caller: api.GitClient},
		{Caller: api.Internal},
	} {
		require.ErrorContains(t, new(API).authorize(t.Context(), route, &httpapi.Request{}), "cannot authorize the caller")
	}
}
