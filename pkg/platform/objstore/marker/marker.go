// Package marker records in Postgres which object store the media service uses (ADR 173).
//
// An address cannot identify a store, because a directory has a different path in each container
// and a bucket can have several endpoints. So the service writes an empty object with a random key,
// the marker, and records that key. It writes a new marker whenever its settings name another
// store, because a copy of the old store also has the old marker.
package marker

import (
	"context"
	"crypto/rand"
	"errors"
	"fmt"
	"io/fs"
	"strings"

	"github.com/jackc/pgx/v5"

	"github.com/apiary-relay/apiary/pkg/platform/objstore"
	"github.com/apiary-relay/apiary/pkg/platform/postgres/stmt"
)

type storeRow struct{ Marker, Location string }

var sqlRead = stmt.Query0[storeRow](`SELECT marker, location FROM media.object_store WHERE id = 1`)

var sqlWrite = stmt.Exec2[string, string](`
INSERT INTO media.object_store VALUES (1, $1, $2)
ON CONFLICT (id) DO UPDATE SET marker = excluded.marker, location = excluded.location`)

// Location describes the store that objstore.New returns for the same arguments.
func Location(cfg objstore.Config, dir string) string {
	if cfg.Bucket == "" {
		return "the directory " + dir
	}
	return "the bucket " + cfg.Bucket + " at " + cfg.Endpoint
}

// find returns the recorded store, which is zero if there is none, and whether store has its
// marker.
func find(ctx context.Context, db stmt.DB, store objstore.Store) (recorded storeRow, marked bool, err error) {
	recorded, err = sqlRead().One(ctx, db)
	if errors.Is(err, pgx.ErrNoRows) {
		return storeRow{}, false, nil
	}
	if err != nil {
		return recorded, false, fmt.Errorf("read the current object store: %w", err)
	}
	object, err := store.Open(ctx, recorded.Marker)
	if errors.Is(err, fs.ErrNotExist) {
		return recorded, false, nil
	}
	if err != nil {
		return recorded, false, fmt.Errorf("identify the object store: %w", err)
	}
	return recorded, true, object.Close()
}

// Check fails if the media service last used another store. location describes store. Every store
// passes until the service has run with this database.
func Check(ctx context.Context, db stmt.DB, store objstore.Store, location string) error {
	switch recorded, marked, err := find(ctx, db, store); {
	case err != nil, marked, recorded.Marker == "":
		return err
	case recorded.Location == location:
		return fmt.Errorf("%s lacks the object %s, so it is not the relay's object store; "+
			"if you have replaced or restored it, start the relay first", location, recorded.Marker)
	default:
		return fmt.Errorf("the relay keeps its files in %s, but this command would use %s; "+
			"give it the relay's --media.s3.* settings or --data", recorded.Location, location)
	}
}

// Writer keeps the record true for one replica of the media service. It is not safe for concurrent
// use.
type Writer struct {
	DB    stmt.DB
	Store objstore.Store
	// Location describes Store.
	Location string

	marker  string // the only marker that this replica writes
	started bool   // Update has succeeded
}

// Update records Store as current, unless it is already. If that replaces another location, it
// returns that location. Call it at startup and then periodically, because a replica with another
// store may have come and gone.
func (w *Writer) Update(ctx context.Context) (previous string, err error) {
	recorded, marked, err := find(ctx, w.DB, w.Store)
	if err != nil {
		return "", err
	}
	// Replicas can have different paths for one directory, so only the first call compares
	// locations.
	if marked && (w.started || recorded.Location == w.Location) {
		w.started = true
		return "", nil
	}
	if w.marker == "" {
		w.marker = "markers/" + rand.Text()
	}
	if err := w.Store.Put(ctx, w.marker, strings.NewReader(""), 0); err != nil {
		return "", fmt.Errorf("mark the object store: %w", err)
	}
	if _, err := sqlWrite(w.marker, w.Location).Exec(ctx, w.DB); err != nil {
		return "", fmt.Errorf("record the object store: %w", err)
	}
	w.started = true
	if recorded.Location == w.Location {
		return "", nil
	}
	return recorded.Location, nil
}
