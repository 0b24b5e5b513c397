package nostr

import "fmt"

// These methods implement pgx's BytesScanner and BytesValuer, so that keys and IDs are bytea values,
// also in arrays. pgx finds the methods without registration, and this package does not import it.

// ScanBytes reads a bytea column. NULL becomes the zero ID; scan into a *ID to tell the two apart.
func (id *ID) ScanBytes(src []byte) error { return scanBytes(id[:], src) }

// BytesValue returns the ID as a bytea parameter. The zero ID is 32 zero bytes, and a nil *ID is NULL.
func (id ID) BytesValue() ([]byte, error) { return id[:], nil }

// ScanBytes reads a bytea column, as [ID.ScanBytes] does.
func (p *PubKey) ScanBytes(src []byte) error { return scanBytes(p[:], src) }

// BytesValue returns the key as a bytea parameter, as [ID.BytesValue] does.
func (p PubKey) BytesValue() ([]byte, error) { return p[:], nil }

func scanBytes(dst, src []byte) error {
	if src != nil && len(src) != len(dst) {
		return fmt.Errorf("column has %d bytes, want %d", len(src), len(dst))
	}
	clear(dst)
	copy(dst, src)
	return nil
}
