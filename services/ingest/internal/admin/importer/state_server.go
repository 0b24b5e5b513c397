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

	"github.com/jackc/pgx/v5"

	"github.com/apiary-relay/apiary/pkg/model/tenant"
	"github.com/apiary-relay/apiary/pkg/nostr"
	"github.com/apiary-relay/apiary/pkg/nostr/wire"
	"github.com/apiary-relay/apiary/pkg/platform/commitlog"
	"github.com/apiary-relay/apiary/pkg/platform/fault"
	"github.com/apiary-relay/apiary/pkg/platform/postgres/stmt"
	"github.com/apiary-relay/apiary/pkg/platform/rpc/nostrpb"
	importerv1 "github.com/apiary-relay/apiary/proto/gen/apiary/importer/v1"
	"github.com/apiary-relay/apiary/services/ingest/internal/chat/channel"
	"github.com/apiary-relay/apiary/services/ingest/internal/write/audit"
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

const whereRecord = ` WHERE community_id = @community AND source = @source AND type = @type AND channel = @channel
    AND id = @id`

type recordArgs struct {
	Community tenant.ID
	Source    string
	Type      int32
	Channel   string
	ID        string
}

type knownRow struct{ Known, Local bool }

var sqlKnown = stmt.Query[recordArgs, knownRow](`
SELECT count(*) > 0 AS known, bool_or(local) IS TRUE AS local FROM ingest.imported_records` + whereRecord)

var sqlForget = stmt.Exec[recordArgs](`DELETE FROM ingest.imported_records` + whereRecord)

type rememberArgs struct {
	recordArgs
	Digest []byte
	Local  bool
}

var sqlRemember = stmt.Exec[rememberArgs](`
INSERT INTO ingest.imported_records (community_id, source, type, channel, id, digest, local)
VALUES (@community, @source, @type, @channel, @id, @digest, @local)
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
			for i := start; i < end && err == nil; i++ {
				result := &importerv1.RecordResult{}
				resp.Results[i] = result
				result.Rejection, err = apply(ctx, &change{Record: records[i], tx: tx, from: from, result: result})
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

// apply runs the record's handler and stores its digest, or returns the reason for a rejection.
func apply(ctx context.Context, c *change) (reason string, err error) {
	h, ok := handlers[c.GetType()]
	if !ok {
		return "the relay does not know this type of record; upgrade it", nil
	}
	if h.keyed {
		if c.key, err = nostr.ParsePubKey(c.GetId()); err != nil {
			return "invalid key", nil //nolint:nilerr // one bad record must not stop the others
		}
	}
	args := recordArgs{
		Community: c.from.community, Source: c.from.name, Type: int32(c.GetType()), Channel: c.GetChannel(), ID: c.GetId(),
	}
	row, err := sqlKnown(args).One(ctx, c.tx.Conn)
	if err != nil {
		return "", fmt.Errorf("look up imported record: %w", err)
	}
	c.known = row.Known
	c.local = row.Local
	if h.apply != nil {
		err = h.apply(ctx, c)
	}
	if r, ok := errors.AsType[rejection](err); ok {
		return string(r), nil
	}
	if r, ok := errors.AsType[*txn.RejectedError](err); ok {
		return r.Error(), nil
	}
	switch {
	case err != nil:
		return "", err
	case c.removed():
		return "", c.tx.Run(ctx, "delete imported record", sqlForget(args))
	}
	remember := rememberArgs{recordArgs: args, Digest: c.GetDigest(), Local: c.local}
	return "", c.tx.Run(ctx, "store imported record", sqlRemember(remember))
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
