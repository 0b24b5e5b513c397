package model_test

import (
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/apiary-relay/apiary/pkg/model/quota"
)

func TestQuotaCheck_BoundsValues(t *testing.T) {
	require.NoError(t, quota.Check(quota.Connections, quota.Default))
	require.ErrorContains(t, quota.Check(quota.Connections, quota.Default-1), "negative")
	require.NoError(t, quota.Check(quota.MediaSize, 1<<40))
	require.ErrorContains(t, quota.Check(quota.Connections, 1<<40), "at most")
}
