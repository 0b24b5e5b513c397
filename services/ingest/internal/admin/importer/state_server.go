// Package importer applies the state that another system keeps outside its events: members, bans,
// channels, invites, workflows and repositories. It stores a digest of each applied record, from which
// the client finds the source's changes (ADR 50).
//
// A record never restores an item that was removed on this relay, or takes over an item that was created on it.
package importer

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"

	"github.com/jackc/pgx/v5"

	"github.com/apiary-relay/apiary/pkg/model/audit"
	"github.com/apiary-relay/apiary/pkg/model/tenant"
	"github.com/apiary-relay/apiary/pkg/nostr"
	"github.com/apiary-relay/apiary/pkg/nostr/wire"
	"github.com/apiary-relay/apiary/pkg/platform/commitlog"
	"github.com/apiary-relay/apiary/pkg/platform/fault"
	"github.com/apiary-relay/apiary/pkg/platform/postgres/stmt"
	"github.com/apiary-relay/apiary/pkg/platform/rpc/nostrpb"
	importerv1 "github.com/apiary-relay/apiary/proto/gen/apiary/importer/v1"
	"github.com/apiary-relay/apiary/services/ingest/internal/chat/channel"
	"github.com/apiary-relay/apiary/services/ingest/internal/write/events"
	"github.com/apiary-relay/apiary/services/ingest/internal/write/txn"
)

const (
	// maxItems limits the records or events in one request.
	maxItems = 500
	maxKeys  = 100
	pageSize = 5000
)

type listArgs struct {
	Community int64
	Source    string
	Type      int32
	Channel   string
	ID        string
	Limit     int
}

// The statements on imported_records use its primary key.
var sqlList = stmt.Query[listArgs, *importerv1.Record](`
SELECT type, channel, id, digest FROM ingest.imported_records
WHERE community_id = @community AND source = @source AND (type, channel, id) > (@type, @channel, @id)
ORDER BY type, channel, id LIMIT @limit`, stmt.Uses("imported_records_pkey"))

// whereRecord selects the record with the ID q.id.
const whereRecord = ` WHERE community_id = @community AND source = @source AND type = @type AND channel = @channel
    AND id = q.id`

type recordsArgs struct {
	Community tenant.ID
	Source    string
	Type      int32
	Channel   string
	IDs       []string
}

type knownRow struct{ Known, Local bool }

// sqlKnown returns a row for each of @ids, in their order.
var sqlKnown = stmt.Query[recordsArgs, knownRow](`
SELECT r.local IS NOT NULL AS known, r.local IS TRUE AS local FROM unnest(@ids::text[]) WITH ORDINALITY AS q (id, n)
LEFT JOIN LATERAL (SELECT local FROM ingest.imported_records` + whereRecord + ` OFFSET 0) AS r ON true ORDER BY q.n`)

var sqlForget = stmt.Exec[recordsArgs](`
DELETE FROM ingest.imported_records WHERE ctid = ANY (ARRAY(
    SELECT (SELECT ctid FROM ingest.imported_records` + whereRecord + `) FROM unnest(@ids::text[]) AS q (id)))`)

type rememberArgs struct {
	recordsArgs
	Digests [][]byte
	Local   []bool
}

var sqlRemember = stmt.Exec[rememberArgs](`
INSERT INTO ingest.imported_records (community_id, source, type, channel, id, digest, local)
SELECT @community, @source, @type, @channel, q.* FROM unnest(@ids::text[], @digests::bytea[], @local::boolean[]) AS q
ON CONFLICT (community_id, source, type, channel, id) DO UPDATE SET digest = excluded.digest`)

var sqlSourceEvent = stmt.Query3[tenant.ID, []byte, [][]byte, commitlog.JSON](`
SELECT e.body FROM ingest.events e
WHERE e.community_id = $1 AND e.id = $2 AND (e.channel_id IS NULL
    OR EXISTS (SELECT FROM ingest.channels_by_id($1, e.channel_id) AS c WHERE c.created_by = ANY ($3::bytea[])))`)

// StateServer implements importerv1.StateServiceServer.
type StateServer struct {
	importerv1.UnimplementedStateServiceServer

	DB *events.Store
}

// source is a validated importerv1.Source.
type source struct {
	community tenant.ID
	name      string
	keys      []nostr.PubKey
	origins   [][]byte // the created_by values of its channels
}

// parseSource validates a request with the given number of items.
func parseSource(s *importerv1.Source, items int) (*source, error) {
	switch {
	case s.GetName() == "", len(s.GetKeys()) == 0, len(s.GetKeys()) > maxKeys:
		return nil, fault.New(fault.Invalid, fmt.Sprintf("the source needs a name and 1 to %d keys", maxKeys))
	case items > maxItems:
		return nil, fault.New(fault.Invalid, fmt.Sprintf("too many items (maximum %d)", maxItems))
	}
	parsed := &source{community: tenant.ID(s.GetCommunity()), name: s.GetName()}
	for _, b := range s.GetKeys() {
		key, err := nostrpb.Fixed[nostr.PubKey](b, "key")
		if err != nil {
			return nil, err
		}
		parsed.keys = append(parsed.keys, key)
		parsed.origins = append(parsed.origins, channel.Origin(key))
	}
	return parsed, nil
}

// ListRecords implements importerv1.StateServiceServer.
func (s *StateServer) ListRecords(
	ctx context.Context, req *importerv1.ListRecordsRequest,
) (resp *importerv1.ListRecordsResponse, err error) {
	after := req.GetAfter()
	args := listArgs{
		Community: req.GetSource().GetCommunity(), Source: req.GetSource().GetName(),
		Type: int32(after.GetType()), Channel: after.GetChannel(), ID: after.GetId(), Limit: pageSize,
	}
	resp = &importerv1.ListRecordsResponse{}
	resp.Records, err = sqlList(args).All(ctx, s.DB.Pool)
	return resp, rpcError(err)
}

// ApplyRecords implements importerv1.StateServiceServer.
func (s *StateServer) ApplyRecords(
	ctx context.Context, req *importerv1.ApplyRecordsRequest,
) (*importerv1.ApplyRecordsResponse, error) {
	records := req.GetRecords()
	from, err := parseSource(req.GetSource(), len(records))
	if err != nil {
		return nil, err
	}
	resp := &importerv1.ApplyRecordsResponse{Results: make([]*importerv1.RecordResult, len(records))}
	for start := 0; start < len(records); {
		end := start + 1
		for end < len(records) && handlers[records[start].GetType()].silent && handlers[records[end].GetType()].silent {
			end++
		}
		if _, err := s.DB.Modify(ctx, from.community, nostr.PubKey{}, func(tx *txn.Tx) (err error) {
			for i := start; i < end && err == nil; {
				set := make([]*change, setLength(records[i:end]))
				for n := range set {
					resp.Results[i] = &importerv1.RecordResult{}
					set[n] = &change{Record: records[i], tx: tx, from: from, result: resp.Results[i]}
					i++
				}
				err = apply(ctx, set)
			}
			return err
		}); err != nil {
			return nil, rpcError(err)
		}
		start = end
	}
	return resp, nil
}

// change is a record that is being applied.
type change struct {
	*importerv1.Record

	tx     *txn.Tx
	from   *source
	result *importerv1.RecordResult
	// known is true if an earlier version of the record was applied.
	known bool
	// local is true if the item was here before the record's first version. The record is remembered only so
	// that it cannot restore the item. A handler sets it.
	local bool
	// key is the record's ID, if the handler is keyed.
	key nostr.PubKey
}

func (c *change) removed() bool { return len(c.GetDigest()) == 0 }

// rejection is the reason for which a handler did not apply a record. It does not end the transaction.
type rejection string

func (r rejection) Error() string { return string(r) }

// setLength returns how many of the first records are applied together. Those have a handler for sets, the same type
// and channel, and distinct IDs. Either all of them are removals or none is.
func setLength(records []*importerv1.Record) int {
	first := records[0]
	if handlers[first.GetType()].applySet == nil {
		return 1
	}
	seen := map[string]bool{}
	for i, r := range records {
		id := strings.ToLower(r.GetId())
		if seen[id] || r.GetType() != first.GetType() || r.GetChannel() != first.GetChannel() ||
			(len(r.GetDigest()) == 0) != (len(first.GetDigest()) == 0) {
			return i
		}
		seen[id] = true
	}
	return len(records)
}

// apply runs the handler of a set of records. For each, it stores the digest or sets the reason for a rejection.
func apply(ctx context.Context, set []*change) error {
	h, ok := handlers[set[0].GetType()]
	if !ok {
		return reject(set, rejection("the relay does not know this type of record; upgrade it"))
	}
	if h.keyed {
		parseRecordKeys(set)
	}
	if set = accepted(set); len(set) == 0 {
		return nil
	}
	rows, err := sqlKnown(recordsOf(set)).All(ctx, set[0].tx.Conn)
	if err != nil {
		return fmt.Errorf("look up imported records: %w", err)
	}
	for i, c := range set {
		c.known = rows[i].Known
		c.local = rows[i].Local
	}
	switch {
	case h.applySet != nil:
		err = h.applySet(ctx, set)
	case h.apply != nil:
		err = h.apply(ctx, set[0])
	}
	if err != nil {
		return reject(set, err)
	}
	return remember(ctx, accepted(set))
}

func parseRecordKeys(set []*change) {
	for _, c := range set {
		var err error
		if c.key, err = nostr.ParsePubKey(c.GetId()); err != nil { // one bad record must not stop the others
			c.result.Rejection = "invalid key"
		}
	}
}

// reject rejects all of set if err is a rejection, and otherwise returns err.
func reject(set []*change, err error) error {
	reason, ok := errors.AsType[rejection](err)
	if r, rejected := errors.AsType[*txn.RejectedError](err); rejected {
		reason = rejection(r.Error())
	} else if !ok {
		return err
	}
	for _, c := range set {
		c.result.Rejection = string(reason)
	}
	return nil
}

// accepted deletes the rejected records from set.
func accepted(set []*change) []*change {
	return slices.DeleteFunc(set, func(c *change) bool { return c.result.GetRejection() != "" })
}

func recordsOf(set []*change) recordsArgs {
	first := set[0]
	args := recordsArgs{
		Community: first.from.community, Source: first.from.name, Type: int32(first.GetType()), Channel: first.GetChannel(),
	}
	for _, c := range set {
		args.IDs = append(args.IDs, c.GetId())
	}
	return args
}

// remember stores the digests of applied records, or deletes those of removals.
func remember(ctx context.Context, set []*change) error {
	if len(set) == 0 {
		return nil
	}
	args := rememberArgs{recordsArgs: recordsOf(set)}
	if set[0].removed() {
		return set[0].tx.Run(ctx, "delete imported records", sqlForget(args.recordsArgs))
	}
	for _, c := range set {
		args.Digests = append(args.Digests, c.GetDigest())
		args.Local = append(args.Local, c.local)
	}
	return set[0].tx.Run(ctx, "store imported records", sqlRemember(args))
}

// EraseEvents implements importerv1.StateServiceServer.
func (s *StateServer) EraseEvents(
	ctx context.Context, req *importerv1.EraseEventsRequest,
) (*importerv1.EraseEventsResponse, error) {
	from, err := parseSource(req.GetSource(), len(req.GetIds()))
	if err != nil {
		return nil, err
	}
	resp := &importerv1.EraseEventsResponse{}
	for _, id := range req.GetIds() {
		var found bool
		if _, err := s.DB.Modify(ctx, from.community, nostr.PubKey{}, func(tx *txn.Tx) (err error) {
			found, err = erase(ctx, tx, from, id)
			return err
		}); err != nil {
			return nil, rpcError(err)
		}
		if found {
			resp.Erased++
		}
	}
	return resp, nil
}

func erase(ctx context.Context, tx *txn.Tx, from *source, id []byte) (found bool, err error) {
	var raw commitlog.JSON
	switch err := sqlSourceEvent(tx.Community, id, from.origins).Scan(ctx, tx.Conn, &raw); {
	case errors.Is(err, pgx.ErrNoRows):
		return false, nil
	case err != nil:
		return false, fmt.Errorf("look up event: %w", err)
	}
	ev, err := wire.DecodeEvent(raw, wire.Limits{})
	if err != nil {
		return false, fmt.Errorf("decode stored event: %w", err)
	}
	h, _ := ev.Channel()
	tx.Erase(ev)
	tx.Audit(audit.EventDeleted, audit.Event(ev.ID).In(h).With("cause", "import"))
	return true, nil
}

func rpcError(err error) error {
	if errors.Is(err, txn.ErrNoCommunity) {
		return fault.Wrap(fault.NotFound, "community not found", err)
	}
	if rejected, ok := errors.AsType[*txn.RejectedError](err); ok {
		return fault.Wrap(rejected.Verdict.Reason, rejected.Error(), err)
	}
	return txn.RPCError(err, "reach the database")
}
