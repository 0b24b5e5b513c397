package buzz

import (
	"context"
	"crypto/sha256"
	"encoding/hex"
	"fmt"
	"strings"
	"time"

	"github.com/apiary-relay/apiary/pkg/api"
	"github.com/apiary-relay/apiary/pkg/model/access"
	"github.com/apiary-relay/apiary/pkg/model/workflow"
	"github.com/apiary-relay/apiary/pkg/nostr"
	"github.com/apiary-relay/apiary/pkg/nostr/wire"
)

// state is what Buzz keeps outside its events. Its tables are the authority: the lists that Buzz signs
// include banned users and can be out of date.
type state struct {
	records []*record
	skipped []skipped

	icon        string
	owner       nostr.PubKey
	roles       map[nostr.PubKey]string // of the members who are not banned
	banned      map[nostr.PubKey]bool
	erased      map[nostr.PubKey]bool // the users whom Buzz has deleted, or is deleting
	agentOwners map[nostr.PubKey]nostr.PubKey
	// channels holds the reason for leaving each channel out, or "" if it is imported.
	channels map[string]string
	// private holds the IDs of the imported channels that only their members can read here.
	private map[string]bool
	// workflows holds the IDs of the events that define a workflow.
	workflows map[nostr.ID]bool

	// repositories holds the repositories by their reserved names.
	repositories map[string]*repository
	// seats holds the roles of the imported channel members.
	seats map[seat]string
	// adminAdds holds the quoted names of the imported channels with that setting, by their IDs.
	adminAdds map[string]string
	// scheduled holds the record of each scheduled message that this run imports, by the ID of its instruction.
	scheduled map[nostr.ID]*record

	// narrowed holds the names of the items that are stricter here, by the note that explains how.
	narrowed map[string][]string
	// unenforced holds the names of the items that have a restriction with no stricter equivalent here.
	unenforced map[waiver][]string
	// unknown holds the tables, columns and values that are left behind.
	unknown []string

	paused        int // scheduled workflows and messages that wait for the final run
	callsWebhooks bool
}

// skipped is an item for the report.
type skipped struct{ itemType, id, reason string }

func (s *state) add(r *record) { s.records = append(s.records, seal(r)) }

func (s *state) skip(itemType, id, reason string) {
	s.skipped = append(s.skipped, skipped{itemType, id, reason})
}

func (s *state) narrow(note, name string) { s.narrowed[note] = append(s.narrowed[note], name) }

func (s *state) isBanned(key nostr.PubKey) bool { return s.banned[key] || s.banned[s.agentOwners[key]] }

// admits reports whether Buzz lets key connect. open is true if it admits non-members.
func (s *state) admits(key nostr.PubKey, open bool) bool {
	return !s.isBanned(key) && (open || s.roles[key] != "" || s.roles[s.agentOwners[key]] != "")
}

// imports reports whether a channel is imported.
func (s *state) imports(channel string) bool {
	reason, ok := s.channels[channel]
	return ok && reason == ""
}

func (im *copier) readState(ctx context.Context) error {
	s := &im.state
	s.roles = map[nostr.PubKey]string{}
	s.banned = map[nostr.PubKey]bool{}
	s.erased = map[nostr.PubKey]bool{}
	s.narrowed = map[string][]string{}
	s.unenforced = map[waiver][]string{}
	s.repositories = map[string]*repository{}
	s.adminAdds = map[string]string{}
	s.seats = map[seat]string{}
	s.scheduled = map[nostr.ID]*record{}
	s.agentOwners = map[nostr.PubKey]nostr.PubKey{}
	s.channels = map[string]string{}
	s.private = map[string]bool{}
	s.workflows = map[nostr.ID]bool{}
	if s.icon != "" {
		s.add(&record{Type: iconRecord, Text: s.icon})
	}
	for _, read := range []func(context.Context) error{
		im.readAgents, im.readErased, im.readSanctions, im.readMembers, im.readChannels, im.readInvites,
		im.readArchived, im.readWorkflows, im.readPins, im.readScheduled, im.readRepositories, im.readGitRules,
	} {
		if err := read(ctx); err != nil {
			return err
		}
	}
	return nil
}

// hexKey scans a public key in hex. Embedding the key would make pgx prefer the key's own ScanBytes.
type hexKey struct{ key *nostr.PubKey }

// Scan implements sql.Scanner.
func (k hexKey) Scan(value any) (err error) {
	text, _ := value.(string)
	*k.key, err = nostr.ParsePubKey(strings.ToLower(text))
	return err
}

func (im *copier) readAgents(ctx context.Context) error {
	var agent, owner nostr.PubKey
	return im.each(ctx, "agents", `
SELECT encode(pubkey, 'hex'), encode(agent_owner_pubkey, 'hex') FROM users
WHERE community_id = $1 AND agent_owner_pubkey IS NOT NULL ORDER BY pubkey`,
		[]any{hexKey{&agent}, hexKey{&owner}}, func() error {
			im.state.agentOwners[agent] = owner
			im.state.add(&record{Type: agentRecord, Id: agent.String(), User: keyBytes(owner)})
			return nil
		})
}

// keyBytes copies key, because the next row is scanned into the same variable.
func keyBytes(key nostr.PubKey) []byte { return key[:] }

// readErased bans the users whose deletion Buzz has begun. It refuses their keys for good.
func (im *copier) readErased(ctx context.Context) error {
	if !im.schema.has("user_deletion_fences") {
		return nil
	}
	var key nostr.PubKey
	return im.each(ctx, "deleted users", `
SELECT DISTINCT pubkey FROM user_deletion_fences f
WHERE scope_community_id = $1 OR scope_community_id IS NULL AND `+im.concerns()+` ORDER BY pubkey`,
		[]any{hexKey{&key}}, func() error {
			im.state.erased[key] = true
			im.state.banned[key] = true
			im.state.add(&record{Type: banRecord, Id: key.String(), Text: "deleted in Buzz"})
			return nil
		})
}

// concerns returns an SQL condition on f, a fence for all of Buzz's communities. It is true if the key could
// get into this one. The others belong to other teams, whose keys this community's moderators must not see.
func (im *copier) concerns() string {
	if im.open {
		return "true"
	}
	return `(EXISTS (SELECT FROM relay_members WHERE community_id = $1 AND pubkey = f.pubkey)
    OR EXISTS (SELECT FROM users WHERE community_id = $1 AND pubkey = decode(f.pubkey, 'hex'))
    OR EXISTS (SELECT FROM events WHERE community_id = $1 AND pubkey = decode(f.pubkey, 'hex')))`
}

func (im *copier) readSanctions(ctx context.Context) error {
	var key nostr.PubKey
	var ban bool
	var reason string
	var until int64
	return im.each(ctx, "bans", `
SELECT encode(pubkey, 'hex'), true, coalesce(ban_reason, ''),
    coalesce(ceil(extract(epoch FROM ban_expires_at)), 0)::bigint
FROM community_bans WHERE community_id = $1 AND banned AND (ban_expires_at IS NULL OR ban_expires_at > now())
UNION ALL
SELECT encode(pubkey, 'hex'), false, coalesce(mute_reason, ''), ceil(extract(epoch FROM muted_until))::bigint
FROM community_bans WHERE community_id = $1 AND muted_until > now()`,
		[]any{hexKey{&key}, &ban, &reason, &until}, func() error {
			if im.state.erased[key] {
				return nil
			}
			r := &record{Type: timeoutRecord, Id: key.String(), Text: reason, ExpiresAt: until}
			if ban {
				r.Type = banRecord
				im.state.banned[key] = true
			}
			im.state.add(r)
			return nil
		})
}

const bannedReason = "the user is banned"

func (im *copier) readMembers(ctx context.Context) error {
	s := &im.state
	var key nostr.PubKey
	var role string
	return im.each(ctx, "members", `SELECT pubkey, role FROM relay_members WHERE community_id = $1 ORDER BY pubkey`,
		[]any{hexKey{&key}, &role}, func() error {
			if s.isBanned(key) {
				s.skip("members", key.String(), bannedReason)
				return nil
			}
			if role == "owner" {
				s.owner = key
			}
			s.roles[key] = role
			s.add(&record{Type: memberRecord, Id: key.String(), Role: role})
			return nil
		})
}

func (im *copier) readInvites(ctx context.Context) error {
	var hash []byte
	var creator string
	var expiresAt int64
	var uses, maxUses int32
	var revoked, sanctioned bool
	// Buzz suspends an invite while its creator is timed out. If the invite predates revocation times, any past
	// sanction revokes it.
	return im.each(ctx, "invites", `
SELECT token_hash, created_by, coalesce(floor(extract(epoch FROM expires_at)), 0)::bigint, use_count,
    coalesce(max_uses, 0), `+im.schema.or("relay_invites.revoked_at", "NULL")+` IS NOT NULL,
    EXISTS (SELECT FROM community_bans b WHERE b.community_id = $1
        AND (b.muted_until > now() OR `+im.schema.or("relay_invites.legacy_admission", "false")+`)
        AND (encode(b.pubkey, 'hex') = created_by OR b.pubkey IN (
            SELECT agent_owner_pubkey FROM users u WHERE u.community_id = $1 AND encode(u.pubkey, 'hex') = created_by)))
FROM relay_invites
WHERE community_id = $1 AND (expires_at IS NULL OR expires_at > now()) AND (max_uses IS NULL OR use_count < max_uses)`,
		[]any{&hash, &creator, &expiresAt, &uses, &maxUses, &revoked, &sanctioned}, func() error {
			key, _ := nostr.ParsePubKey(creator) // the zero key has no role
			reason := ""
			switch {
			case revoked:
				reason = "it was revoked"
			case sanctioned:
				reason = "its creator has been banned or timed out"
			case !access.Role(im.state.roles[key]).Moderates():
				reason = "its creator is no longer an owner or admin"
			}
			if reason != "" {
				im.state.skip("invites", hex.EncodeToString(hash), reason)
				return nil
			}
			r := &record{
				Type: inviteRecord, Id: hex.EncodeToString(hash), User: keyBytes(key), ExpiresAt: expiresAt,
				Uses: uses, MaxUses: maxUses,
			}
			im.state.add(r)
			if expiresAt == 0 { // the date is not part of the digest, so a later run does not move it
				r.ExpiresAt = time.Now().Add(api.MaxInviteTTL).Unix()
				im.state.narrow("Invites without an end expire 30 days after their first import", fmt.Sprintf("%.4x", hash))
			}
			return nil
		})
}

func (im *copier) readArchived(ctx context.Context) error {
	var key nostr.PubKey
	return im.each(ctx, "archived identities", `SELECT pubkey FROM archived_identities WHERE community_id = $1`,
		[]any{hexKey{&key}}, func() error {
			im.state.add(&record{Type: archivedRecord, Id: key.String()})
			return nil
		})
}

// readWorkflows pairs each workflow with its event. Buzz keeps the event of a deleted workflow.
func (im *copier) readWorkflows(ctx context.Context) error {
	type settings struct {
		owner           nostr.PubKey
		channel, secret string
		enabled         bool
	}
	s := &im.state
	rows := map[string]settings{}
	var id string
	var w settings
	if err := im.each(ctx, "workflows", `
SELECT id::text, encode(owner_pubkey, 'hex'), coalesce(channel_id::text, ''),
    coalesce(definition->>'_webhook_secret', ''), enabled AND status::text = 'active'
FROM workflows WHERE community_id = $1`, []any{&id, hexKey{&w.owner}, &w.channel, &w.secret, &w.enabled}, func() error {
		rows[id] = w
		return nil
	}); err != nil {
		return err
	}
	newestFirst := fmt.Sprintf("kind = %d ORDER BY created_at DESC, id", nostr.KindWorkflow)
	err := im.eachEvent(ctx, newestFirst, func(ev *nostr.Event, _ string) error {
		id := ev.DTag()
		w, ok := rows[id]
		if h, _ := ev.Channel(); !ok || w.owner != ev.PubKey || w.channel != h || !s.imports(h) {
			return nil
		}
		delete(rows, id)
		definition, err := workflow.Parse(ev.Content)
		if err != nil {
			s.skip("workflows", id, "the definition is invalid here: "+err.Error())
			return nil //nolint:nilerr // the report has it
		}
		r := &record{Type: workflowRecord, Id: id, Events: [][]byte{ev.AppendJSON(nil)}, Disabled: !w.enabled}
		if w.enabled && definition.Enabled && definition.Schedule != nil && !im.Final {
			r.Disabled = true // it would run on both relays
			s.paused++
		}
		if w.secret != "" {
			hash := sha256.Sum256([]byte(w.secret))
			r.SecretHash = hash[:]
		}
		s.callsWebhooks = s.callsWebhooks || definition.CallsWebhooks()
		s.workflows[ev.ID] = true
		s.add(r)
		return nil
	})
	for id := range rows {
		s.skip("workflows", id, "its channel is not imported, or no event defines it")
	}
	return err
}

// readScheduled finds the messages that Buzz has yet to send. They wait for the final run, because their authors can
// still cancel them in Buzz.
func (im *copier) readScheduled(ctx context.Context) error {
	if !im.schema.has("scheduled_sends") {
		return nil
	}
	s := &im.state
	pending := fmt.Sprintf(`kind = %d
    AND id IN (SELECT instruction_id FROM scheduled_sends WHERE community_id = $1 AND state = 'pending')`,
		nostr.KindSendLater)
	return im.eachEvent(ctx, pending, func(ev *nostr.Event, _ string) error {
		var h string
		if message, err := wire.DecodeEvent([]byte(ev.Content), wire.Limits{}); err == nil {
			h, _ = message.Channel()
		}
		switch {
		case !s.imports(h), !s.admits(ev.PubKey, im.open):
			s.skip(typeNames[scheduledRecord], ev.ID.String(), "its channel is not imported, or its author has no access")
		case !im.Final:
			s.paused++
		default:
			r := &record{Type: scheduledRecord, Channel: h, Id: ev.ID.String(), Events: [][]byte{ev.AppendJSON(nil)}}
			s.scheduled[ev.ID] = r
			s.add(r)
		}
		return nil
	})
}
