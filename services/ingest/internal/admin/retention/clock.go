package retention

import (
	"context"
	"time"

	"github.com/apiary-relay/apiary/pkg/api"
	"github.com/apiary-relay/apiary/pkg/model/audit"
	"github.com/apiary-relay/apiary/pkg/platform/clock"
	"github.com/apiary-relay/apiary/pkg/platform/fault"
	"github.com/apiary-relay/apiary/pkg/platform/httpapi"
	"github.com/apiary-relay/apiary/services/ingest/internal/write/txn"
)

// A date begins in the first time zone, UTC+14, and ends in the last one, UTC-12.
const (
	dateBegins = -14 * time.Hour
	dateEnds   = (24 + 12) * time.Hour
)

// ConfirmClock implements api.ConfirmClock. The date keeps an operator from confirming a wrong clock without
// having looked at it.
func (s *Server) ConfirmClock(ctx context.Context, c httpapi.Caller, in api.ClockConfirmation) (api.Empty, error) {
	date, err := time.Parse(time.DateOnly, in.Date)
	if err != nil {
		return api.Empty{}, err
	}
	return api.Empty{}, s.DB.Transact(ctx, func(tx *txn.Tx) error {
		before, err := clock.Read(ctx, tx.Conn)
		if err != nil {
			return err
		}
		confirmed, err := clock.Confirm(ctx, tx.Conn, date.Add(dateBegins), date.Add(dateEnds))
		if err != nil {
			return err
		}
		if !confirmed {
			return fault.New(fault.Invalid, "the clock of Postgres shows "+before.Wall.UTC().Format(time.RFC3339)+
				", which is not on "+in.Date+"; correct the clock, and deletion resumes by itself")
		}
		tx.Actor = c.PubKey // the record is relay-wide
		tx.Audit(audit.ClockConfirmed, audit.Clock().With("previous", before.Stored.UTC().Format(time.RFC3339)))
		return nil
	})
}
