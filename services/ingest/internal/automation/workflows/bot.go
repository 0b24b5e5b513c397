package workflows

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"slices"
	"uuid"

	"github.com/jackc/pgx/v5"

	"github.com/apiary-relay/apiary/pkg/api/errcode"
	"github.com/apiary-relay/apiary/pkg/model/access"
	"github.com/apiary-relay/apiary/pkg/model/tenant"
	"github.com/apiary-relay/apiary/pkg/model/workflow"
	"github.com/apiary-relay/apiary/pkg/nostr"
	"github.com/apiary-relay/apiary/pkg/platform/postgres/stmt"
	"github.com/apiary-relay/apiary/services/ingest/internal/write/policy"
	"github.com/apiary-relay/apiary/services/ingest/internal/write/txn"
)

type inChannelArgs struct {
	Community tenant.ID
	ID        uuid.UUID
	H         string
	Person    nostr.PubKey
}

type inChannelRow struct {
	Key                    uuid.UUID
	ChannelID              int64
	Owner                  nostr.PubKey
	Version                nostr.ID
	SecretHash, SigningKey []byte
	OwnedByBot             bool
	// Manages is true if the person may move or change the workflow.
	Manages bool
	// Authors are the people who can have chosen the workflow's servers. AuthorLeft is true if it may no longer pass
	// messages on for one of them.
	Authors    [][]byte
	AuthorLeft bool
	Source     string
}

// sqlInChannel finds a workflow in channel @h, if @person can read that channel.
var sqlInChannel = stmt.Query[inChannelArgs, inChannelRow](`
SELECT d.key, d.channel_id, d.owner, d.version, d.secret_hash, d.signing_key,
    `+access.Bot("@community", "d.owner")+` AS owned_by_bot,
    workflow.manages(@community, d.channel_id, d.owner, @person) AS manages,
    array_remove(array_prepend(a.author, a.coauthors), NULL) AS authors,
    workflow.absent_author(@community, d.channel_id, a.author, a.coauthors) IS NOT NULL AS author_left,
    (SELECT v.source FROM workflow.versions v WHERE v.definition = d.key AND v.version = d.version)
FROM workflow.live_definitions d CROSS JOIN LATERAL (
    SELECT coalesce(forwards_for, CASE WHEN NOT `+access.Bot("@community", "d.owner")+` THEN owner END) AS author,
        coauthors
    FROM workflow.definitions WHERE key = d.key AND community_id = @community OFFSET 0) AS a
WHERE d.community_id = @community AND d.id = @id AND d.h = @h
    AND workflow.channel_role(@community, d.channel_id, @person, false) IS NOT NULL
ORDER BY d.owner <> @person, d.created_at LIMIT 1`, stmt.Uses("definitions_id"))

type giveToBotArgs struct {
	Community tenant.ID
	Key       uuid.UUID
	Version   nostr.ID
	Bot       nostr.PubKey
	// Issuer is nil if the issuer of the workflow's secrets stays the same.
	Issuer *nostr.PubKey
	// Authors is as in inChannelRow, or nil if the workflow passes no messages on.
	Authors [][]byte
}

// sqlGiveToBot expires the former owner's event. If that was the bot's, the new one replaces it anyway.
var sqlGiveToBot = stmt.Exec[giveToBotArgs](`
WITH expired AS (
    UPDATE ingest.events SET expires_at = ` + access.EraseNow + `
    WHERE community_id = @community AND id = @version AND pubkey <> @bot)
UPDATE workflow.definitions d SET owner = @bot, forwards_for = (@authors::bytea[])[1],
    coauthors = coalesce((@authors::bytea[])[2:], '{}'),
    issued_by = coalesce(@issuer, d.issued_by,
        CASE WHEN NOT ` + access.Bot("@community", "d.owner") + ` THEN d.owner END)
WHERE d.key = @key AND d.community_id = @community`)

// sqlOwnsNamesake reports whether bot @bot has a workflow with ID @id other than @key.
var sqlOwnsNamesake = stmt.Query[namesakeArgs, bool](`
SELECT EXISTS (SELECT FROM workflow.definitions WHERE id = @id AND community_id = @community
    AND owner IS NOT DISTINCT FROM @bot AND key IS DISTINCT FROM @key)`, stmt.Uses("definitions_id"))

type namesakeArgs struct {
	Community tenant.ID
	ID, Key   uuid.UUID
	Bot       nostr.PubKey
}

// sqlForgetForwarder must not set NULL, which would resume the workflows.
var sqlForgetForwarder = stmt.Exec2[tenant.ID, nostr.PubKey](`
UPDATE workflow.definitions SET forwards_for = '', coauthors = array_remove(coauthors, $2)
WHERE community_id = $1 AND public.whole_community(community_id)
    AND array_position(array_prepend(forwards_for, coauthors), $2) > 0`,
	stmt.ScansCommunity("definitions"))

func forgetForwarder(ctx context.Context, tx *txn.Tx) error {
	return tx.Run(ctx, "forget workflows' author", sqlForgetForwarder(tx.Community, tx.Actor))
}

// forwardsMessages reports whether d can send what people write in its channel to a server. The relay cannot tell who
// reads it there. The workflow service checks the recipient of each direct message itself.
func forwardsMessages(d *workflow.Definition) bool { return d.On.IsEvent() && d.CallsWebhooks() }

const authorLeftWarning = "the workflow stays stopped, because it sends this channel's messages to servers that were " +
	"chosen by someone who can no longer read them; check those servers, and move it to the bot again"

// ReviewTag marks a bot's definition that a person has moved without giving a source or asking for new secrets.
const ReviewTag = "reviewed"

// authorsAfter returns the people for whom the workflow passes messages on once the person by has saved ev, and whether
// that stops it. An edit can keep the servers that others chose, so it only adds an author. Moving a bot's workflow
// again is the one way to replace them. Applying the same source is not, because scripts do that.
func (row inChannelRow) authorsAfter(ev *nostr.Event, by nostr.PubKey) (authors [][]byte, stopped bool) {
	isAuthor := slices.ContainsFunc(row.Authors, func(key []byte) bool { return bytes.Equal(key, by[:]) })
	switch {
	case len(row.Authors) == 0, row.OwnedByBot && ev.Tags.Count(ReviewTag) > 0:
		return [][]byte{by[:]}, false
	case ev.Content != row.Source && !isAuthor:
		return append(row.Authors, by[:]), row.AuthorLeft
	}
	return row.Authors, row.AuthorLeft
}

// saveForOwner executes kind 30620, whether a person or a bot has signed it. A bot's token cannot publish that kind.
// The relay signs it for the person in the origin, who has called api.MoveWorkflow.
func saveForOwner(ctx context.Context, tx *txn.Tx, s save) (policy.Verdict, error) {
	// Nothing may keep an owner from stopping a stored workflow, or from replacing its secrets.
	if err := s.definition.Unset(); err != nil && s.definition.Enabled && tx.Event.Tags.Count("rotate-secrets") == 0 {
		return policy.Invalid(err.Error()), nil
	}
	byBot, err := tx.IsBot(ctx, tx.Actor)
	if err != nil {
		return policy.Verdict{}, err
	}
	args := inChannelArgs{Community: tx.Community, ID: s.id, H: tx.Channel, Person: tx.Actor}
	if byBot {
		args.Person = tx.Origin.Last().Person
	}
	row, err := sqlInChannel(args).One(ctx, tx.Conn)
	expected, _ := tx.Event.Tags.First(nostr.RevisionTag)
	switch {
	case err != nil && !errors.Is(err, pgx.ErrNoRows):
		return policy.Verdict{}, fmt.Errorf("read workflow: %w", err)
	case !byBot && row.OwnedByBot:
		return policy.Restricted(`this workflow belongs to a bot; change it with "apiary workflow apply" or the web app`), nil
	case !byBot:
		return saveWorkflow(ctx, tx, s)
	case !row.Manages:
		return policy.Restricted("only the channel's owners and admins may change a bot's workflow").
			WithCode(errcode.ChannelAdminRequired), nil
	case expected != row.Version.String():
		return policy.Invalid("conflict: workflow changed since it was loaded").WithCode(errcode.StaleVersion), nil
	}
	if v, err := s.checkRivals(ctx, tx, row); err != nil || !v.Accepted() {
		return v, err
	}
	return s.giveToBot(ctx, tx, row, args.Person)
}

// checkRivals rejects a command that another workflow in the channel has. It also rejects an ID that another of the
// bot's workflows has, because the new event would replace that one's, even in a hidden channel.
func (s save) checkRivals(ctx context.Context, tx *txn.Tx, row inChannelRow) (policy.Verdict, error) {
	namesake := namesakeArgs{Community: tx.Community, ID: s.id, Key: row.Key, Bot: tx.Actor}
	switch taken, err := sqlOwnsNamesake(namesake).One(ctx, tx.Conn); {
	case err != nil:
		return policy.Verdict{}, fmt.Errorf("read bot's workflows: %w", err)
	case taken:
		return policy.Invalid("the bot has another workflow with this ID; choose another bot"), nil
	case s.command() == "":
		return policy.Verdict{}, nil
	}
	args := commandTakenArgs{Community: tx.Community, Channel: row.ChannelID, Command: s.command(), Key: row.Key}
	switch rivals, err := sqlCommandTaken(args).All(ctx, tx.Conn); {
	case err != nil:
		return policy.Verdict{}, fmt.Errorf("read commands: %w", err)
	case len(rivals) > 0:
		return s.commandTaken(rivals[0]), nil
	}
	return policy.Verdict{}, nil
}

// giveToBot saves the definition under the existing row, so that the workflow keeps its URL and its runs.
func (s save) giveToBot(ctx context.Context, tx *txn.Tx, row inChannelRow, by nostr.PubKey) (policy.Verdict, error) {
	args := giveToBotArgs{Community: tx.Community, Key: row.Key, Version: row.Version, Bot: tx.Actor}
	stored := secrets{webhookHash: row.SecretHash, signingKey: row.SigningKey}
	if tx.Event.Tags.Count("rotate-secrets") > 0 {
		stored = secrets{}
	}
	cleared := !row.OwnedByBot && row.Owner != by
	if cleared { // as in takeOver
		stored.signingKey = nil
	}
	hasNone := stored.webhookHash == nil && stored.signingKey == nil
	response := stored.generate(s.definition)
	if hasNone || response["webhook_secret"] != nil {
		args.Issuer = &by
	}
	var warnings []string
	if forwardsMessages(s.definition) {
		authors, stopped := row.authorsAfter(tx.Event, by)
		args.Authors = authors
		if stopped {
			warnings = append(warnings, authorLeftWarning)
		}
	}
	if cleared {
		if err := tx.Run(ctx, "take over workflow", sqlTakeOver(row.Key, tx.Actor)); err != nil {
			return policy.Verdict{}, err
		}
	}
	if err := tx.Run(ctx, "give workflow to bot", sqlGiveToBot(args)); err != nil {
		return policy.Verdict{}, err
	}
	switch allowed, err := sqlOutgoingWebhooks(tx.Community).One(ctx, tx.Conn); {
	case err != nil:
		return policy.Verdict{}, fmt.Errorf("read webhook setting: %w", err)
	case !allowed && s.definition.CallsWebhooks():
		response["warning"] = workflow.WebhooksDisabled
	case cleared && s.definition.CallsWebhooks():
		response["warning"] = "the workflow was another person's, so its signing secret is new, and any stored secrets " +
			"must be set again"
	}
	response["workflow_id"] = s.id.String()
	if cleared {
		warnings = append(warnings, "its previous owner's unfinished runs will be canceled")
	}
	s.warn(response, warnings)
	return policy.Response(response), s.store(ctx, tx, tx.Event, row.Key, row.ChannelID, stored)
}
