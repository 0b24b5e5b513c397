package auditlog

import (
	"fmt"
	"math/bits"
	"slices"
	"strconv"
	"strings"

	"golang.org/x/mod/sumdb/note"
	"golang.org/x/mod/sumdb/tlog"
)

// Frontier is the right edge of a Merkle tree, which is enough to extend it and compute its root.
// The zero value is an empty tree.
type Frontier struct {
	// Size is the number of leaves.
	Size int64 `json:"size"`
	// Hashes holds the root of one complete subtree per bit set in Size, smallest first. This is also
	// the inclusion proof of leaf Size in the tree of Size+1 leaves.
	Hashes []tlog.Hash `json:"hashes"`
}

// Append adds a leaf and returns the hashes of the subtrees that it completes, like
// tlog.StoredHashes.
func (f *Frontier) Append(leaf tlog.Hash) []tlog.Hash {
	f.Size++
	merged := bits.TrailingZeros64(uint64(f.Size))
	completed := append(make([]tlog.Hash, 0, merged+1), leaf)
	for i, left := range f.Hashes[:merged] {
		completed = append(completed, tlog.NodeHash(left, completed[i]))
	}
	f.Hashes = slices.Replace(f.Hashes, 0, merged, completed[merged])
	return completed
}

// Root returns the tree's root hash.
func (f *Frontier) Root() tlog.Hash {
	if f.Size == 0 {
		empty, _ := tlog.TreeHash(0, nil) // reads no hashes, so it cannot fail
		return empty
	}
	root := f.Hashes[0]
	for _, left := range f.Hashes[1:] {
		root = tlog.NodeHash(left, root)
	}
	return root
}

// Checkpoint commits to the first Size entries of a log.
type Checkpoint struct {
	Log  string
	Size int64
	Root tlog.Hash
}

// Sign returns the checkpoint as a signed note (c2sp.org/signed-note).
func (c Checkpoint) Sign(signer note.Signer) (string, error) {
	signed, err := note.Sign(&note.Note{Text: fmt.Sprintf("%s\n%d\n%s\n", c.Log, c.Size, c.Root)}, signer)
	return string(signed), err
}

// SignedCheckpoint is a signed note and the public key that verifies it.
type SignedCheckpoint struct {
	Note string `json:"checkpoint"`
	// Key is an Ed25519 key in the format of note.NewVerifier.
	Key string `json:"key"`
}

// Open verifies the signature and parses the checkpoint. The caller decides whether to trust Key.
func (s SignedCheckpoint) Open() (c Checkpoint, err error) {
	verifier, err := note.NewVerifier(s.Key)
	if err != nil {
		return c, fmt.Errorf("parse checkpoint key: %w", err)
	}
	n, err := note.Open([]byte(s.Note), note.VerifierList(verifier))
	if err != nil {
		return c, fmt.Errorf("verify checkpoint signature: %w", err)
	}
	if lines := strings.Split(n.Text, "\n"); len(lines) > 3 && lines[0] == verifier.Name() {
		size, sizeErr := strconv.ParseUint(lines[1], 10, 62) // package tlog overflows on larger trees
		root, rootErr := tlog.ParseHash(lines[2])
		if sizeErr == nil && rootErr == nil {
			return Checkpoint{Log: lines[0], Size: int64(size), Root: root}, nil
		}
	}
	return c, fmt.Errorf("malformed checkpoint %.200q", n.Text)
}
