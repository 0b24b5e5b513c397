// These tests cover the write layer with a real database:
// verification, policy, commands, transactions and the commit.
package write_test

import (
	"testing"

	"go.uber.org/goleak"

	"github.com/apiary-relay/apiary/pkg/testkit/pgtest"
)

func TestMain(m *testing.M) { goleak.VerifyTestMain(pgtest.Reuse{M: m}) }
