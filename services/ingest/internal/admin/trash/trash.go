// Package trash lists, restores and erases the channels, messages, files and repositories that people have
// deleted (ADR 205). An item stays in its own table, where the package that owns it has hidden it.
package trash

import (
	"cmp"
	"context"
	"errors"
	"fmt"

	"github.com/jackc/pgx/v5"

	"github.com/apiary-relay/apiary/pkg/api"
	"github.com/apiary-relay/apiary/pkg/api/errcode"
	"github.com/apiary-relay/apiary/pkg/model/access"
	"github.com/apiary-relay/apiary/pkg/model/audit"
	"github.com/apiary-relay/apiary/pkg/model/tenant"
	"github.com/apiary-relay/apiary/pkg/nostr"
	"github.com/apiary-relay/apiary/pkg/nostr/blossom"
	"github.com/apiary-relay/apiary/pkg/nostr/wire"
	"github.com/apiary-relay/apiary/pkg/platform/commitlog"
	"github.com/apiary-relay/apiary/pkg/platform/fault"
	"github.com/apiary-relay/apiary/pkg/platform/httpapi"
	"github.com/apiary-relay/apiary/pkg/platform/postgres/stmt"
	"github.com/apiary-relay/apiary/services/ingest/internal/admin/communities"
	"github.com/apiary-relay/apiary/services/ingest/internal/admin/moderation"
	"github.com/apiary-relay/apiary/services/ingest/internal/automation/repos"
	"github.com/apiary-relay/apiary/services/ingest/internal/chat/channel"
	"github.com/apiary-relay/apiary/services/ingest/internal/write/events"
	"github.com/apiary-relay/apiary/services/ingest/internal/write/txn"
)

var (
	sqlUnderHold = stmt.Query1[tenant.ID, bool](`SELECT legal_hold FROM ingest.communities WHERE id = $1`)

	sqlRestoreFile = stmt.Query2[tenant.ID, []byte, bool](`SELECT media.restore_blob($1, $2)`)
	sqlEraseFile   = stmt.Query2[tenant.ID, []byte, bool](`SELECT media.erase_blob($1, $2)`)
	sqlBlockFile   = stmt.Exec3[tenant.ID, []byte, nostr.PubKey](`SELECT media.block_blob($1, $2, $3)`)

	sqlPosition = stmt.Query2[tenant.ID, nostr.ID, int64](`SELECT seq FROM ingest.events_by_id($1, $2)`)

	sqlMessage = stmt.Query2[tenant.ID, nostr.ID, commitlog.JSON](`
SELECT e.body FROM ingest.events_by_id($1, $2) AS e CROSS JOIN ingest.banned_events_by_id($1, $2) AS b
WHERE ` + access.Hidden("e"))
)

// sqlChannelDeleted reports whether message $2 or repository $3 is in a channel that nobody can open.
var sqlChannelDeleted = stmt.Query3[tenant.ID, nostr.ID, string, bool](`
SELECT EXISTS (SELECT FROM (
    SELECT channel_id FROM ingest.events_by_id($1, $2)
    UNION ALL SELECT channel_id FROM media.repositories WHERE community_id = $1 AND name = $3 OFFSET 0) AS i
WHERE i.channel_id IS NOT NULL
    AND NOT EXISTS (SELECT FROM ingest.channels_by_id($1, i.channel_id) AS c WHERE c.deleted_at IS NULL))`)

var (
	errNotFound = fault.New(fault.NotFound, "the trash has no such item; it may have been restored or erased")
	errType     = fault.New(fault.Invalid, "type must be channel, message, file or repository")
	errHash     = fault.New(fault.Invalid, "a file's ID must be its SHA-256, in 64 hex digits")
	errHeld     = fault.New(fault.Restricted,
		"the community is under a legal hold, so nothing can be erased until the operator turns legal_hold off").
		WithCode(errcode.RecordsKept)
)

// Server implements the operator's operations on the trash, and its sweep. It is safe for concurrent use, also by
// multiple replicas.
type Server struct {
	DB          *events.Store
	Communities *communities.Store
}

// Handle registers the operations.
func (s *Server) Handle(m *httpapi.Mux) {
	m.Handle(api.ListTrash, s.List)
	m.Handle(api.RestoreTrash, s.Restore)
	m.Handle(api.EraseTrash, s.Erase)
}

// Restore implements api.RestoreTrash.
func (s *Server) Restore(ctx context.Context, c httpapi.Caller, in api.TrashRequest) (out api.Restored, err error) {
	err = s.modify(ctx, c, in, func(tx *txn.Tx) (err error) {
		out.Warning, err = restore(ctx, tx, in.TrashRef)
		return err
	})
	return out, err
}

// Erase implements api.EraseTrash.
func (s *Server) Erase(ctx context.Context, c httpapi.Caller, in api.TrashRequest) (out api.TrashErased, err error) {
	err = s.modify(ctx, c, in, func(tx *txn.Tx) (err error) {
		if held, err := sqlUnderHold(tx.Community).One(ctx, tx.Conn); err != nil || held {
			return cmp.Or[error](err, errHeld)
		}
		if in.Type != api.TrashFile {
			return erase(ctx, tx, in.TrashRef)
		}
		out.Warning, err = blockAndErase(ctx, tx, in.TrashRef)
		return err
	})
	return out, err
}

// blockAndErase erases any file. It also blocks one that has already gone with its message, because its
// uploader could send it again.
func blockAndErase(ctx context.Context, tx *txn.Tx, file api.TrashRef) (warning string, err error) {
	hash, err := blossom.ParseHash(file.ID)
	if err != nil {
		return "", errHash
	}
	if err := tx.Run(ctx, "block file", sqlBlockFile(tx.Community, hash[:], tx.Actor)); err != nil {
		return "", err
	}
	tx.Audit(audit.BlobBlocked, auditObject(file))
	if err := erase(ctx, tx, file); !errors.Is(err, pgx.ErrNoRows) {
		return "", err
	}
	return "the hash is now blocked, but no stored file had it; unless the file was already erased with its " +
		"message, use the hash in the file's URL", nil
}

// modify runs fn under the community lock. fn returns pgx.ErrNoRows for an item that is not in the trash.
func (s *Server) modify(ctx context.Context, c httpapi.Caller, in api.TrashRequest, fn func(*txn.Tx) error) error {
	community, err := s.Communities.Resolve(ctx, in.CommunityRef)
	if err != nil {
		return err
	}
	_, err = s.DB.Modify(ctx, community, c.PubKey, fn)
	if errors.Is(err, pgx.ErrNoRows) {
		return errNotFound
	}
	return err
}

func restore(ctx context.Context, tx *txn.Tx, item api.TrashRef) (warning string, err error) {
	tx.Audit(audit.TrashRestored, auditObject(item))
	switch item.Type {
	case api.TrashChannel:
		ch, err := channel.Restore(ctx, tx, item.ID)
		if err == nil && ch.Members == 0 {
			return `all of its members have left; see "apiary community ownerless"`, nil
		}
		return "", err
	case api.TrashMessage:
		ev, err := readMessage(ctx, tx, item.ID)
		if err != nil {
			return "", err
		}
		if err := moderation.RestoreEvent(ctx, tx, ev); err != nil {
			return "", err
		}
		return checkChannel(ctx, tx, ev.ID, "")
	case api.TrashFile:
		return "", changeFile(ctx, tx, sqlRestoreFile, item.ID)
	case api.TrashRepository:
		if announced, err := repos.Restore(ctx, tx, item.ID); err != nil || !announced {
			return "clients do not list it until its owner or an admin adopts it", err
		}
		return checkChannel(ctx, tx, nostr.ID{}, item.ID)
	}
	return "", errType
}

func erase(ctx context.Context, tx *txn.Tx, item api.TrashRef) error {
	tx.Audit(audit.TrashErased, auditObject(item))
	switch item.Type {
	case api.TrashChannel:
		return channel.Erase(ctx, tx, item.ID, repos.EraseWithChannel)
	case api.TrashMessage:
		return eraseMessage(ctx, tx, item.ID)
	case api.TrashFile:
		return changeFile(ctx, tx, sqlEraseFile, item.ID)
	case api.TrashRepository:
		return repos.Erase(ctx, tx, item.ID)
	}
	return errType
}

func eraseMessage(ctx context.Context, tx *txn.Tx, id string) error {
	ev, err := readMessage(ctx, tx, id)
	if err != nil {
		return err
	}
	seq, err := sqlPosition(tx.Community, ev.ID).One(ctx, tx.Conn)
	if err != nil {
		return fmt.Errorf("find hidden event: %w", err)
	}
	tx.Erase(ev)
	return tx.Run(ctx, "erase uploads", events.EraseUploads(tx.Community, []int64{seq}))
}

func auditObject(item api.TrashRef) audit.Object {
	switch item.Type {
	case api.TrashChannel:
		return audit.Channel(item.ID)
	case api.TrashMessage:
		return audit.Object{Type: "event", ID: item.ID}
	case api.TrashFile:
		hash, _ := blossom.ParseHash(item.ID) // changeFile fails the transaction for a malformed one
		return audit.Object{Type: "blob", ID: hash.AuditID()}
	default:
		return audit.Object{Type: string(item.Type), ID: item.ID}
	}
}

func checkChannel(ctx context.Context, tx *txn.Tx, message nostr.ID, repository string) (warning string, err error) {
	deleted, err := sqlChannelDeleted(tx.Community, message, repository).One(ctx, tx.Conn)
	if deleted {
		warning = "nobody can read it, because its channel is deleted too"
	}
	return warning, err
}

func readMessage(ctx context.Context, tx *txn.Tx, text string) (*nostr.Event, error) {
	id, err := nostr.ParseID(text)
	if err != nil {
		return nil, fault.New(fault.Invalid, "a message's ID must have 64 hex digits")
	}
	body, err := sqlMessage(tx.Community, id).One(ctx, tx.Conn)
	if err != nil {
		return nil, fmt.Errorf("read hidden event: %w", err)
	}
	return wire.DecodeEvent(body, wire.Limits{})
}

func changeFile(ctx context.Context, tx *txn.Tx, change func(tenant.ID, []byte) *stmt.Rows[bool], text string) error {
	hash, err := blossom.ParseHash(text)
	if err != nil {
		return errHash
	}
	if found, err := change(tx.Community, hash[:]).One(ctx, tx.Conn); err != nil || !found {
		return fmt.Errorf("change hidden file: %w", cmp.Or(err, pgx.ErrNoRows))
	}
	return nil
}
