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
	// scanPage is the number of log positions that one query examines.
	scanPage = 2000
	// scanKeys is the maximum number of keys that share a pass over the log.
	scanKeys = 10_000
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

// scan is a pass over a community's log for the copies of some keys.
type scan struct {
	Community tenant.ID
	Seq       int64
	Keys      [][]byte
}

// sqlScans returns the most advanced pass of up to $1 communities. The keys that are erased during a pass share the
// next one, so any number of erasures delays another by one pass at most.
var sqlScans = stmt.Query2[int, int, scan](`
SELECT community_id AS community, seq, (array_agg(pubkey))[:$2] AS keys FROM (
    SELECT *, max(seq) OVER (PARTITION BY community_id) AS furthest FROM ingest.erasures) AS e
WHERE seq = furthest GROUP BY community_id, seq LIMIT $1`, stmt.Scans("erasures"))

type candidatesArgs struct {
	scan
	Kinds []nostr.Kind
	Limit int
}

type candidate struct {
	Seq int64
	// Body is nil if the event cannot be a copy.
	Body commitlog.JSON
}

var sqlCandidates = stmt.Query[candidatesArgs, candidate](`
SELECT e.seq, CASE WHEN e.kind = ANY (@kinds::integer[]) OR `+isAssistantMessage+` THEN e.body END AS body
FROM ingest.events e WHERE e.community_id = @community AND e.seq > @seq ORDER BY e.seq LIMIT @limit`,
	stmt.Uses("events_pkey"))

var sqlEventsAt = stmt.Query2[tenant.ID, []int64, events.Row](`
SELECT $1::bigint AS community_id, e.body FROM unnest($2::bigint[]) AS q (seq)
CROSS JOIN ingest.events_by_seq($1, q.seq) AS e`)

type advanceArgs struct {
	scan
	Next int64
}

// whereScan matches no row if another replica has advanced the pass.
const whereScan = ` WHERE community_id = @community AND pubkey = ANY (@keys::bytea[]) AND seq = @seq`

var sqlAdvance = stmt.Exec[advanceArgs](`UPDATE ingest.erasures SET seq = @next`+whereScan,
	stmt.ScansCommunity("erasures"))

var sqlFinish = stmt.Exec[scan](`DELETE FROM ingest.erasures`+whereScan, stmt.ScansCommunity("erasures"))

// SweepCopies searches one page of the log in each of up to limit communities, and erases the relay-signed copies
// of what erased people wrote. No index finds those copies. It pauses after each page, and returns the number of
// communities, so 0 means that no work remains.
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
	if len(copies) > 0 {
		if _, err := s.DB.EraseSelected(ctx, pass.Community, sqlEventsAt(pass.Community, copies)); err != nil {
			return err
		}
	}
	progress := sqlAdvance(advanceArgs{scan: pass, Next: next})
	if next == pass.Seq {
		progress = sqlFinish(pass)
	}
	_, err = progress.Exec(ctx, s.DB.Pool)
	return err
}

// findCopies returns the positions of up to events.VanishPage copies, and the last position that it has examined.
func (s *Server) findCopies(ctx context.Context, pass scan) (copies []int64, next int64, err error) {
	erased := map[nostr.PubKey]bool{}
	for _, key := range pass.Keys {
		erased[nostr.PubKey(key)] = true
	}
	next = pass.Seq
	args := candidatesArgs{scan: pass, Kinds: scannedKinds, Limit: scanPage}
	err = sqlCandidates(args).Each(ctx, s.DB.Pool, func(c candidate) error {
		if len(copies) == events.VanishPage {
			return nil
		}
		next = c.Seq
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
