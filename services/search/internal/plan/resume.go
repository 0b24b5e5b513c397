package plan

import (
	"slices"

	"github.com/apiary-relay/apiary/pkg/model/access"
	"github.com/apiary-relay/apiary/pkg/nostr"
	"github.com/apiary-relay/apiary/pkg/nostr/kind"
	"github.com/apiary-relay/apiary/pkg/platform/commitlog"
)

// Window bounds one page of a resume.
type Window struct {
	// After is the position at which the page starts.
	After commitlog.Position
	// Entries is the number of log entries to scan.
	Entries int64
	// Rows and Bytes limit the result of each filter, like the limit and maxBytes of Rows.
	Rows  int
	Bytes int64
}

// Resume plans a query for the (seq, body) of the entries in w that a subscription with f would have
// received live, and that the reader can read now, in commit order. It ignores f's limit. It returns
// false if nothing can match.
func Resume(f *nostr.Filter, r access.Reader, w Window) (Plan, bool) {
	s, a, ok := prepare(f, r, w.Rows, w.Bytes)
	isStored := func(k nostr.Kind) bool { return !k.IsEphemeral() }
	if !ok || f.Search != "" || len(f.Kinds) > 0 && !slices.ContainsFunc(f.Kinds, isStored) {
		return Plan{}, false
	}
	s.Driver = DriverLog
	s.Tags = a.addTags(tagsOf(f))
	a["mentions"] = f.Mentions
	a["epoch"] = w.After.Epoch
	a["seq"] = w.After.Seq
	a["entries"] = w.Entries
	return a.bind(s), true
}

// onGlobalTopic is true if e is delivered to a filter without #h.
var onGlobalTopic = `(e.channel_id IS NULL OR @mentions::boolean OR e.kind IN (` + kindList(kind.AlsoGlobal) + `))`

// renderResume returns the SQL for a shape with DriverLog.
func renderResume(s Shape) string {
	branch := func(alias, scan, condition string) string {
		seq := alias + ".seq"
		src := source{
			scan: scan,
			conditions: alias + `.community_id = @community AND ` + seq + ` > (SELECT seq FROM start) AND ` +
				seq + ` <= (SELECT seq + @entries FROM start) AND ` + condition + `
            AND e.created_at BETWEEN @since AND @until
            AND ` + idMatches + ` AND ` + kindMatches + ` AND ` + authorMatches,
		}
		return candidates(s, src, seq+", e.size, e.body", "\n        ORDER BY "+seq+" LIMIT @limit")
	}
	sql := `,
start AS MATERIALIZED (SELECT commitlog.resolve(@community, @epoch, @seq) AS seq)`
	if s.Channel {
		sql += channelScope
	}
	return sql + `
SELECT seq, body FROM (
    SELECT seq, body, sum(size) OVER (ORDER BY seq ROWS UNBOUNDED PRECEDING) - size AS before
    FROM ((` + branch("e", "ingest.events e", "NOT e.imported") + `
    ) UNION ALL (` + branch("k", "commitlog.entries k"+lookupByID, "k.type = 'reminder'") + `
    )) AS r
) AS w
WHERE before < @bytes ORDER BY seq LIMIT @limit`
}
