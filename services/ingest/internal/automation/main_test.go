// These tests cover the automation layer with a real database:
// agents, workflows and repositories.
package automation_test

import (
	"testing"

	"go.uber.org/goleak"

	"github.com/apiary-relay/apiary/pkg/testkit/pgtest"
)

func TestMain(m *testing.M) { goleak.VerifyTestMain(pgtest.Reuse{M: m}) }
