package escrow

import (
	"bytes"
	"context"
	"crypto/cipher"
	"crypto/hkdf"
	"crypto/rand"
	"crypto/sha256"
	"encoding/hex"
	"errors"
	"fmt"
	"slices"
	"strings"
	"sync/atomic"

	"github.com/jackc/pgx/v5"
	"golang.org/x/crypto/chacha20poly1305"

	"github.com/apiary-relay/apiary/pkg/api/errcode"
	"github.com/apiary-relay/apiary/pkg/platform/fault"
	"github.com/apiary-relay/apiary/pkg/platform/keystate"
	"github.com/apiary-relay/apiary/pkg/platform/postgres/stmt"
)

// A sealed value is the secret's ID, a nonce and the XChaCha20-Poly1305 ciphertext.
const (
	idBytes   = 4
	headBytes = idBytes + chacha20poly1305.NonceSizeX
)

// minSecretBytes is the minimum length of an escrow secret.
const minSecretBytes = 32

// publishedSecret was the escrow secret of the chart's evaluation mode up to 0.10.0. It never encrypts. A keyring
// decrypts with it only until Check finds that nothing in the database depends on it.
const publishedSecret = "insecure-evaluation-only-escrow-secret"

var (
	// ErrNoSecret means that the operator has not configured an escrow secret.
	ErrNoSecret = fault.New(fault.Restricted, "company sign-in is disabled; the operator must set --ingest.escrow-secret").
			WithCode(errcode.EscrowDisabled)
	// ErrSealed means that a value was sealed under an unknown secret or other labels, or was modified.
	ErrSealed = errors.New("cannot decrypt a stored secret; check --ingest.escrow-secret")
)

// Keyring encrypts values under the current escrow secret, and decrypts them with any. It is safe for
// concurrent use.
type Keyring struct {
	ids     [][]byte
	ciphers []cipher.AEAD // parallel to ids
	current atomic.Int64  // the index of the secret that encrypts
	// released is set once the last entry, which is publishedSecret, is no longer used.
	released atomic.Bool
}

// NewKeyring parses secrets that are separated by commas or white space. The first is the current
// one until Register finds otherwise. Without any, Seal and Open return ErrNoSecret.
func NewKeyring(secrets string) (*Keyring, error) {
	k := &Keyring{}
	list := strings.Fields(strings.ReplaceAll(secrets, ",", " "))
	switch {
	case len(list) == 0:
		return k, nil
	case list[0] == publishedSecret:
		return nil, errors.New(`this secret is published; delete it, and create one with "apiary auth keygen --relay", ` +
			`which then replaces it in the database`)
	}
	for _, secret := range append(list, publishedSecret) {
		if len(secret) < minSecretBytes {
			return nil, fmt.Errorf("each secret must have at least %d characters", minSecretBytes)
		}
		derived, err := hkdf.Key(sha256.New, []byte(secret), nil, "apiary escrow v1", idBytes+chacha20poly1305.KeySize)
		if err != nil {
			return nil, err
		}
		aead, err := chacha20poly1305.NewX(derived[idBytes:])
		if err != nil {
			return nil, err
		}
		k.ids = append(k.ids, derived[:idBytes])
		k.ciphers = append(k.ciphers, aead)
	}
	return k, nil
}

// Seal encrypts text. Open needs the same labels.
func (k *Keyring) Seal(text string, labels ...string) ([]byte, error) {
	if len(k.ids) == 0 {
		return nil, ErrNoSecret
	}
	current := k.current.Load()
	head := make([]byte, headBytes)
	copy(head, k.ids[current])
	_, _ = rand.Read(head[idBytes:]) // never fails
	return k.ciphers[current].Seal(head, head[idBytes:], []byte(text), fmt.Appendf(nil, "%+q", labels)), nil
}

// Open decrypts the result of Seal, or returns ErrSealed.
func (k *Keyring) Open(sealed []byte, labels ...string) (string, error) {
	if len(k.ids) == 0 {
		return "", ErrNoSecret
	}
	i := slices.IndexFunc(k.IDs(), func(id []byte) bool { return bytes.HasPrefix(sealed, id) })
	if i < 0 || len(sealed) < headBytes {
		return "", ErrSealed
	}
	text, err := k.ciphers[i].Open(nil, sealed[idBytes:headBytes], sealed[headBytes:], fmt.Appendf(nil, "%+q", labels))
	if err != nil {
		return "", ErrSealed
	}
	return string(text), nil
}

// Reseal returns a value sealed under the current secret. nil stays nil.
func (k *Keyring) Reseal(sealed []byte, labels ...string) ([]byte, error) {
	if sealed == nil {
		return nil, nil
	}
	text, err := k.Open(sealed, labels...)
	if err != nil {
		return nil, err
	}
	return k.Seal(text, labels...)
}

// IDs returns the IDs of all secrets, and is never nil. A sealed value starts with the 4-byte ID of its secret.
func (k *Keyring) IDs() [][]byte {
	ids := append([][]byte{}, k.ids...)
	if k.released.Load() {
		return ids[:len(ids)-1]
	}
	return ids
}

// HexIDs is like IDs, in the form that package keystate uses.
func (k *Keyring) HexIDs() []string {
	var ids []string
	for _, id := range k.IDs() {
		ids = append(ids, hex.EncodeToString(id))
	}
	return ids
}

// PreviousIDs is like IDs, without the current secret.
func (k *Keyring) PreviousIDs() [][]byte {
	current := int(k.current.Load())
	ids := k.IDs()
	return slices.Delete(ids, current, min(current+1, len(ids)))
}

// Check fails if Register would, and changes nothing in the database. inUse returns the IDs of the
// secrets that have sealed stored values. They decide while the database has no current secret, as
// when an older release has sealed them without recording one.
func (k *Keyring) Check(ctx context.Context, db stmt.DB, lostID string, inUse IDLister) error {
	states, err := keystate.Escrow.Read(ctx, db)
	if err != nil {
		return err
	}
	if err := k.releasePublished(ctx, db, states, inUse); err != nil {
		return err
	}
	ids := k.HexIDs()
	isNamed := func(id string) bool { return id == lostID || slices.Contains(ids, id) }
	first := k.firstID()
	current := states.Current()
	if current == "" && first != "" {
		used, err := inUse(ctx, db)
		if err != nil {
			return err
		}
		if len(used) > 0 && !slices.ContainsFunc(used, isNamed) {
			current = used[0]
			states[current] = keystate.Current
		}
	}
	mayReplace := first != "" && states[first] != keystate.Retired && isNamed(current)
	if slices.Contains(ids, current) || mayReplace {
		return nil
	}
	if err := keystate.Escrow.Check(states, first); err != nil {
		return fmt.Errorf("%w; set --ingest.escrow-secret to the current secret, or to a new one, a comma and the "+
			"current one; if the current secret is lost, give up its data with --ingest.previous-escrow-id=%s", err, current)
	}
	return nil
}

// releasePublished stops using publishedSecret, unless the database depends on it.
func (k *Keyring) releasePublished(ctx context.Context, db stmt.DB, states keystate.States, inUse IDLister) error {
	if len(k.ids) == 0 || k.released.Load() {
		return nil
	}
	id := hex.EncodeToString(k.ids[len(k.ids)-1])
	used, err := inUse(ctx, db)
	if err == nil && id != states.Current() && !slices.Contains(used, id) {
		k.released.Store(true)
	}
	return err
}

// IDLister returns IDs of secrets, in hex.
type IDLister func(context.Context, stmt.DB) ([]string, error)

// firstID returns "" if there is no secret.
func (k *Keyring) firstID() string {
	if len(k.ids) == 0 {
		return ""
	}
	return hex.EncodeToString(k.ids[0])
}

// Register makes the first secret current, if the list also has the secret that it replaces or
// lostID names that secret. If the first secret is retired, the keyring uses the current one
// instead. For example, a replica with "OLD,NEW" encrypts with NEW once another replica has started
// with "NEW,OLD". Register returns an error that matches keystate.ErrNotCurrent if the list lacks
// the current secret.
func (k *Keyring) Register(ctx context.Context, conn *pgx.Conn, lostID string) error {
	ids := k.HexIDs()
	current, err := keystate.Escrow.Register(ctx, conn, k.firstID(), append(slices.Clip(ids), lostID)...)
	if i := slices.Index(ids, current); i >= 0 {
		k.current.Store(int64(i))
		return nil
	}
	return err
}
