package store

import (
	"fmt"
	"strconv"
	"strings"

	commonv1 "github.com/apiary-relay/apiary/proto/gen/apiary/common/v1"
)

// Snapshot describes which transactions were visible to a query.
type Snapshot struct {
	// DatabaseID is the Postgres cluster's system identifier.
	DatabaseID uint64
	// Transactions below Xmin are visible, as are those below Xmax that are not in InProgress.
	Xmin, Xmax uint64
	InProgress []uint64
	// TakenAt is an upper bound on when the snapshot was taken, in Unix microseconds on the database
	// clock.
	TakenAt int64
}

// Proto converts s to its protobuf form.
func (s *Snapshot) Proto() *commonv1.Snapshot {
	return &commonv1.Snapshot{
		DatabaseId: s.DatabaseID, Xmin: s.Xmin, Xmax: s.Xmax, InProgress: s.InProgress, TakenAt: s.TakenAt,
	}
}

// parseSnapshot parses the text form of pg_snapshot: "xmin:xmax:xip,xip".
func parseSnapshot(databaseID uint64, text string) (Snapshot, error) {
	bad := fmt.Errorf("malformed snapshot %q", text)
	s := Snapshot{DatabaseID: databaseID}
	fields := strings.Split(text, ":")
	if len(fields) != 3 {
		return Snapshot{}, bad
	}
	var err error
	if s.Xmin, err = strconv.ParseUint(fields[0], 10, 64); err != nil {
		return Snapshot{}, bad
	}
	if s.Xmax, err = strconv.ParseUint(fields[1], 10, 64); err != nil {
		return Snapshot{}, bad
	}
	if fields[2] == "" {
		return s, nil
	}
	for xip := range strings.SplitSeq(fields[2], ",") {
		xid, err := strconv.ParseUint(xip, 10, 64)
		if err != nil {
			return Snapshot{}, bad
		}
		s.InProgress = append(s.InProgress, xid)
	}
	return s, nil
}
