package backup

import (
	"bufio"
	"bytes"
	"context"
	"crypto/sha256"
	"encoding/hex"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"strings"

	"github.com/jackc/pgx/v5"
	"github.com/klauspost/compress/zstd"
)

// inventory lists a community's objects, so that they can be copied after the snapshot has ended. It is
// compressed, to under 100 bytes for each object. A temporary file would fail on a full disk.
type inventory []byte

func readInventory(ctx context.Context, tx pgx.Tx, c Community) (inventory, error) {
	var list bytes.Buffer
	w, _ := zstd.NewWriter(&list, zstd.WithEncoderConcurrency(1), zstd.WithWindowSize(64<<10)) // the options are valid
	var key string
	var hash []byte
	rows, _ := tx.Query(ctx, sqlObjects, c.ID) // ForEachRow reports the error
	_, err := pgx.ForEachRow(rows, []any{&key, &hash}, func() error {
		if !strings.HasPrefix(key, c.objectPrefix()) || strings.ContainsAny(key, "\r\n") {
			return fmt.Errorf("%q is not a valid key under %s", key, c.objectPrefix())
		}
		_, err := fmt.Fprintf(w, "%x %s\n", hash, key)
		return err
	})
	if err := errors.Join(err, w.Close()); err != nil {
		return nil, fmt.Errorf("list the objects of %s: %w", c.Hosts[0], err)
	}
	return list.Bytes(), nil
}

// each visits the key and the hex hash of each object. A thumbnail's hash is empty.
func (list inventory) each(visit func(key, hash string) error) error {
	r, _ := zstd.NewReader(bytes.NewReader(list), zstd.WithDecoderConcurrency(1)) // the option is valid
	defer r.Close()
	lines := bufio.NewScanner(r)
	for lines.Scan() {
		hash, key, _ := strings.Cut(lines.Text(), " ")
		if err := visit(key, hash); err != nil {
			return err
		}
	}
	return lines.Err()
}

// Damage is an object that a backup did not find intact. The archive has a corrupt object's bytes as
// they were.
type Damage struct {
	Host string `json:"host"`
	// Object is the key without the community's prefix. A file's key contains its hash.
	Object string `json:"object"`
	// Problem is "missing" or "corrupt".
	Problem string `json:"problem"`
}

// ErrDamagedObject means that an object is missing or corrupt, and that Relay.AllowDamaged is not set.
var ErrDamagedObject = errors.New("damaged object")

// readObject passes an object to read, which must consume it, and checks it against the hex hash want.
// problem is that of a Damage, or empty.
func (r *Relay) readObject(
	ctx context.Context, key, want string, read func(size int64, content io.Reader) error,
) (problem string, err error) {
	if err := ctx.Err(); err != nil { // a directory ignores ctx
		return "", err
	}
	object, err := r.Objects.Open(ctx, key)
	if errors.Is(err, fs.ErrNotExist) {
		return "missing", r.damaged(fmt.Errorf("%w: %s is missing", ErrDamagedObject, key))
	} else if err != nil {
		return "", err
	}
	defer object.Close()
	size, err := object.Seek(0, io.SeekEnd)
	if err == nil {
		_, err = object.Seek(0, io.SeekStart)
	}
	hash := sha256.New()
	if err == nil {
		err = read(size, io.TeeReader(object, hash))
	}
	if err == nil && want != "" && want != hex.EncodeToString(hash.Sum(nil)) {
		return "corrupt", r.damaged(fmt.Errorf("%w: %s does not match its hash", ErrDamagedObject, key))
	}
	return "", err
}

func (s *restore) verifyObjects(ctx context.Context, c Community) error {
	objects, err := readInventory(ctx, s.tx, c)
	if err != nil {
		return err
	}
	return objects.each(func(key, hash string) error {
		_, err := s.readObject(ctx, key, hash, func(_ int64, content io.Reader) error {
			_, err := io.Copy(io.Discard, content)
			return err
		})
		return err
	})
}
