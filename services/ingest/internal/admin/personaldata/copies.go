package personaldata

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"maps"
	"slices"
	"time"

	"github.com/apiary-relay/apiary/pkg/model/tenant"
	"github.com/apiary-relay/apiary/pkg/nostr"
	"github.com/apiary-relay/apiary/pkg/nostr/kind"
	"github.com/apiary-relay/apiary/pkg/nostr/wire"
	"github.com/apiary-relay/apiary/pkg/platform/commitlog"
	"github.com/apiary-relay/apiary/pkg/platform/lifecycle"
	"github.com/apiary-relay/apiary/pkg/platform/postgres/stmt"
	"github.com/apiary-relay/apiary/services/ingest/internal/write/events"
)

const (
	// scanPage is the number of events that one query examines.
	scanPage = 500
	// scanKeys is the maximum number of keys that share a pass. A query can read scanPage tags for each.
	scanKeys = 200
)

// personFields lists the relay-signed records that can repeat a person's words. The value is the field of the
// record's content that names that person.
var personFields = map[nostr.Kind]string{
	nostr.KindTurnRecord:        "asker",        // the steps for a prompt
	nostr.KindApprovalRequested: "requested_by", // a message or arguments that quote the trigger or the prompt
	nostr.KindApprovalGranted:   "approver",     // the note
	nostr.KindApprovalDenied:    "approver",
	nostr.KindSystemMessage:     "actor", // a topic or a purpose
}

// scannedKinds includes requests to vanish, which can have a reason, and which the sweep keeps.
var scannedKinds = append(slices.Collect(maps.Keys(personFields)), nostr.KindVanish)

// isAssistantMessage is true if event e may have been posted by an assistant or with an API token. A body can be
// searched as text, because commitlog.Pack changes only runs of 64 hex digits.
const isAssistantMessage = `(e.kind = 9 AND position('` + kind.AssistantTag + `'::bytea IN e.body) > 0)`

// naming selects the ord and seq of the next @limit events after an ord that name a key in a p tag. The tag that
// attributes the relay's message to a person is indexed under another name, and in older messages under both.
func naming(key, after string) string {
	tagged := func(name rune) string {
		return `(SELECT ord, seq FROM ingest.event_tags
            WHERE key = ingest.index_key(@community, '` + string(name) + `', ingest.tag_key(` + key + `))
                AND community_id = @community AND ord > ` + after + `
            ORDER BY ord FETCH FIRST (@limit) ROWS WITH TIES)`
	}
	return tagged('p') + ` UNION ` + tagged(commitlog.AttributionTag)
}

// scan is a pass over the events of a community that can be copies for some keys. It continues after Ord.
type scan struct {
	Community tenant.ID
	Ord       int64
	Keys      [][]byte
}

// sqlScans returns the most advanced pass of up to $1 communities. The keys that are erased during a pass share the
// next one, so up to $2 erasures delay another by one pass at most.
var sqlScans = stmt.Query2[int, int, scan](`
SELECT community_id AS community, ord, (array_agg(pubkey))[:$2] AS keys FROM (
    SELECT *, max(ord) OVER (PARTITION BY community_id) AS furthest FROM ingest.erasures) AS e
WHERE ord = furthest GROUP BY community_id, ord LIMIT $1`, stmt.Scans("erasures"))

type candidatesArgs struct {
	scan
	Kinds []nostr.Kind
	Limit int
}

type candidate struct {
	Ord, Seq int64
	// Body is nil if the event cannot be a copy.
	Body commitlog.JSON
}

// sqlCandidates returns the events of @kinds, and those that name one of @keys in a p tag, as the relay's message
// for an assistant does. A page never separates events with the same ord.
var sqlCandidates = stmt.Query[candidatesArgs, candidate](`
SELECT q.ord, q.seq, CASE WHEN e.kind = ANY (@kinds::integer[]) OR `+isAssistantMessage+` THEN e.body END AS body
FROM (
    SELECT record.* FROM unnest(@kinds::integer[]) AS k (kind) CROSS JOIN LATERAL (
        SELECT ord, seq FROM ingest.events WHERE community_id = @community AND kind = k.kind AND ord > @ord
        ORDER BY ord FETCH FIRST (@limit) ROWS WITH TIES) AS record
    UNION ALL
    SELECT mention.* FROM unnest(@keys::bytea[]) AS k (pubkey) CROSS JOIN LATERAL (
        `+naming("k.pubkey", "@ord")+`) AS mention
    ORDER BY ord FETCH FIRST (@limit) ROWS WITH TIES
) AS q
LEFT JOIN ingest.events_by_seq(@community, q.seq) AS e ON true ORDER BY q.ord`,
	stmt.Uses("events_kind", "event_tags_key"))

type advanceArgs struct {
	scan
	Next int64
}

// whereScan matches no row if another replica has advanced the pass.
const whereScan = ` WHERE community_id = @community AND pubkey = ANY (@keys::bytea[]) AND ord = @ord`

var sqlAdvance = stmt.Exec[advanceArgs](`UPDATE ingest.erasures SET ord = @next`+whereScan,
	stmt.ScansCommunity("erasures"))

var sqlFinish = stmt.Exec[scan](`DELETE FROM ingest.erasures`+whereScan, stmt.ScansCommunity("erasures"))

// SweepCopies searches one page of events in each of up to limit communities, and erases the relay-signed copies
// of what erased people wrote. It pauses after each page, and returns the number of communities, so 0 means that no
// work remains.
func (s *Server) SweepCopies(ctx context.Context, limit int) (int, error) {
	scans, err := sqlScans(limit, scanKeys).All(ctx, s.DB.Pool)
	if err != nil {
		return 0, fmt.Errorf("find erasures: %w", err)
	}
	for _, pass := range scans {
		start := time.Now()
		if pageErr := s.sweepPage(ctx, pass); pageErr != nil { // one community must not stop the others
			err = errors.Join(err, fmt.Errorf("erase copies in community %d: %w", pass.Community, pageErr))
			continue
		}
		lifecycle.Pace(ctx, start)
	}
	return len(scans), err
}

func (s *Server) sweepPage(ctx context.Context, pass scan) error {
	copies, next, err := s.findCopies(ctx, pass)
	if err != nil {
		return err
	}
	if next == pass.Ord {
		_, err = sqlFinish(pass).Exec(ctx, s.DB.Pool)
		return err
	}
	advance := sqlAdvance(advanceArgs{scan: pass, Next: next})
	if len(copies) > 0 {
		_, err = s.DB.EraseAt(ctx, pass.Community, copies, advance)
		return err
	}
	_, err = advance.Exec(ctx, s.DB.Pool)
	return err
}

// findCopies returns the positions of about events.ErasePage copies at most, and the last ord that it has examined.
func (s *Server) findCopies(ctx context.Context, pass scan) (copies []int64, next int64, err error) {
	erased := map[nostr.PubKey]bool{}
	for _, key := range pass.Keys {
		erased[nostr.PubKey(key)] = true
	}
	next = pass.Ord
	args := candidatesArgs{scan: pass, Kinds: scannedKinds, Limit: scanPage}
	err = sqlCandidates(args).Each(ctx, s.DB.Pool, func(c candidate) error {
		if len(copies) >= events.ErasePage && c.Ord != next {
			return nil
		}
		next = c.Ord
		if c.Body == nil {
			return nil
		}
		ev, err := wire.DecodeEvent(c.Body, wire.Limits{})
		if err != nil {
			return fmt.Errorf("decode stored event: %w", err)
		}
		if erased[personBehind(ev)] {
			copies = append(copies, c.Seq)
		}
		return nil
	})
	return copies, next, err
}

// personBehind returns the key of the person whose words ev holds, or zero if it holds nobody's words.
func personBehind(ev *nostr.Event) nostr.PubKey {
	field, isRecord := personFields[ev.Kind]
	if !isRecord {
		if by := kind.BylineOf(ev); ev.Kind == nostr.KindChat && by.Mark == kind.AssistantTag {
			return by.Person
		}
		return ev.PubKey
	}
	var content map[string]any
	_ = json.Unmarshal([]byte(ev.Content), &content) // an imported record can have another format
	if ev.Kind == nostr.KindSystemMessage && content["topic"] == nil && content["purpose"] == nil {
		return nostr.PubKey{} // the other notices have only keys, and tell the channel's members who had access
	}
	text, _ := content[field].(string)
	key, _ := nostr.ParsePubKey(text) // zero for a scheduled run or an expired approval
	return key
}
