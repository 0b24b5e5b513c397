// Package backup copies communities between a relay and an encrypted archive, or from one relay to
// another. It connects to Postgres as the owner, because no service's role can read all schemas in
// one snapshot.
//
// An archive is a tar file, compressed with Zstandard and encrypted with age. Its entries are:
//
//	manifest.json                 a Manifest
//	UUID/rows/TABLE/N             whole rows in the text format of COPY, without the community ID
//	UUID/objects/KEY              a file, thumbnail or Git pack
//	UUID/damaged/KEY              "missing" or "corrupt", for an object that was not intact
//	digests.json                  the row count and checksum of each UUID/rows/TABLE
package backup

import (
	"archive/tar"
	"bytes"
	"crypto/sha256"
	"encoding/binary"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"maps"
	"path"
	"slices"
	"strings"
	"time"

	"filippo.io/age"
	"github.com/klauspost/compress/zstd"

	"github.com/apiary-relay/apiary/pkg/model/schema"
	"github.com/apiary-relay/apiary/pkg/model/tenant"
	"github.com/apiary-relay/apiary/pkg/platform/keystate"
)

const (
	manifestName = "manifest.json"
	digestsName  = "digests.json"

	rowsDir    = "rows"
	objectsDir = "objects"
	damagedDir = "damaged"

	// chunkSize is the size at which rows are flushed, because tar needs an entry's size in advance.
	chunkSize = 4 << 20
	// maxBuffered limits the size of the entries that are read into memory.
	maxBuffered = 256 << 20
	// maxSequence keeps an archive from exhausting a sequence that all communities share.
	maxSequence = 1 << 53
)

var (
	// ErrCorrupt means that an archive cannot be read to its end.
	ErrCorrupt = errors.New("the archive is truncated or corrupt")
	// ErrTooOld means that an archive is older than schema.OldestVersion.
	ErrTooOld = errors.New("the archive is from before " + schema.OldestRelease)
)

// Manifest describes an archive.
type Manifest struct {
	// Schema is the version of the source's newest migration.
	Schema int64 `json:"schema"`
	// Time is when the snapshot was taken.
	Time        time.Time   `json:"time"`
	Communities []Community `json:"communities"`
	// History identifies the source's database history, whose records in the journal are not a copy's.
	History string `json:"history,omitempty"`
	// Columns lists the archived columns of each table.
	Columns map[string][]string `json:"columns"`
	// Sequences holds the last value of each sequence whose values are archived.
	Sequences map[string]int64 `json:"sequences"`
	// Keys holds secret keys in hex, by the names in KeyNames.
	Keys map[string]string `json:"keys"`
	// RelayKeys holds the state of each public key that the source has signed with, by hex key.
	RelayKeys keystate.States `json:"relay_keys"`
	// AuditKeys, EscrowSecrets and OperatorKeys hold the states of the other keys.
	AuditKeys     keystate.States `json:"audit_keys"`
	EscrowSecrets keystate.States `json:"escrow_secrets"`
	OperatorKeys  keystate.States `json:"operator_keys"`
	// ClockErrors holds the rows of public.apiary_clock_errors, without which a restore would take what was
	// written while a clock was behind for old.
	ClockErrors json.RawMessage `json:"clock_errors,omitempty"`
	// Full is set if the archive has all communities, the relay-wide audit log and RetiredHosts.
	Full         bool     `json:"full"`
	RetiredHosts []string `json:"retired_hosts"`
	// Damaged is complete only when the whole archive has been written or read.
	Damaged []Damage `json:"-"`
}

// Community describes one community in an archive.
type Community struct {
	// ID is the key in the database that is being read or written. A restore assigns a new one.
	ID   tenant.ID `json:"-"`
	UUID string    `json:"uuid"`
	// Hosts holds the primary hostname and then the aliases.
	Hosts        []string `json:"hosts"`
	Events       int64    `json:"events"`
	Files        int64    `json:"files"`
	Repositories int64    `json:"repositories"`
}

// relayLog stands in for a community to hold the relay-wide audit log, whose ID is 0.
var relayLog = Community{UUID: "relay", Hosts: []string{"the relay"}}

func (c Community) objectPrefix() string { return fmt.Sprintf("blobs/%d/", c.ID) }

// digest summarizes rows regardless of their order. It detects faults, while age detects tampering.
type digest struct {
	Rows int64 `json:"rows"`
	// Sum adds up the first 8 bytes of the SHA-256 of each row.
	Sum uint64 `json:"sum,string"`
}

// Write adds whole rows. Postgres sends one row per message of a COPY.
func (d *digest) Write(rows []byte) (int, error) {
	for row := range bytes.Lines(rows) {
		sum := sha256.Sum256(row)
		d.Rows++
		d.Sum += binary.BigEndian.Uint64(sum[:])
	}
	return len(rows), nil
}

type writer struct {
	*tar.Writer

	time    time.Time
	digests map[string]digest
}

// writeArchive completes the archive only if fill succeeds, so a failed backup cannot be restored.
func writeArchive(out io.Writer, to []age.Recipient, m *Manifest, fill func(*writer) error) error {
	encrypted, err := age.Encrypt(out, to...)
	if err != nil {
		return fmt.Errorf("encrypt archive: %w", err)
	}
	compressed, _ := zstd.NewWriter(encrypted, zstd.WithEncoderConcurrency(1)) // the option is valid
	w := &writer{tar.NewWriter(compressed), m.Time, map[string]digest{}}
	if err := w.addJSON(manifestName, m); err != nil {
		return err
	}
	if err := fill(w); err != nil {
		return err
	}
	if err := w.addJSON(digestsName, w.digests); err != nil {
		return err
	}
	return errors.Join(w.Close(), compressed.Close(), encrypted.Close())
}

func (w *writer) add(name string, size int64, content io.Reader) error {
	err := w.WriteHeader(&tar.Header{Name: name, Size: size, Mode: 0o600, ModTime: w.time})
	if err == nil {
		_, err = io.CopyN(w, content, size)
	}
	if err != nil {
		return fmt.Errorf("archive %s: %w", name, err)
	}
	return nil
}

func (w *writer) addJSON(name string, value any) error {
	data, err := json.Marshal(value)
	if err != nil {
		return err
	}
	return w.add(name, int64(len(data)), bytes.NewReader(data))
}

// rows returns a writer that adds the rows of one table as entries of the directory dir.
func (w *writer) rows(dir string) *rowWriter {
	return &rowWriter{write: func(chunk *bytes.Buffer) error {
		d := w.digests[dir]
		name := fmt.Sprintf("%s/%012d", dir, d.Rows)
		_, _ = d.Write(chunk.Bytes())
		w.digests[dir] = d
		return w.add(name, int64(chunk.Len()), chunk)
	}}
}

// rowWriter collects whole rows into chunks of about chunkSize.
type rowWriter struct {
	write func(chunk *bytes.Buffer) error
	buf   bytes.Buffer
}

func (w *rowWriter) Write(row []byte) (int, error) {
	w.buf.Write(row)
	if w.buf.Len() < chunkSize {
		return len(row), nil
	}
	return len(row), w.flush()
}

func (w *rowWriter) flush() error {
	if w.buf.Len() == 0 {
		return nil
	}
	defer w.buf.Reset()
	return w.write(&w.buf)
}

// Archive is an archive that is being read. Pass it once to either Check or Relay.Restore.
type Archive struct {
	Manifest
	// SaveKeys, if set, is the last step before a restore commits. The database then never depends on a
	// key that is not on disk, and an archive that cannot be restored leaves no keys behind.
	SaveKeys func() error
	// OwnEscrowSecret is the --ingest.escrow-secret of the relay that the archive is restored into, if it is known.
	OwnEscrowSecret string
	// Replay, if set, makes Restore compare the archive with the journal.
	Replay *Replay

	source  *source
	stream  io.Reader
	tar     *tar.Reader
	digests map[string]digest // of the rows read so far
	beside  bool              // see Beside
}

// Open decrypts an archive and reads its manifest. It returns ErrTooOld if the rows cannot be loaded.
func Open(in io.Reader, identities ...age.Identity) (_ *Archive, err error) {
	src := &source{in: in}
	defer src.explain(&err)
	decrypted, err := age.Decrypt(src, identities...)
	if err != nil {
		return nil, fmt.Errorf("decrypt archive: %w", err)
	}
	// Without concurrency, the decoder has no goroutines and does not need to be closed.
	stream, _ := zstd.NewReader(decrypted, zstd.WithDecoderConcurrency(1))
	a := &Archive{source: src, stream: stream, tar: tar.NewReader(stream), digests: map[string]digest{}}
	if _, err = a.tar.Next(); err == nil {
		err = json.NewDecoder(io.LimitReader(a.tar, maxBuffered)).Decode(&a.Manifest)
	}
	if err == nil {
		err = a.validate()
	}
	if err != nil {
		return nil, corrupt(err)
	}
	if a.Schema < schema.OldestVersion {
		return nil, fmt.Errorf("%w (schema version %d); restore it into an empty database with that version, "+
			"start that relay, and back it up", ErrTooOld, a.Schema)
	}
	return a, nil
}

func (m *Manifest) validate() error {
	for _, c := range m.Communities {
		if len(c.Hosts) == 0 {
			return errors.New("a community has no hostname")
		}
		for _, host := range c.Hosts {
			if normal, err := tenant.NormalizeHost(host); err != nil || normal != host {
				return fmt.Errorf("invalid hostname %q", host)
			}
		}
	}
	for name, value := range m.Sequences {
		if value > maxSequence {
			return fmt.Errorf("sequence %q is out of range", name)
		}
	}
	return nil
}

// Check reads the rest of the archive and verifies that it is complete and unmodified. It fills
// in Damaged, which the caller must report.
func (a *Archive) Check() error { return a.walk(func(entry) error { return nil }) }

// entry is the file uuid/dir/name. Read an object's content from Archive.tar.
type entry struct {
	uuid, dir, name string
	size            int64
	data            []byte // nil for an object
}

// walk visits the entries between the manifest and the digests, and then checks the digests.
func (a *Archive) walk(visit func(entry) error) (err error) {
	defer a.source.explain(&err)
	for {
		h, err := a.tar.Next()
		if err != nil {
			return corrupt(err)
		}
		if h.Name == digestsName {
			return a.finish()
		}
		parts := strings.SplitN(h.Name, "/", 3)
		if h.Typeflag != tar.TypeReg || len(parts) != 3 || parts[1] != objectsDir && h.Size > maxBuffered {
			return corrupt(fmt.Errorf("unexpected entry %q", h.Name))
		}
		e := entry{uuid: parts[0], dir: parts[1], name: parts[2], size: h.Size}
		if e.dir != objectsDir {
			e.data = make([]byte, h.Size)
			if _, err := io.ReadFull(a.tar, e.data); err != nil {
				return corrupt(err)
			}
		}
		if e.dir == rowsDir {
			d := a.digests[path.Dir(h.Name)]
			_, _ = d.Write(e.data)
			a.digests[path.Dir(h.Name)] = d
		}
		if e.dir == damagedDir {
			a.addDamage(e)
			continue
		}
		if err := visit(e); err != nil {
			// Read errors are sticky, which tells them from errors of the destination.
			if _, readErr := a.tar.Read(nil); readErr != nil && !errors.Is(readErr, io.EOF) {
				return corrupt(readErr)
			}
			return err
		}
	}
}

// addDamage ignores the communities that Select has excluded.
func (a *Archive) addDamage(e entry) {
	if i := slices.IndexFunc(a.Communities, func(c Community) bool { return c.UUID == e.uuid }); i >= 0 {
		a.Damaged = append(a.Damaged, Damage{Host: a.Communities[i].Hosts[0], Object: e.name, Problem: string(e.data)})
	}
}

func (a *Archive) finish() error {
	var want map[string]digest
	if err := json.NewDecoder(io.LimitReader(a.tar, maxBuffered)).Decode(&want); err != nil {
		return corrupt(err)
	}
	if !maps.Equal(want, a.digests) {
		return corrupt(errors.New("the rows do not match their checksums"))
	}
	if _, err := io.Copy(io.Discard, a.stream); err != nil { // authenticates the end of the file
		return corrupt(err)
	}
	return nil
}

// corrupt hides the type of err, because an unexpected EOF would pass for a network error.
func corrupt(err error) error { return fmt.Errorf("%w: %s", ErrCorrupt, err.Error()) }
