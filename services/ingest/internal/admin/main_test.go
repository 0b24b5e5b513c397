// These tests cover the admin layer with a real database:
// communities, settings, moderation, retention, key transfers and imports.
package admin_test

import (
	"testing"

	"go.uber.org/goleak"

	"github.com/apiary-relay/apiary/pkg/testkit/pgtest"
)

func TestMain(m *testing.M) { goleak.VerifyTestMain(pgtest.Reuse{M: m}) }
