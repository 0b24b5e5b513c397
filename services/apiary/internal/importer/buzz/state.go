package buzz

import (
	"context"
	"crypto/sha256"
	"encoding/hex"
	"fmt"
	"strings"

	"github.com/apiary-relay/apiary/pkg/model/access"
	"github.com/apiary-relay/apiary/pkg/model/workflow"
	"github.com/apiary-relay/apiary/pkg/nostr"
	"github.com/apiary-relay/apiary/pkg/nostr/kind"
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
	// workflows holds the IDs of the events that define a workflow.
	workflows map[nostr.ID]bool

	// narrowed holds the names of the channels that are stricter here, by the note that explains how.
	narrowed map[string][]string
	// unknown holds the tables, columns and values that are left behind.
	unknown []string

	paused        int // scheduled workflows that wait for the final run
	callsWebhooks bool
}

// skipped is an item for the report.
type skipped struct{ itemType, id, reason string }

func (s *state) add(r *record) { s.records = append(s.records, seal(r)) }

func (s *state) skip(itemType, id, reason string) {
	s.skipped = append(s.skipped, skipped{itemType, id, reason})
}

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
	s.agentOwners = map[nostr.PubKey]nostr.PubKey{}
	s.channels = map[string]string{}
	s.workflows = map[nostr.ID]bool{}
	if s.icon != "" {
		s.add(&record{Type: iconRecord, Text: s.icon})
	}
	for _, read := range []func(context.Context) error{
		im.readAgents, im.readErased, im.readSanctions, im.readMembers, im.readChannels, im.readInvites,
		im.readArchived, im.readWorkflows, im.readRepositories,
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
	if im.Buzz.Open {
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
SELECT token_hash, created_by, floor(extract(epoch FROM expires_at))::bigint, use_count, coalesce(max_uses, 0),
    `+im.schema.or("relay_invites.revoked_at", "NULL")+` IS NOT NULL,
    EXISTS (SELECT FROM community_bans b WHERE b.community_id = $1
        AND (b.muted_until > now() OR `+im.schema.or("relay_invites.legacy_admission", "false")+`)
        AND (encode(b.pubkey, 'hex') = created_by OR b.pubkey IN (
            SELECT agent_owner_pubkey FROM users u WHERE u.community_id = $1 AND encode(u.pubkey, 'hex') = created_by)))
FROM relay_invites WHERE community_id = $1 AND expires_at > now() AND (max_uses IS NULL OR use_count < max_uses)`,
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
			im.state.add(&record{
				Type: inviteRecord, Id: hex.EncodeToString(hash), User: keyBytes(key), ExpiresAt: expiresAt,
				Uses: uses, MaxUses: maxUses,
			})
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

// readRepositories finds the announcements by the owners of the reserved names.
func (im *copier) readRepositories(ctx context.Context) error {
	s := &im.state
	owners := map[string]nostr.PubKey{}
	var name string
	var owner nostr.PubKey
	if err := im.each(ctx, "repositories", `SELECT repo_id, owner_pubkey FROM git_repo_names WHERE community_id = $1`,
		[]any{&name, hexKey{&owner}}, func() error {
			owners[name] = owner
			return nil
		}); err != nil {
		return err
	}
	newestFirst := fmt.Sprintf("kind = %d ORDER BY created_at DESC, id", nostr.KindGitRepository)
	err := im.eachEvent(ctx, newestFirst, func(ev *nostr.Event, _ string) error {
		name := ev.DTag()
		if h, _ := ev.Tags.First(kind.RepositoryChannelTag); owners[name] == ev.PubKey && s.imports(h) {
			delete(owners, name)
			s.add(&record{Type: repositoryRecord, Id: name, User: ev.PubKey[:], Events: [][]byte{ev.AppendJSON(nil)}})
		}
		return nil
	})
	for name := range owners {
		s.skip("repositories", name, "it was deleted or has no imported channel, so nobody can fetch it")
	}
	return err
}
