package uuids_test

import (
	"crypto/sha256"
	"testing"
	"uuid"

	"github.com/stretchr/testify/require"

	"github.com/apiary-relay/apiary/pkg/text/uuids"
)

// The example is in appendix A.4 of RFC 9562.
func TestNewV5_MatchesTheRFC(t *testing.T) {
	dns := uuid.MustParse("6ba7b810-9dad-11d1-80b4-00c04fd430c8")
	require.Equal(t, "2ed6657d-e927-568b-95e1-2665a8aea6a2", uuids.NewV5(dns, []byte("www.example.com")).String())
}

func TestV4FromHash_ChangesOnlyTheVersionAndVariant(t *testing.T) {
	hash := sha256.Sum256(nil) // e3b0c442 98fc 1c14 9afb f4c8996fb924
	require.Equal(t, "e3b0c442-98fc-4c14-9afb-f4c8996fb924", uuids.V4FromHash(hash).String())
}
