package channel

import (
	"cmp"
	"context"
	"fmt"
	"slices"
	"strconv"
	"time"

	"github.com/apiary-relay/apiary/pkg/api/errcode"
	"github.com/apiary-relay/apiary/pkg/model/access"
	"github.com/apiary-relay/apiary/pkg/model/audit"
	"github.com/apiary-relay/apiary/pkg/model/tenant"
	"github.com/apiary-relay/apiary/pkg/nostr"
	"github.com/apiary-relay/apiary/pkg/platform/postgres/stmt"
	"github.com/apiary-relay/apiary/pkg/platform/stepup"
	"github.com/apiary-relay/apiary/services/ingest/internal/write/command"
	"github.com/apiary-relay/apiary/services/ingest/internal/write/policy"
	"github.com/apiary-relay/apiary/services/ingest/internal/write/txn"
)

type updateChannelArgs struct {
	Community        tenant.ID
	ChannelID        int64
	Name             string
	About            string
	Picture          string
	Banner           string
	Topic            string
	Purpose          string
	Private          bool
	TTL              int32
	PreviousRequired bool
	Archived         bool
	Restricted       bool
	Closed           bool
	Announcement     bool
	Labels           []string
}

// Every edit restarts the idle timer.
var sqlUpdateChannel = stmt.Query[updateChannelArgs, *time.Time](`
UPDATE ingest.channels SET name = @name, about = @about, picture = @picture, banner = @banner, topic = @topic,
    purpose = @purpose, visibility = CASE WHEN @private THEN 'private' ELSE 'open' END,
    ttl_seconds = nullif(@ttl, 0), ttl_deadline = now() + make_interval(secs => nullif(@ttl, 0)),
    previous_required = @previous_required, archived_at = CASE WHEN @archived THEN coalesce(archived_at, now()) END,
    restricted = @restricted, closed = @closed, announcement = @announcement,
    labels = coalesce(@labels::text[], '{}')
WHERE community_id = @community AND id = @channel_id
RETURNING ttl_deadline`)

// sqlQueueGroupSync makes package groups compare a channel with all of its linked groups.
var sqlQueueGroupSync = stmt.Exec2[tenant.ID, int64](`
INSERT INTO ingest.group_syncs (community_id, channel_id)
SELECT $1, $2 WHERE EXISTS (SELECT FROM ingest.group_channels WHERE community_id = $1 AND channel_id = $2)
ON CONFLICT (community_id, channel_id) DO UPDATE SET pubkeys = NULL`, stmt.Uses("group_channels_pkey"))

// sqlConfineProjects moves the projects that list a private channel's repositories into that channel.
var sqlConfineProjects = stmt.Exec2[tenant.ID, int64](`
SELECT ingest.move_repository_events($1, name, owner || former_owners, 0, channel_id) FROM media.repositories
WHERE community_id = $1 AND channel_id = $2`, stmt.Uses("repositories_channel"))

// Values of the visibility tag.
const (
	visibilityOpen    = "open"
	visibilityPrivate = "private"
)

func visibilityName(private bool) string {
	if private {
		return visibilityPrivate
	}
	return visibilityOpen
}

const (
	maxNameBytes = 256
	maxTextBytes = 4096
	maxURLBytes  = 2048
)

// Edit is the payload of kind 9002. Nil fields are left unchanged.
type Edit struct {
	Name, About, Picture, Banner, Topic, Purpose *string
	Private, Archived, PreviousRequired          *bool
	Restricted, Closed, Hidden                   *bool
	TTL                                          *int32
	Labels                                       *[]string
	// Announcement is the tag join_role, and Default is auto_join.
	Announcement, Default *bool
	// publicCopy is true if the event repeats the whole metadata without the private flag.
	publicCopy bool
}

func editHandler(r *command.Registry) command.Handler[*Edit] {
	return command.Handler[*Edit]{
		Kind:  nostr.KindEditMetadata,
		Rules: policy.CommandRules{EmitBytes: policy.MaxEmitBytes},
		Parse: parseEdit,
		Execute: func(ctx context.Context, tx *txn.Tx, e *Edit) (policy.Verdict, error) {
			return editChannel(ctx, tx, r, e)
		},
		Action: audit.ChannelUpdated,
		Object: editObject,
	}
}

func editObject(tx *txn.Tx, e *Edit) audit.Object {
	object := audit.Channel(tx.Channel)
	if e.Private != nil {
		object = object.With("visibility", visibilityName(*e.Private))
	}
	if e.Announcement != nil {
		object = object.With("join_role", string((&Spec{Announcement: *e.Announcement}).JoinRole()))
	}
	for name, flag := range map[string]*bool{"archived": e.Archived, "restricted": e.Restricted, "closed": e.Closed} {
		if flag != nil {
			object = object.With(name, strconv.FormatBool(*flag))
		}
	}
	return object
}

// needsManager reports whether the edit changes anything other than the topic and purpose.
func (e *Edit) needsManager() bool {
	return e.Name != nil || e.About != nil || e.Picture != nil || e.Banner != nil || e.Private != nil ||
		e.Archived != nil || e.PreviousRequired != nil || e.TTL != nil || e.Labels != nil ||
		e.Restricted != nil || e.Closed != nil || e.Hidden != nil || e.Announcement != nil
}

// changesChannel reports whether the edit changes anything other than the community's default channels.
func (e *Edit) changesChannel() bool { return e.needsManager() || e.Topic != nil || e.Purpose != nil }

func isTrue(flag *bool) bool { return flag != nil && *flag }

func isFalse(flag *bool) bool { return flag != nil && !*flag }

func (e *Edit) apply(s *Spec) {
	set(&s.Name, e.Name)
	set(&s.About, e.About)
	set(&s.Picture, e.Picture)
	set(&s.Banner, e.Banner)
	set(&s.Topic, e.Topic)
	set(&s.Purpose, e.Purpose)
	set(&s.Private, e.Private)
	set(&s.Restricted, e.Restricted)
	set(&s.Closed, e.Closed)
	set(&s.Announcement, e.Announcement)
	set(&s.TTL, e.TTL)
	set(&s.Labels, e.Labels)
	set(&s.PreviousRequired, e.PreviousRequired)
}

func set[T any](dst *T, v *T) {
	if v != nil {
		*dst = *v
	}
}

// Authorize checks that the actor may make the edit. Any member who posts may set the topic and
// purpose. planDefaults checks auto_join.
func (e *Edit) Authorize(ch *Channel) policy.Verdict {
	if v := ch.CheckVisible(); !v.Accepted() {
		return v
	}
	switch {
	case e.Default != nil && !e.changesChannel():
		return policy.Verdict{}
	case ch.Archived && !isFalse(e.Archived) && !e.onlyRestricts():
		return policy.ChannelArchived
	case ch.actingRole() == "" && !ch.OwnsOwner:
		return policy.Invalid("not a member").WithCode(errcode.ChannelMembershipRequired)
	case e.needsManager() && !ch.CanManage():
		return notAuthorized
	case !ch.CanManage() && !ch.posts(ch.ActorRole):
		return policy.ReadOnly
	case ch.Type == Direct && isFalse(e.Private):
		return policy.Invalid("a DM cannot be made public")
	case ch.Private && e.publicCopy: // the copy may be from before the channel became private
		return policy.Invalid("the channel is private; keep the private flag, or send the tag visibility=open")
	case ch.actor.Role == access.RoleGuest && e.letsOthersIn(ch):
		return policy.NotForGuests
	}
	return e.checkAccessFlags(ch.Private)
}

// onlyRestricts reports whether the edit does nothing but make the channel private, restricted, closed or an
// announcement channel.
func (e *Edit) onlyRestricts() bool {
	flags := Edit{
		Private: e.Private, Restricted: e.Restricted, Closed: e.Closed, Hidden: e.Hidden, Announcement: e.Announcement,
	}
	return *e == flags &&
		!slices.ContainsFunc([]*bool{e.Private, e.Restricted, e.Closed, e.Hidden, e.Announcement}, isFalse)
}

// letsOthersIn reports whether the edit allows more users to read or to join the channel.
func (e *Edit) letsOthersIn(ch *Channel) bool {
	return ch.Private && isFalse(e.Private) || ch.Closed && isFalse(e.Closed)
}

// saveChanges stores the settings of ch, and applies their effects on access.
func saveChanges(ctx context.Context, tx *txn.Tx, before, ch *Channel) error {
	if err := save(ctx, tx, ch); err != nil {
		return err
	}
	if ch.Private && !before.Private {
		if err := tx.Run(ctx, "end invites", sqlEndInvites(tx.Community, ch.ID)); err != nil {
			return err
		}
		if err := tx.Run(ctx, "confine projects", sqlConfineProjects(tx.Community, ch.ID)); err != nil {
			return err
		}
		if err := removeBanned(ctx, tx, ch); err != nil {
			return err
		}
		tx.Effects.Access.Privatized = true
	}
	if ch.Private != before.Private || ch.Archived != before.Archived || ch.Announcement != before.Announcement {
		if err := bumpACL(ctx, tx, ch); err != nil {
			return err
		}
		// Whom a link adds depends on the first two settings.
		if err := tx.Run(ctx, "queue linked groups", sqlQueueGroupSync(tx.Community, ch.ID)); err != nil {
			return err
		}
	}
	return nil
}

func editChannel(ctx context.Context, tx *txn.Tx, r *command.Registry, edit *Edit) (policy.Verdict, error) {
	ch, err := Load(ctx, tx, tx.Channel, tx.Actor)
	if err != nil {
		return policy.Verdict{}, err
	}
	authorize := edit.Authorize
	if ch.Creator == tx.Actor && isTrue(edit.Archived) && *edit == (Edit{Archived: edit.Archived}) {
		// A bot is never an owner, and may still archive a channel that it created.
		if bot, err := tx.IsBot(ctx, tx.Actor); err != nil {
			return policy.Verdict{}, err
		} else if bot && !ch.Archived {
			authorize = func(ch *Channel) policy.Verdict { return cmp.Or(ch.CheckVisible(), ch.CheckPoster()) }
		}
	}
	if v, err := ch.permit(ctx, tx, stepup.None, authorize); err != nil || !v.Accepted() {
		return v, err
	}
	if ch.Private && isFalse(edit.Private) { // what others have read cannot be made private again
		if err := tx.CheckSignIn(ctx, stepup.None); err != nil {
			return policy.Verdict{}, err
		}
	}
	if edit.Name != nil {
		if v, err := CheckName(ctx, tx, *edit.Name); err != nil || !v.Accepted() {
			return v, err
		}
	}
	before := *ch
	edit.apply(&ch.Spec)
	if edit.Archived != nil {
		ch.Archived = *edit.Archived
	}
	set(&ch.Default, edit.Default)
	var defaults []string
	if edit.Default != nil {
		var v policy.Verdict
		if defaults, v, err = planDefaults(ctx, tx, ch); err != nil || !v.Accepted() {
			return v, err
		}
	}
	if err := saveChanges(ctx, tx, &before, ch); err != nil {
		return policy.Verdict{}, err
	}
	if ch.Default != before.Default {
		if err := r.SetDefaultChannels(ctx, tx, defaults); err != nil {
			return policy.Verdict{}, err
		}
	}
	emitEditNotices(tx, &before, ch)
	if before.Archived && !ch.Archived {
		// Clients resubscribe when they are notified that they were added.
		if err := notifyMembers(ctx, tx, ch, nostr.KindMemberAdded); err != nil {
			return policy.Verdict{}, err
		}
	}
	return policy.Verdict{}, emitSnapshot(ctx, tx, ch, partsAfterEdit(&before, ch))
}

// save writes the settings of ch.
func save(ctx context.Context, tx *txn.Tx, ch *Channel) error {
	args := updateChannelArgs{
		Community: tx.Community, ChannelID: ch.ID, Name: ch.Name, About: ch.About, Picture: ch.Picture,
		Banner: ch.Banner, Topic: ch.Topic, Purpose: ch.Purpose, Private: ch.Private, TTL: ch.TTL,
		PreviousRequired: ch.PreviousRequired, Archived: ch.Archived, Restricted: ch.Restricted,
		Closed: ch.Closed, Announcement: ch.Announcement, Labels: ch.Labels,
	}
	err := sqlUpdateChannel(args).Scan(ctx, tx.Conn, &ch.deadline)
	if err != nil {
		return fmt.Errorf("update channel: %w", err)
	}
	return nil
}
