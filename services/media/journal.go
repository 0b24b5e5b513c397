package media

import (
	"bytes"
	"context"
	"encoding/json"
	"fmt"
	"strings"
	"time"

	"github.com/apiary-relay/apiary/pkg/model/journal"
	"github.com/apiary-relay/apiary/pkg/model/tenant"
	"github.com/apiary-relay/apiary/pkg/platform/clusterstatus"
	"github.com/apiary-relay/apiary/pkg/platform/commitlog"
	"github.com/apiary-relay/apiary/pkg/platform/postgres"
	"github.com/apiary-relay/apiary/pkg/platform/postgres/stmt"
)

const (
	// journalInterval is about how long an act stays only in the database.
	journalInterval = time.Second
	// journalPage is the number of records that a slow store takes within the timeout of a purge.
	journalPage = 50
	// journalPurgePage is the number of rows that one statement deletes.
	journalPurgePage = 1000
)

type journalRow struct {
	Community tenant.ID
	Subject   string
	UUID      string
	Secret    []byte
	Act       string
}

const selectUnstored = `
SELECT community_id AS community, subject, uuid::text, secret, act::text FROM commitlog.journal WHERE NOT stored`

var sqlUnstored = stmt.Query1[int, journalRow](selectUnstored+` LIMIT $1`,
	stmt.Uses("journal_unstored"), stmt.CrossesCommunities("journal"))

var sqlUnstoredIn = stmt.Query2[tenant.ID, int, journalRow](selectUnstored+` AND community_id = $1 LIMIT $2`,
	stmt.Uses("journal_unstored"), stmt.ScansCommunity("journal"))

var sqlMarkStored = stmt.Exec3[tenant.ID, string, string](`
UPDATE commitlog.journal SET stored = true WHERE community_id = $1 AND subject = $2 AND act = $3::text::jsonb`)

var sqlPurgeJournal = stmt.Exec2[tenant.ID, int](`
DELETE FROM commitlog.journal WHERE ctid = ANY (ARRAY(
    SELECT ctid FROM commitlog.journal WHERE community_id = $1 LIMIT $2))`, stmt.ScansCommunity("journal"))

// storeJournal copies up to limit new records to the object store, and returns their number.
func (s *Service) storeJournal(ctx context.Context, limit int) (int, error) {
	return s.storeRecords(ctx, sqlUnstored(limit))
}

func (s *Service) storeRecords(ctx context.Context, unstored *stmt.Rows[journalRow]) (int, error) {
	rows, err := unstored.All(ctx, s.catalog.DB)
	if err != nil {
		return 0, fmt.Errorf("read the journal: %w", err)
	}
	if len(rows) == 0 {
		return 0, nil
	}
	history, err := s.catalog.Collector().Claim(ctx)
	if err != nil {
		return 0, err
	}
	for _, row := range rows {
		var act journal.Act
		if err := json.Unmarshal([]byte(row.Act), &act); err != nil {
			return 0, fmt.Errorf("decode a record of the journal: %w", err)
		}
		key, content := journal.Seal(row.Secret, row.UUID, history, act)
		if err := s.catalog.Objects.Put(ctx, key, bytes.NewReader(content), int64(len(content))); err != nil {
			return 0, fmt.Errorf("store a record of the journal: %w", err)
		}
		if _, err := sqlMarkStored(row.Community, row.Subject, row.Act).Exec(ctx, s.catalog.DB); err != nil {
			return 0, fmt.Errorf("mark a record of the journal: %w", err)
		}
	}
	return len(rows), nil
}

// probeJournal is a clusterstatus.Probe that reports records that cannot be stored, and a store that would refuse the
// next one. It leaves its object, because a bucket's policy may forbid deleting from the journal.
func (s *Service) probeJournal(ctx context.Context) ([]*clusterstatus.Finding, error) {
	problem := "erasures and revocations are not being recorded in the object store, so a restore would undo them"
	_, err := s.storeJournal(ctx, 1)
	if postgres.IsReadOnly(err) { // other checks report the database
		err = nil
	}
	if err == nil {
		problem = "the object store would refuse the record of the next erasure or revocation"
		err = s.catalog.Objects.Put(ctx, journal.Dir(probeDir), strings.NewReader(""), 0)
	}
	if err == nil {
		return nil, nil
	}
	return []*clusterstatus.Finding{clusterstatus.Error(problem+": "+err.Error(),
		`Allow s3:PutObject on "journal/" in the bucket, or make "media/journal" in the data directory writable. `+
			"The waiting records are then stored within seconds.")}, nil
}

// purge implements commitlog.Consumer.Purge. An erasure or a community's deletion is complete only when the
// store has the community's records, because the operator may restore a backup next.
func (s *Service) purge(ctx context.Context, p commitlog.Purge) (done bool, err error) {
	if n, err := s.storeRecords(ctx, sqlUnstoredIn(p.Community, journalPage)); err != nil || n == journalPage {
		return false, err
	}
	if p.PubKey == nil {
		switch tag, err := sqlPurgeJournal(p.Community, journalPurgePage).Exec(ctx, s.catalog.DB); {
		case err != nil:
			return false, fmt.Errorf("purge the journal: %w", err)
		case tag.RowsAffected() == journalPurgePage:
			return false, nil
		}
	}
	return s.catalog.Purge(ctx, p)
}
