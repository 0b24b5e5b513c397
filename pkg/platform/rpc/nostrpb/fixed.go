package nostrpb

import "github.com/apiary-relay/apiary/pkg/platform/fault"

// Fixed converts a protobuf bytes field to a 32-byte ID or key. If the length is wrong, it returns
// a fault.Invalid error that names field.
func Fixed[K ~[32]byte](b []byte, field string) (K, error) {
	if len(b) != len(K{}) {
		return K{}, fault.New(fault.Invalid, field+" must be 32 bytes")
	}
	return K(b), nil
}
