package importer

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"strconv"

	"github.com/jackc/pgx/v5"

	"github.com/apiary-relay/apiary/pkg/api"
	"github.com/apiary-relay/apiary/pkg/model/audit"
	"github.com/apiary-relay/apiary/pkg/model/tenant"
	"github.com/apiary-relay/apiary/pkg/nostr"
	"github.com/apiary-relay/apiary/pkg/platform/fault"
	"github.com/apiary-relay/apiary/pkg/platform/postgres/stmt"
	importerv1 "github.com/apiary-relay/apiary/proto/gen/apiary/importer/v1"
	"github.com/apiary-relay/apiary/services/ingest/internal/admin/keytransfer"
	"github.com/apiary-relay/apiary/services/ingest/internal/admin/moderation"
	"github.com/apiary-relay/apiary/services/ingest/internal/admin/settings"
	"github.com/apiary-relay/apiary/services/ingest/internal/chat/channel"
	"github.com/apiary-relay/apiary/services/ingest/internal/chat/membership"
	"github.com/apiary-relay/apiary/services/ingest/internal/write/policy"
	"github.com/apiary-relay/apiary/services/ingest/internal/write/txn"
)

// handler applies one type of record.
type handler struct {
	// apply is nil if the record has no effect.
	apply func(context.Context, *change) error
	// applySet replaces apply for records that setLength can combine. It records the rejection of a single one in its
	// result, and returns that of all.
	applySet func(context.Context, []*change) error
	// keyed means that the record's ID is 32 bytes in hex.
	keyed bool
	// silent means that apply emits no event, so any number of records fit in one transaction.
	silent bool
}

var handlers = map[importerv1.RecordType]handler{
	importerv1.RecordType_RECORD_TYPE_AGENT:             {apply: applyAgent, keyed: true, silent: true},
	importerv1.RecordType_RECORD_TYPE_BAN:               {apply: applySanction, keyed: true},
	importerv1.RecordType_RECORD_TYPE_TIMEOUT:           {apply: applySanction, keyed: true},
	importerv1.RecordType_RECORD_TYPE_MEMBER:            {apply: applyMember, keyed: true},
	importerv1.RecordType_RECORD_TYPE_CHANNEL:           {apply: applyChannel},
	importerv1.RecordType_RECORD_TYPE_CHANNEL_MEMBER:    {applySet: applyChannelMembers, keyed: true, silent: true},
	importerv1.RecordType_RECORD_TYPE_HIDDEN_DM:         {apply: applyHidden, keyed: true},
	importerv1.RecordType_RECORD_TYPE_INVITE:            {apply: applyInvite, keyed: true, silent: true},
	importerv1.RecordType_RECORD_TYPE_ARCHIVED_IDENTITY: {apply: applyArchived, keyed: true},
	importerv1.RecordType_RECORD_TYPE_ICON:              {apply: applyIcon},
	importerv1.RecordType_RECORD_TYPE_WORKFLOW:          {apply: applyWorkflow},
	importerv1.RecordType_RECORD_TYPE_REPOSITORY:        {apply: applyRepository},
	importerv1.RecordType_RECORD_TYPE_REFS:              {silent: true},
	importerv1.RecordType_RECORD_TYPE_FILE:              {silent: true},
	importerv1.RecordType_RECORD_TYPE_PIN:               {apply: applyPin, keyed: true},
	importerv1.RecordType_RECORD_TYPE_DEFAULT_CHANNEL:   {apply: applyDefault},
	importerv1.RecordType_RECORD_TYPE_SCHEDULED_MESSAGE: {apply: applyScheduled, keyed: true},
}

const (
	errRemovedHere rejection = "it was removed here after an earlier import"
	errAddedHere   rejection = "the source has removed the user, who stays because they were added here"
	errOtherRole   rejection = "the user already has another role here"
	errBannedHere  rejection = "the user is banned here"
	errMalformed   rejection = "the record is malformed"
)

// sqlPutAgent returns the agent's owner, or no row if the claim conflicts with a revocation or would
// nest agents. The attestation counts as expired, so the agent is admitted only once it presents a
// current one.
var sqlPutAgent = stmt.Query3[tenant.ID, nostr.PubKey, []byte, []byte](`
INSERT INTO ingest.agents AS a (community_id, pubkey, owner, until)
SELECT $1, $2, $3, '-infinity'
WHERE NOT EXISTS (SELECT FROM ingest.agents WHERE community_id = $1 AND pubkey = $3)
    AND NOT EXISTS (SELECT FROM ingest.agents WHERE owner = $2 AND community_id = $1)
    AND NOT EXISTS (SELECT FROM ingest.revoked_agents WHERE community_id = $1 AND owner = $3 AND pubkey = $2)
ON CONFLICT (community_id, pubkey) WHERE pubkey IS NOT NULL DO UPDATE SET provisional = a.provisional AND a.owner <> $3
RETURNING owner`, stmt.Uses("agents_owner"))

// sqlIsFounder reports whether a member was added by the transaction that created the community.
var sqlIsFounder = stmt.Query2[tenant.ID, nostr.PubKey, bool](`
SELECT EXISTS (SELECT FROM ingest.community_members_by_pubkey($1, $2) AS m
    JOIN ingest.communities_by_id($1) AS c ON c.created_at = m.added_at)`)

type insertInviteArgs struct {
	Community tenant.ID
	Key       nostr.PubKey
	User      []byte
	ExpiresAt int64
	MaxUses   int32
	Uses      int32
}

// The statements on invites use its primary key.
var sqlInsertInvite = stmt.Exec[insertInviteArgs](`
INSERT INTO ingest.invites (community_id, code_hash, role, created_by, expires_at, max_uses, uses)
VALUES (@community, @key, 'member', @user, to_timestamp(@expires_at::bigint), nullif(@max_uses, 0), @uses) ON CONFLICT
    DO NOTHING`)

var sqlUseInvite = stmt.Exec3[tenant.ID, nostr.PubKey, int32](`
UPDATE ingest.invites SET uses = least(greatest(uses, $3), max_uses) WHERE community_id = $1 AND code_hash = $2`)

var sqlDeleteInvite = stmt.Exec2[tenant.ID, nostr.PubKey](`
DELETE FROM ingest.invites WHERE community_id = $1 AND code_hash = $2`)

// applyAgent ignores a removal, because an agent's owner never changes.
func applyAgent(ctx context.Context, c *change) error {
	if c.removed() {
		return nil
	}
	if len(c.GetUser()) != len(c.key) || nostr.PubKey(c.GetUser()) == c.key {
		return errMalformed
	}
	var owner []byte
	err := sqlPutAgent(c.tx.Community, c.key, c.GetUser()).Scan(ctx, c.tx.Conn, &owner)
	switch {
	case errors.Is(err, pgx.ErrNoRows):
		return rejection("the agent is revoked here, owns agents or belongs to an agent")
	case err != nil:
		return fmt.Errorf("store agent: %w", err)
	case !slices.Equal(owner, c.GetUser()):
		return rejection("the agent has another owner here")
	}
	c.tx.Audit(audit.AgentAttested, audit.User(c.key).With("owner", nostr.PubKey(owner).String()))
	return c.tx.Revoke(ctx, c.key) // it now shares its owner's sanctions
}

func applySanction(ctx context.Context, c *change) error {
	role, err := c.tx.Rank(ctx, c.key)
	switch {
	case err != nil:
		return err
	case c.removed():
	case role == policy.RoleOwner, c.tx.Key != nil && c.key == c.tx.Key.PubKey():
		return rejection("an owner or the relay's own key cannot be banned or timed out")
	}
	return moderation.Import(ctx, c.tx, moderation.Imported{
		Sanction: moderation.Sanction{Target: c.key, Reason: c.GetText(), Until: c.GetExpiresAt()},
		Timeout:  c.GetType() == importerv1.RecordType_RECORD_TYPE_TIMEOUT, Lifted: c.removed(), Source: c.from.keys,
	})
}

func applyMember(ctx context.Context, c *change) error {
	role := policy.Role(c.GetRole())
	current, roleErr := c.tx.StoredRole(ctx, c.key)
	barred, err := c.tx.IsBarred(ctx, c.key)
	// The import creates the community with the source's owner, who must follow a transfer at the source.
	var founderErr error
	if !c.known && current != "" {
		var isFounder bool
		isFounder, founderErr = sqlIsFounder(c.tx.Community, c.key).One(ctx, c.tx.Conn)
		c.local = !isFounder
	}
	switch err := cmp.Or(roleErr, err, founderErr); {
	case err != nil:
		return err
	case c.removed() && c.local && current != "":
		return errAddedHere
	case c.removed():
		c.tx.Audit(audit.MemberRemoved, audit.User(c.key))
		_, err := membership.Kick(ctx, c.tx, c.key)
		return err
	case current == role, current != "" && c.GetCreateOnly():
		return nil
	case !slices.Contains([]policy.Role{policy.RoleOwner, policy.RoleAdmin, policy.RoleMember, policy.RoleGuest}, role):
		return errMalformed
	case barred:
		return errBannedHere
	case c.known && current == "":
		return errRemovedHere
	case c.local, !c.known && current != "":
		return errOtherRole
	}
	c.result.Created = current == ""
	action := audit.MemberAdded
	if current != "" {
		action = audit.MemberRoleChanged
	}
	c.tx.Audit(action, audit.User(c.key).With("role", string(role)))
	return membership.Put(ctx, c.tx, c.key, role)
}

func applyInvite(ctx context.Context, c *change) error {
	tx := c.tx
	object := membership.InviteObject(c.key[:])
	switch {
	case c.removed():
		tx.Audit(audit.InviteRevoked, object)
		return tx.Run(ctx, "delete invite", sqlDeleteInvite(tx.Community, c.key))
	case c.known:
		return tx.Run(ctx, "update invite", sqlUseInvite(tx.Community, c.key, c.GetUses()))
	case len(c.GetUser()) != len(c.key), c.GetMaxUses() != 0 && c.GetUses() > c.GetMaxUses():
		return errMalformed
	}
	tx.Audit(audit.InviteCreated, object.Until(c.GetExpiresAt()).With("max_uses", strconv.Itoa(int(c.GetMaxUses()))))
	return tx.Run(ctx, "store invite", sqlInsertInvite(insertInviteArgs{
		Community: tx.Community, Key: c.key, User: c.GetUser(), ExpiresAt: c.GetExpiresAt(),
		MaxUses: c.GetMaxUses(), Uses: c.GetUses(),
	}))
}

func applyArchived(ctx context.Context, c *change) error {
	return keytransfer.ImportArchived(ctx, c.tx, c.key, !c.removed())
}

func applyIcon(ctx context.Context, c *change) error {
	change := api.Settings{Icon: new(c.GetText())}
	if err := change.Validate(); err != nil {
		return &txn.RejectedError{Verdict: policy.Invalid("the icon is not a valid URL or is too large")}
	}
	return c.changeSettings(ctx, change)
}

// applyDefault keeps the default channels that were chosen here.
func applyDefault(ctx context.Context, c *change) error {
	h := c.GetChannel()
	if _, err := c.channel(ctx, h); c.removed() && errors.As(err, new(rejection)) {
		return nil
	} else if err != nil {
		return err
	}
	ids, err := channel.DefaultsWith(ctx, c.tx, h, !c.removed())
	if err != nil {
		return err
	}
	return c.changeSettings(ctx, api.Settings{DefaultChannels: &ids})
}

// changeSettings rejects the record if the operator could not make the change either.
func (c *change) changeSettings(ctx context.Context, change api.Settings) error {
	err := settings.Apply(ctx, c.tx, api.Operator, change)
	if refusal, ok := errors.AsType[*fault.Error](err); ok {
		return rejection(refusal.Message)
	}
	c.tx.Audit(audit.CommunityUpdated, settings.Object(change))
	return err
}
