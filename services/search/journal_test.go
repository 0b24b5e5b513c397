package search

import (
	"fmt"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/apiary-relay/apiary/pkg/fault"
	"github.com/apiary-relay/apiary/pkg/testkit/pgtest"
	commonv1 "github.com/apiary-relay/apiary/proto/gen/apiary/common/v1"
	searchv1 "github.com/apiary-relay/apiary/proto/gen/apiary/search/v1"
)

func TestReadJournal_ReturnsCompleteRangeOrError(t *testing.T) {
	s, _ := newService(t, DefaultConfig())
	// Epochs 7 and 8 are lost. In epoch 9, partition 1 has every 1,000th message and three large
	// messages at the end.
	_, err := pgtest.New(t).Exec(t.Context(), `
UPDATE ingest.journal_state SET epoch = 9, horizon_epoch = 7, horizon_sequence = 10;
CREATE TEMP TABLE seed (epoch, sequence, partition, data) AS
    VALUES (7, 11, 1, 'a'), (7, 12, 2, 'b'), (7, 14, 1, 'c'), (8, 1, 1, 'd')
    UNION ALL SELECT 9, n, (n % 1000 = 0)::integer, 'e' FROM generate_series(1, 3000) AS n
    UNION ALL SELECT 9, n, 1, repeat('f', 1500000) FROM generate_series(3001, 3003) AS n;
INSERT INTO commitlog.messages SELECT epoch * 10000 + sequence, partition, data::bytea FROM seed;
INSERT INTO ingest.journal SELECT epoch, sequence, epoch * 10000 + sequence, partition FROM seed`)
	require.NoError(t, err)
	at := func(epoch, sequence uint64) *commonv1.Position {
		return &commonv1.Position{Epoch: epoch, Sequence: sequence}
	}

	for name, c := range map[string]struct {
		after, upto *commonv1.Position
		pages       string
		wantReason  fault.Reason
	}{
		"tail of lost epochs":  {after: at(7, 10), upto: at(9, 0), pages: "7.11 7.14 8.1 | | "},
		"gap in current epoch": {after: at(9, 1), upto: at(9, 2999), pages: "9.1000 | 9.2000 | | "},
		"large messages": {
			after: at(9, 2999), upto: at(9, 3003), pages: "9.3000 | 9.3001 | 9.3002 | 9.3003 | ",
		},
		"behind the horizon":     {after: at(7, 9), upto: at(9, 0), wantReason: fault.NotFound},
		"permanent gap":          {after: at(7, 10), upto: at(7, 14), wantReason: fault.NotFound},
		"not recorded yet":       {after: at(9, 3003), upto: at(9, 3004), wantReason: fault.Overloaded},
		"epoch not detected yet": {after: at(9, 3000), upto: at(10, 0), wantReason: fault.Overloaded},
		"reversed range":         {after: at(9, 2), upto: at(9, 1), wantReason: fault.Invalid},
		"range spans epochs":     {after: at(8, 0), upto: at(9, 1), wantReason: fault.Invalid},
	} {
		t.Run(name, func(t *testing.T) {
			var pages []byte
			for next := c.after; next != nil; {
				page, err := s.ReadJournal(t.Context(), &searchv1.ReadJournalRequest{Partition: 1, After: next, Upto: c.upto})
				if c.pages == "" {
					require.Equal(t, c.wantReason, fault.ReasonOf(err), err)
					return
				}
				require.NoError(t, err)
				for _, m := range page.GetMessages() {
					pages = fmt.Appendf(pages, "%d.%d ", m.GetEpoch(), m.GetSequence())
				}
				pages, next = append(pages, "| "...), page.GetNext()
			}
			require.Equal(t, c.pages, string(pages))
		})
	}
}
