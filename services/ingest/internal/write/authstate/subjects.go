package authstate

import (
	"github.com/jackc/pgx/v5"

	"github.com/apiary-relay/apiary/pkg/model/access"
	"github.com/apiary-relay/apiary/pkg/model/tenant"
	"github.com/apiary-relay/apiary/pkg/platform/postgres"
	"github.com/apiary-relay/apiary/pkg/platform/postgres/stmt"
	"github.com/apiary-relay/apiary/services/ingest/internal/write/policy"
)

type subjectsArgs struct {
	Communities               []tenant.ID
	Kinds                     []int32
	IDs, PubKeys, Ds, Writers [][]byte
	Repositories              []string
}

type subjectRow struct {
	channelRow
	N      int
	Hosted bool
}

// sqlSubjects finds events by address, or else by ID. It omits those with restricted readers. A hosted repository's
// address has the repository's channel, even if its announcement is gone or is now another owner's.
var sqlSubjects = stmt.Query[subjectsArgs, subjectRow](`
SELECT q.n, r.channel_id IS NOT NULL AS hosted, ` + channelColumns + `
FROM unnest(@communities::bigint[], @ids::bytea[], @kinds::integer[], @pubkeys::bytea[], @ds::bytea[],
    @writers::bytea[], @repositories::text[]) WITH ORDINALITY AS q (community_id, id, kind, pubkey, d, writer, name, n)
LEFT JOIN LATERAL (
    SELECT channel_id, owner || former_owners AS owners FROM media.repositories
    WHERE q.name <> '' AND community_id = q.community_id AND name = q.name OFFSET 0
) AS r ON q.pubkey = ANY (r.owners)
LEFT JOIN ingest.addresses_by_key(q.community_id, q.kind, q.pubkey, q.d) AS a ON true
LEFT JOIN ingest.events_by_id(q.community_id, coalesce(a.id, q.id)) AS e ON r.channel_id IS NULL
LEFT JOIN ingest.channels_by_id(q.community_id, coalesce(r.channel_id, e.channel_id)) AS c ON true
WHERE r.channel_id IS NOT NULL
    OR e.id IS NOT NULL AND e.audience IS NULL AND (e.channel_id IS NULL OR c.id IS NOT NULL)
        AND ` + access.Live("q.community_id", "e", access.DatabaseTime))

// queueSubjects loads the channels of the events' subjects.
func (q *query) queueSubjects(b *pgx.Batch, st *policy.State) {
	var validated []*policy.ValidatedEvent
	var keys []policy.SubjectKey
	var args subjectsArgs
	for _, ve := range q.all {
		for _, s := range ve.Subjects {
			validated = append(validated, ve)
			keys = append(keys, policy.SubjectKey{Community: ve.Community, Subject: s})
			args.Communities = append(args.Communities, ve.Community)
			args.IDs = append(args.IDs, bytesOf(s.ID))
			args.Kinds = append(args.Kinds, int32(s.Address.Kind))
			args.PubKeys = append(args.PubKeys, bytesOf(s.Address.Author))
			args.Ds = append(args.Ds, postgres.TagKey(s.Address.D))
			args.Writers = append(args.Writers, ve.Event.PubKey[:])
			args.Repositories = append(args.Repositories, s.Address.Repository())
		}
	}
	if len(keys) == 0 {
		return
	}
	st.Subjects = map[policy.SubjectKey]policy.StoredSubject{}
	sqlSubjects(args).QueueEach(b, func(row subjectRow) error {
		st.Subjects[keys[row.N-1]] = policy.StoredSubject{Channel: row.H, Hosted: row.Hosted}
		row.inherit(validated[row.N-1], st)
		return nil
	})
}
