package importer

import (
	"context"
	"errors"
	"fmt"
	"slices"

	"github.com/jackc/pgx/v5"

	"github.com/apiary-relay/apiary/pkg/model/access"
	"github.com/apiary-relay/apiary/pkg/model/gitrepo"
	"github.com/apiary-relay/apiary/pkg/model/tenant"
	"github.com/apiary-relay/apiary/pkg/nostr"
	"github.com/apiary-relay/apiary/pkg/nostr/wire"
	"github.com/apiary-relay/apiary/pkg/platform/postgres/stmt"
	"github.com/apiary-relay/apiary/services/ingest/internal/automation/repos"
	"github.com/apiary-relay/apiary/services/ingest/internal/automation/workflows"
	"github.com/apiary-relay/apiary/services/ingest/internal/chat/channel"
	"github.com/apiary-relay/apiary/services/ingest/internal/chat/later"
)

type channelArgs struct {
	Community tenant.ID
	H         string
	Origins   [][]byte
}

type channelRow struct {
	ID       int64
	Imported bool
	Direct   bool
	Private  bool
}

var sqlChannel = stmt.Query[channelArgs, channelRow](`
SELECT c.id, c.created_by = ANY (@origins::bytea[]) AS imported, c.type = 'dm' AS direct,
    c.visibility = 'private' AS private
FROM ingest.channels c
WHERE c.community_id = @community AND c.h = @h AND c.deleted_at IS NULL`)

var sqlStored = stmt.Query2[tenant.ID, nostr.ID, bool](`
SELECT EXISTS (SELECT FROM ingest.events_by_id($1, $2) AS e WHERE ` + access.Live("$1", "e", access.DatabaseTime) + `)`)

const (
	errNoChannel      rejection = "its channel was not imported"
	errForeignChannel rejection = "a channel with this ID exists here and did not come from the source"
)

// sourceChannel is a channel that came from the source.
type sourceChannel struct {
	id              int64
	direct, private bool
}

// channel finds channel h. It returns errNoChannel or errForeignChannel unless h came from the source.
func (c *change) channel(ctx context.Context, h string) (ch sourceChannel, err error) {
	var row channelRow
	args := channelArgs{Community: c.tx.Community, H: h, Origins: c.from.origins}
	err = sqlChannel(args).Scan(ctx, c.tx.Conn, &row)
	ch.id = row.ID
	ch.direct = row.Direct
	ch.private = row.Private
	switch {
	case errors.Is(err, pgx.ErrNoRows):
		return ch, errNoChannel
	case err != nil:
		return ch, fmt.Errorf("read channel: %w", err)
	case !row.Imported:
		return ch, errForeignChannel
	}
	return ch, nil
}

func (c *change) events() (list []*nostr.Event, err error) {
	for _, raw := range c.GetEvents() {
		ev, err := wire.DecodeEvent(raw, wire.Limits{})
		if err != nil {
			return nil, errMalformed
		}
		list = append(list, ev)
	}
	if len(list) == 0 {
		return nil, errMalformed
	}
	return list, nil
}

// storedEvent returns the record's event, which must be stored.
func (c *change) storedEvent(ctx context.Context) (*nostr.Event, error) {
	list, err := c.events()
	if err != nil {
		return nil, err
	}
	var stored bool
	if err := sqlStored(c.tx.Community, list[0].ID).Scan(ctx, c.tx.Conn, &stored); err != nil {
		return nil, fmt.Errorf("look up event: %w", err)
	}
	if !stored {
		return nil, rejection("its event was rejected, or was replaced or deleted here")
	}
	return list[0], nil
}

func applyChannel(ctx context.Context, c *change) error {
	_, err := c.channel(ctx, c.GetChannel())
	missing := errors.Is(err, errNoChannel)
	switch {
	case missing && c.removed():
		return nil
	case missing && c.known:
		return errRemovedHere
	case errors.Is(err, errForeignChannel) && c.GetCreateOnly() && !c.removed(): // Import compares the readers
	case err != nil && !missing:
		return err
	case c.removed():
		return channel.ImportDeletion(ctx, c.tx, c.GetChannel())
	}
	state, err := c.events()
	if err != nil {
		return err
	}
	if state[0].DTag() != c.GetChannel() || !slices.Contains(c.from.keys, state[0].PubKey) {
		return errMalformed
	}
	source, v := channel.ParseState(state)
	switch {
	case !v.Accepted():
		return rejection(v.Message)
	case !missing && !c.GetCreateOnly():
		return source.Update(ctx, c.tx)
	}
	id, created, err := source.Import(ctx, c.tx)
	if err != nil {
		return err
	}
	if created {
		channel.ImportPins(c.tx, state)
	}
	c.result.Channel = id
	c.result.Created = created
	return nil
}

func applyHidden(ctx context.Context, c *change) error {
	_, err := c.channel(ctx, c.GetChannel())
	if c.removed() && errors.As(err, new(rejection)) {
		return nil
	} else if err != nil {
		return err
	}
	return channel.ImportHidden(ctx, c.tx, c.GetChannel(), c.key, !c.removed())
}

func applyPin(ctx context.Context, c *change) error {
	_, err := c.channel(ctx, c.GetChannel())
	if c.removed() && errors.As(err, new(rejection)) {
		return nil
	} else if err != nil {
		return err
	}
	return channel.ImportPin(ctx, c.tx, c.GetChannel(), nostr.ID(c.key), !c.removed())
}

// applyScheduled cancels a message by erasing its instruction. A message that its author has changed here has another
// instruction, and stays.
func applyScheduled(ctx context.Context, c *change) error {
	if c.removed() {
		_, err := erase(ctx, c.tx, c.from, c.key[:])
		return err
	}
	ev, err := c.storedEvent(ctx)
	if err != nil {
		return err
	}
	ch, err := c.channel(ctx, c.GetChannel())
	if err != nil {
		return err
	}
	return later.Import(ctx, c.tx, ev, ch.id)
}

// applyWorkflow ignores a removal, because a workflow ends with its event.
func applyWorkflow(ctx context.Context, c *change) error {
	if c.removed() {
		return nil
	}
	ev, err := c.storedEvent(ctx)
	if err != nil {
		return err
	}
	h, _ := ev.Channel()
	ch, err := c.channel(ctx, h)
	if err != nil {
		return err
	}
	return workflows.Import(ctx, c.tx, ev, ch.id, c.GetSecretHash(), c.GetDisabled())
}

func applyRepository(ctx context.Context, c *change) error {
	if c.removed() {
		return removeRepository(ctx, c)
	}
	ev, err := c.storedEvent(ctx)
	if err != nil {
		return err
	}
	a, err := gitrepo.ParseAnnouncement(ev)
	if err != nil {
		return rejection(err.Error())
	}
	if a.Name != c.GetId() {
		return errMalformed
	}
	ch, err := c.channel(ctx, a.Channel)
	if err != nil {
		return err
	}
	return repos.Import(ctx, c.tx, ev, a, ch.id, c.known)
}

// removeRepository spares a repository in a local channel. It was moved there, or has taken the name.
func removeRepository(ctx context.Context, c *change) error {
	h, err := repos.ChannelOf(ctx, c.tx, c.GetId())
	if err != nil || !c.known {
		return err
	}
	switch _, err := c.channel(ctx, h); {
	case errors.Is(err, errForeignChannel):
		return rejection("the repository stays, because its channel did not come from the source")
	case err != nil && !errors.Is(err, errNoChannel):
		return err
	}
	return repos.ImportDeletion(ctx, c.tx, c.GetId())
}
