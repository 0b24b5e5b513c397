package channel

import (
	"cmp"
	"context"
	"fmt"
	"math"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/apiary-relay/apiary/pkg/api/errcode"
	"github.com/apiary-relay/apiary/pkg/model/access"
	"github.com/apiary-relay/apiary/pkg/model/tenant"
	"github.com/apiary-relay/apiary/pkg/nostr"
	"github.com/apiary-relay/apiary/pkg/platform/fault"
	"github.com/apiary-relay/apiary/pkg/platform/postgres/stmt"
	"github.com/apiary-relay/apiary/pkg/platform/stepup"
	"github.com/apiary-relay/apiary/services/ingest/internal/write/audit"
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
	Labels           []string
}

// Every edit restarts the idle timer.
var sqlUpdateChannel = stmt.Query[updateChannelArgs, *time.Time](`
UPDATE ingest.channels SET name = @name, about = @about, picture = @picture, banner = @banner, topic = @topic,
    purpose = @purpose, visibility = CASE WHEN @private THEN 'private' ELSE 'open' END,
    ttl_seconds = nullif(@ttl, 0), ttl_deadline = now() + make_interval(secs => nullif(@ttl, 0)),
    previous_required = @previous_required, archived_at = CASE WHEN @archived THEN coalesce(archived_at, now()) END,
    restricted = @restricted, closed = @closed, labels = coalesce(@labels::text[], '{}')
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
	// joinRole is true if the event says that those who join become members, as they always do.
	joinRole bool
	// publicCopy is true if the event repeats the whole metadata without the private flag.
	publicCopy bool
}

var editHandler = command.Handler[*Edit]{
	Kind:    nostr.KindEditMetadata,
	Rules:   policy.CommandRules{EmitBytes: policy.MaxEmitBytes},
	Parse:   parseEdit,
	Execute: editChannel,
	Action:  audit.ChannelUpdated,
	Object: func(tx *txn.Tx, e *Edit) audit.Object {
		object := audit.Channel(tx.Channel)
		if e.Private != nil {
			object = object.With("visibility", visibilityName(*e.Private))
		}
		for name, flag := range map[string]*bool{"archived": e.Archived, "restricted": e.Restricted, "closed": e.Closed} {
			if flag != nil {
				object = object.With(name, strconv.FormatBool(*flag))
			}
		}
		return object
	},
}

func parseEdit(ve *policy.ValidatedEvent) (*Edit, policy.Verdict) {
	edit, v := parseCommandFields(ve.Event.Tags)
	if !v.Accepted() {
		return nil, v
	}
	if ve.Event.Tags.Count("channel_type") > 0 {
		return nil, policy.Invalid("channel_type cannot be changed")
	}
	if !edit.needsManager() && edit.Topic == nil && edit.Purpose == nil {
		return nil, policy.Invalid("an edit must have at least one of name, about, picture, banner, archived, topic, " +
			"purpose, visibility, ttl, t")
	}
	// Only a copy of kind 39000 has a d tag. In NIP-29, a flag that it omits is off.
	if tags := ve.Event.Tags; tags.Count("d") > 0 && tags.Count("private")+tags.Count("visibility") == 0 {
		edit.publicCopy = true
		edit.Restricted = cmp.Or(edit.Restricted, new(false))
		edit.Closed = cmp.Or(edit.Closed, new(false))
	}
	return edit, policy.Verdict{}
}

var textTags = []struct {
	tag string
	max int
	set func(*Edit, *string)
}{
	{"name", maxNameBytes, func(e *Edit, v *string) { e.Name = v }},
	{"about", maxTextBytes, func(e *Edit, v *string) { e.About = v }},
	{"picture", maxURLBytes, func(e *Edit, v *string) { e.Picture = v }},
	{"banner", maxURLBytes, func(e *Edit, v *string) { e.Banner = v }},
	{"topic", maxTextBytes, func(e *Edit, v *string) { e.Topic = v }},
	{"purpose", maxTextBytes, func(e *Edit, v *string) { e.Purpose = v }},
}

// parseCommandFields parses the tags that kinds 9002 and 9007 share. It rejects Buzz's read-only guests.
func parseCommandFields(tags nostr.Tags) (*Edit, policy.Verdict) {
	for _, tag := range tags {
		switch {
		case tag.Key() == "join_role" && tag.Value() != string(RoleMember):
			return nil, policy.Verdict{
				Reason:  fault.Unsupported,
				Message: "join_role must be member; for a read-only channel, use the restricted and closed tags",
			}
		}
	}
	return parseFields(tags)
}

// parseFields parses the settings of a channel, and ignores other tags.
func parseFields(tags nostr.Tags) (*Edit, policy.Verdict) {
	edit := &Edit{joinRole: tags.Count("join_role") > 0}
	for _, f := range textTags {
		v, ok := tags.First(f.tag)
		switch {
		case !ok:
			continue
		case len(v) > f.max:
			return nil, policy.Invalid(fmt.Sprintf("channel %s exceeds %d bytes", f.tag, f.max)).WithCode(errcode.TextTooLong)
		case strings.ContainsRune(v, 0): // Postgres text cannot hold NUL
			return nil, policy.Invalid("channel " + f.tag + " contains a NUL character")
		}
		if f.tag == "name" {
			// Some clients include the # that they display before the name.
			if v = strings.TrimSpace(strings.TrimLeft(v, "#")); v == "" {
				return nil, policy.Invalid("channel name is required").WithCode(errcode.NameRequired)
			}
		}
		f.set(edit, &v)
	}
	for _, parse := range []func(*Edit, nostr.Tags) policy.Verdict{
		(*Edit).parseVisibility, (*Edit).parseAccessFlags, (*Edit).parseTTL, (*Edit).parseFlags, (*Edit).parseLabels,
	} {
		if v := parse(edit, tags); !v.Accepted() {
			return nil, v
		}
	}
	return edit, policy.Verdict{}
}

// parseVisibility accepts both Buzz's visibility tag and NIP-29's private and public flags. Private wins,
// because an app that does not know the public tag copies it from the channel's metadata.
func (e *Edit) parseVisibility(tags nostr.Tags) policy.Verdict {
	visibility, ok := tags.First("visibility")
	private := tags.Count("private") > 0
	public := tags.Count("public") > 0
	switch {
	case ok && visibility != visibilityOpen && visibility != visibilityPrivate:
		return policy.Invalid("visibility must be open or private")
	case ok:
		private = private || visibility == visibilityPrivate
		public = public || visibility == visibilityOpen
	}
	if private || public {
		e.Private = &private
	}
	return policy.Verdict{}
}

// parseAccessFlags parses the NIP-29 flags and their opposites. An absent flag is left unchanged,
// because Buzz clients send only the fields that they edit.
func (e *Edit) parseAccessFlags(tags nostr.Tags) policy.Verdict {
	for _, f := range []struct {
		on, off string
		dst     **bool
	}{{"restricted", "unrestricted", &e.Restricted}, {"closed", "open", &e.Closed}, {"hidden", "visible", &e.Hidden}} {
		on := tags.Count(f.on) > 0
		off := tags.Count(f.off) > 0
		if on && off {
			return policy.Invalid("a channel cannot be both " + f.on + " and " + f.off)
		}
		if on || off {
			*f.dst = &on
		}
	}
	return policy.Verdict{}
}

// checkAccessFlags rejects combinations that the relay cannot enforce. private and closed are the channel's
// settings before the edit.
func (e *Edit) checkAccessFlags(private, closed bool) policy.Verdict {
	set(&private, e.Private)
	set(&closed, e.Closed)
	switch {
	case private && (isFalse(e.Restricted) || isFalse(e.Closed) || isFalse(e.Hidden)):
		return policy.Verdict{Reason: fault.Unsupported, Message: "a private channel is always restricted, closed and hidden"}
	case !private && e.Hidden != nil && *e.Hidden:
		return policy.Verdict{Reason: fault.Unsupported, Message: "only a private channel can be hidden"}
	case !private && closed && e.joinRole: // Buzz's apps would take the channel for one that anybody can join
		return policy.Verdict{
			Reason: fault.Unsupported, Message: "nobody can join a closed channel; to use join_role, add the open tag",
		}
	}
	return policy.Verdict{}
}

func (e *Edit) parseTTL(tags nostr.Tags) policy.Verdict {
	text, ok := tags.First("ttl")
	if !ok {
		return policy.Verdict{}
	}
	var ttl int32
	if text != "" {
		n, err := strconv.ParseInt(text, 10, 64)
		if err != nil || n < 1 || n > math.MaxInt32 {
			return policy.Invalid("ttl must be a positive number of seconds, or empty for none")
		}
		ttl = int32(n)
	}
	e.TTL = &ttl
	return policy.Verdict{}
}

func (e *Edit) parseFlags(tags nostr.Tags) policy.Verdict {
	for _, f := range []struct {
		tag string
		dst **bool
	}{{"archived", &e.Archived}, {"previous_required", &e.PreviousRequired}} {
		text, ok := tags.First(f.tag)
		if !ok {
			continue
		}
		on := text == "true" || text == "" && f.tag == "previous_required" // as in the channel's metadata
		if !on && text != "false" {
			return policy.Invalid(f.tag + " must be true or false")
		}
		*f.dst = &on
	}
	return policy.Verdict{}
}

// needsManager reports whether the edit changes anything other than the topic and purpose.
func (e *Edit) needsManager() bool {
	return e.Name != nil || e.About != nil || e.Picture != nil || e.Banner != nil || e.Private != nil ||
		e.Archived != nil || e.PreviousRequired != nil || e.TTL != nil || e.Labels != nil ||
		e.Restricted != nil || e.Closed != nil || e.Hidden != nil
}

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
	set(&s.TTL, e.TTL)
	set(&s.Labels, e.Labels)
	set(&s.PreviousRequired, e.PreviousRequired)
}

func set[T any](dst *T, v *T) {
	if v != nil {
		*dst = *v
	}
}

// Authorize checks that the actor may make the edit. Any member may set the topic and purpose.
func (e *Edit) Authorize(ch *Channel) policy.Verdict {
	if v := ch.CheckVisible(); !v.Accepted() {
		return v
	}
	switch {
	case ch.Archived && !isFalse(e.Archived) && !e.onlyRestricts():
		return policy.ChannelArchived
	case ch.actingRole() == "" && !ch.OwnsOwner:
		return policy.Invalid("not a member").WithCode(errcode.ChannelMembershipRequired)
	case e.needsManager() && !ch.CanManage():
		return notAuthorized
	case ch.Type == Direct && isFalse(e.Private):
		return policy.Invalid("a DM cannot be made public")
	case ch.Private && e.publicCopy: // the copy may be from before the channel became private
		return policy.Invalid("the channel is private; keep the private flag, or send the tag visibility=open")
	case ch.actor.Role == access.RoleGuest && e.letsOthersIn(ch):
		return policy.NotForGuests
	}
	return e.checkAccessFlags(ch.Private, ch.Closed)
}

// onlyRestricts reports whether the edit does nothing but make the channel private, restricted or closed.
func (e *Edit) onlyRestricts() bool {
	flags := Edit{Private: e.Private, Restricted: e.Restricted, Closed: e.Closed, Hidden: e.Hidden, joinRole: e.joinRole}
	return *e == flags && !slices.ContainsFunc([]*bool{e.Private, e.Restricted, e.Closed, e.Hidden}, isFalse)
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
	}
	if ch.Private != before.Private || ch.Archived != before.Archived {
		if err := bumpACL(ctx, tx, ch); err != nil {
			return err
		}
		// Whom a link adds depends on both settings.
		if err := tx.Run(ctx, "queue linked groups", sqlQueueGroupSync(tx.Community, ch.ID)); err != nil {
			return err
		}
	}
	return nil
}

func editChannel(ctx context.Context, tx *txn.Tx, edit *Edit) (policy.Verdict, error) {
	ch, err := Load(ctx, tx, tx.Channel, tx.Actor)
	if err != nil {
		return policy.Verdict{}, err
	}
	if v, err := ch.permit(ctx, tx, stepup.None, edit.Authorize); err != nil || !v.Accepted() {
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
	if err := saveChanges(ctx, tx, &before, ch); err != nil {
		return policy.Verdict{}, err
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
		Closed: ch.Closed, Labels: ch.Labels,
	}
	err := sqlUpdateChannel(args).Scan(ctx, tx.Conn, &ch.deadline)
	if err != nil {
		return fmt.Errorf("update channel: %w", err)
	}
	return nil
}
