package agents

import (
	"context"
	"encoding/hex"
	"fmt"
	"time"

	"github.com/apiary-relay/apiary/pkg/api"
	"github.com/apiary-relay/apiary/pkg/model/access"
	"github.com/apiary-relay/apiary/pkg/model/tenant"
	"github.com/apiary-relay/apiary/pkg/nostr"
	"github.com/apiary-relay/apiary/pkg/nostr/kind"
	"github.com/apiary-relay/apiary/pkg/nostr/nip44"
	"github.com/apiary-relay/apiary/pkg/platform/postgres/stmt"
	"github.com/apiary-relay/apiary/services/ingest/internal/write/policy"
	"github.com/apiary-relay/apiary/services/ingest/internal/write/signer"
	"github.com/apiary-relay/apiary/services/ingest/internal/write/txn"
)

// isProfileDue is true if hosted agent a can and should publish its profile.
var isProfileDue = `a.profile_due AND ` + access.Admitted("a.community_id", "a.pubkey") + ` AND ` +
	access.TimedOutUntil("a.community_id", "a.pubkey") + ` IS NULL`

var sqlDueProfiles = stmt.Query1[tenant.ID, profile](`
SELECT a.pubkey AS agent, `+access.OwnerOf("$1", "a.pubkey")+` AS owner,
    a.name, a.anyone, a.prompters, a.profile_at AS at
FROM ingest.hosted_agents a WHERE a.community_id = $1 AND `+isProfileDue,
	stmt.Uses("hosted_agents_due"))

var sqlProfilePublished = stmt.Exec3[tenant.ID, nostr.PubKey, int64](`
UPDATE ingest.hosted_agents SET profile_due = false WHERE community_id = $1 AND pubkey = $2 AND profile_at = $3`)

// reply returns the answer to t's prompt, which also tags named.
func (t *turn) reply(text string, named []nostr.PubKey, outcome notice) *nostr.Event {
	ev := &nostr.Event{Kind: nostr.KindChat, Content: text, Tags: nostr.Tags{{"h", t.H}}}
	ev.CreatedAt = nostr.NextMessageTime(t.LastMessageAt, time.Now().Unix())
	if t.Forum {
		ev.Kind = nostr.KindForumComment
	}
	if !t.root().IsZero() {
		ev.Tags = append(ev.Tags, nostr.ReplyTag(t.Thread.String()))
	}
	ev.Tags = append(ev.Tags, nostr.Tag{"p", t.Asker.String()})
	for _, key := range named {
		if key != t.Asker && key != t.Agent {
			ev.Tags = append(ev.Tags, nostr.Tag{"p", key.String()})
		}
	}
	if t.PreviousRequired {
		seen := t.Thread
		if t.Stored {
			seen = t.ID
		}
		ev.Tags = append(ev.Tags, nostr.Tag{"previous", hex.EncodeToString(seen[:len(policy.Reference{})])})
	}
	ev.Tags = append(ev.Tags, nostr.Tag{kind.AgentReplyTag, t.ID.String()})
	t.tagSteps(ev, outcome.state())
	return ev
}

// postNotice tells t's thread why the turn has ended, if the agent can still post there.
func (s *Server) postNotice(ctx context.Context, t *turn) error {
	ended := false
	end := func(tx *txn.Tx) error {
		ended = true
		return s.end(ctx, tx, t, stateEnded, t.Notice)
	}
	if t.Notice == outOfChannel {
		t.Progress = api.TurnProgress{}
	}
	err := s.DB.Precheck(ctx, t.Community, t.Agent, func(r txn.Reader) error { return t.withholdLostSteps(ctx, r) })
	if err != nil {
		return err
	}
	reply := t.reply(noticeTexts[t.Notice], nil, t.Notice)
	with := func(tx *txn.Tx, _ policy.Verdict) error {
		if !t.isIn(tx) {
			return errForbidden
		}
		if err := end(tx); err != nil {
			return err
		}
		return t.record(ctx, tx, reply.ID, t.Notice.state())
	}
	_, err = s.publish(t.acting(ctx), t.Agent, signer.Write{Community: t.Community, Event: reply, With: with})
	if isRejection(err) || err == nil && !ended {
		_, err = s.DB.ModifyActive(ctx, t.Community, t.Agent, end)
	}
	if err == nil {
		s.showProgress(ctx, t, t.Notice.state())
	}
	return ignoreMoved(err)
}

// publishMetric tells the owner what a turn has used (NIP-AM). The agent's totals do not depend on it.
func (s *Server) publishMetric(ctx context.Context, t *turn, in api.TurnResult) {
	key, err := s.key(ctx, t.Community, t.Agent)
	if err != nil {
		return
	}
	now := time.Now()
	input := clamp(in.InputTokens)
	output := clamp(in.OutputTokens)
	content, err := nip44.Encrypt(key, t.Owner, encode(map[string]any{
		"harness": "apiary", "turnId": t.Credential, "timestamp": now.UTC().Format(time.RFC3339),
		"turn": map[string]int64{"inputTokens": input, "outputTokens": output, "totalTokens": input + output},
	}))
	if err != nil {
		return
	}
	_, _ = s.publish(ctx, t.Agent, signer.Write{Community: t.Community, Event: &nostr.Event{
		Kind: nostr.KindTurnMetric, CreatedAt: now.Unix(), Content: content,
		Tags: nostr.Tags{{"p", t.Owner.String()}, {"agent", t.Agent.String()}},
	}})
}

// profile is a row of sqlDueProfiles.
type profile struct {
	Agent, Owner nostr.PubKey
	Name         string
	Anyone       bool
	Prompters    []nostr.PubKey
	At           int64
}

// events returns the agent's profile, and the record from which Buzz's clients list agents.
func (p profile) events() []*nostr.Event {
	respondTo := "owner-only"
	if p.Anyone {
		respondTo = "anyone"
	} else if len(p.Prompters) > 0 {
		respondTo = "allowlist"
	}
	return []*nostr.Event{
		{Kind: nostr.KindMetadata, CreatedAt: p.At, Content: encode(map[string]any{
			"name": p.Name, "display_name": p.Name, "bot": true,
		})},
		{Kind: nostr.KindAgentProfile, CreatedAt: p.At, Content: encode(map[string]any{
			"name": p.Name, "display_name": p.Name, "agent_type": "agent", "channel_add_policy": policy.AddAnyone,
			"respond_to": respondTo, "respond_to_allowlist": p.Prompters, "owner": p.Owner,
		})},
	}
}

// publishProfiles publishes the profiles of a community's agents whose settings have changed.
func (s *Server) publishProfiles(ctx context.Context, community tenant.ID) error {
	profiles, err := sqlDueProfiles(community).All(ctx, s.DB.Pool)
	if err != nil {
		return fmt.Errorf("find changed agents: %w", err)
	}
	for _, p := range profiles {
		for _, ev := range p.events() {
			_, err := s.publish(ctx, p.Agent, signer.Write{Community: community, Event: ev})
			if err != nil && !isRejection(err) {
				return fmt.Errorf("publish agent's profile: %w", err)
			}
		}
		if _, err := sqlProfilePublished(community, p.Agent, p.At).Exec(ctx, s.DB.Pool); err != nil {
			return fmt.Errorf("record agent's profile: %w", err)
		}
	}
	return nil
}
