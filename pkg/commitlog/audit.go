package commitlog

import (
	"context"
	"fmt"

	"github.com/jackc/pgx/v5"
	"google.golang.org/protobuf/proto"

	"github.com/apiary-relay/apiary/pkg/postgres/stmt"
	"github.com/apiary-relay/apiary/pkg/tenant"
	busv1 "github.com/apiary-relay/apiary/proto/gen/apiary/bus/v1"
)

// AppendAudit queues audit records in tx, so that they are delivered if and only if tx commits. The
// ingest, workflow and media roles may call it. Strings must be valid UTF-8.
func AppendAudit(ctx context.Context, tx pgx.Tx, records ...*busv1.AuditRecord) error {
	b := &pgx.Batch{}
	if err := QueueAudit(b, records...); err != nil || b.Len() == 0 {
		return err
	}
	if err := tx.SendBatch(ctx, b).Close(); err != nil {
		return fmt.Errorf("append audit records: %w", err)
	}
	return nil
}

var sqlAppendAudit = stmt.Exec2[tenant.ID, []byte](`SELECT commitlog.append_audit($1, $2)`)

// QueueAudit is like AppendAudit, but adds its statements to b: one for each community.
func QueueAudit(b *pgx.Batch, records ...*busv1.AuditRecord) error {
	byCommunity := map[tenant.ID][]*busv1.AuditRecord{}
	for _, r := range records {
		byCommunity[tenant.ID(r.GetCommunity())] = append(byCommunity[tenant.ID(r.GetCommunity())], r)
	}
	for community, list := range byCommunity {
		data, err := proto.Marshal(&busv1.AuditBatch{Records: list})
		if err != nil {
			return fmt.Errorf("encode audit records: %w", err)
		}
		sqlAppendAudit(community, data).Queue(b)
	}
	return nil
}
