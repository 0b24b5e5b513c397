package commitlog

import (
	"context"
	"fmt"

	"github.com/jackc/pgx/v5"
	"google.golang.org/protobuf/proto"

	busv1 "github.com/apiary-relay/apiary/proto/gen/apiary/bus/v1"
)

// AppendAudit appends audit records to the log in tx, so that they are delivered if and only if tx
// commits. The ingest, workflow and media roles may call it. Strings must be valid UTF-8.
func AppendAudit(ctx context.Context, tx pgx.Tx, records ...*busv1.AuditRecord) error {
	if len(records) == 0 {
		return nil
	}
	data, err := proto.Marshal(&busv1.AuditBatch{Records: records})
	if err != nil {
		return fmt.Errorf("encode audit records: %w", err)
	}
	if _, err := tx.Exec(ctx, `SELECT commitlog.append_audit($1)`, data); err != nil {
		return fmt.Errorf("append audit records: %w", err)
	}
	return nil
}
