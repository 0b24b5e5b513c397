// These tests cover the identity layer with a real database:
// credentials, OAuth, held keys, company sign-in and SCIM.
package identity_test

import (
	"testing"

	"go.uber.org/goleak"

	"github.com/apiary-relay/apiary/pkg/testkit/pgtest"
)

func TestMain(m *testing.M) { goleak.VerifyTestMain(pgtest.Reuse{M: m}) }
