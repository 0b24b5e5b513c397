package recent_test

import (
	"io"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/apiary-relay/apiary/pkg/platform/recent"
)

func TestError_Expires(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var e recent.Error
		e.Set(io.EOF)
		<-time.After(recent.ErrorTTL)
		require.ErrorIs(t, e.Get(), io.EOF)
		<-time.After(time.Second)
		require.NoError(t, e.Get())
	})
}
