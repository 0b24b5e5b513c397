// These tests cover the chat layer with a real database:
// channels, members, groups, read positions, presence and huddles.
package chat_test

import (
	"testing"

	"go.uber.org/goleak"

	"github.com/apiary-relay/apiary/pkg/testkit/pgtest"
)

func TestMain(m *testing.M) { goleak.VerifyTestMain(pgtest.Reuse{M: m}) }
