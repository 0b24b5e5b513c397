package commitlog

import (
	"encoding/json"

	"github.com/jackc/pgx/v5"

	"github.com/apiary-relay/apiary/pkg/model/audit"
	"github.com/apiary-relay/apiary/pkg/model/journal"
	"github.com/apiary-relay/apiary/pkg/model/tenant"
	"github.com/apiary-relay/apiary/pkg/platform/postgres/stmt"
	busv1 "github.com/apiary-relay/apiary/proto/gen/apiary/bus/v1"
)

var sqlAppendJournal = stmt.Exec3[tenant.ID, []string, string](`
SELECT commitlog.append_journal($1, $2, $3::text::jsonb)`)

// Journal returns the statement that records acts that audit.Acts does not find in an audit record. The ingest and
// workflow roles may run it.
func Journal(community tenant.ID, acts ...journal.Act) stmt.Command {
	subjects := make([]string, len(acts))
	for i, a := range acts {
		subjects[i] = a.Subject()
	}
	data, _ := json.Marshal(acts) // an Act has only strings, numbers and booleans
	return sqlAppendJournal(community, subjects, string(data))
}

// queueJournal records the acts that a community's audit records describe.
func queueJournal(b *pgx.Batch, community tenant.ID, records []*busv1.AuditRecord) {
	var acts []journal.Act
	for _, r := range records {
		acts = append(acts, audit.Acts(r)...)
	}
	if len(acts) > 0 {
		Journal(community, acts...).Queue(b)
	}
}
