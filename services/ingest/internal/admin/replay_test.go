package admin_test

import (
	"context"
	"encoding/json"
	"net/netip"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/apiary-relay/apiary/pkg/api"
	"github.com/apiary-relay/apiary/pkg/model/journal"
	"github.com/apiary-relay/apiary/pkg/nostr"
	"github.com/apiary-relay/apiary/pkg/testkit/nostrtest"
	"github.com/apiary-relay/apiary/pkg/testkit/prereq"
	"github.com/apiary-relay/apiary/services/ingest/internal/admin/moderation"
	"github.com/apiary-relay/apiary/services/ingest/internal/admin/offboarding"
	"github.com/apiary-relay/apiary/services/ingest/internal/admin/personaldata"
	"github.com/apiary-relay/apiary/services/ingest/internal/admin/replay"
	"github.com/apiary-relay/apiary/services/ingest/internal/admin/settings"
	"github.com/apiary-relay/apiary/services/ingest/internal/chat/groups"
	"github.com/apiary-relay/apiary/services/ingest/internal/identity/account"
	"github.com/apiary-relay/apiary/services/ingest/internal/identity/credential"
	"github.com/apiary-relay/apiary/services/ingest/internal/storetest"
	"github.com/apiary-relay/apiary/services/ingest/internal/write/policy"
	"github.com/apiary-relay/apiary/services/ingest/internal/write/txn"
)

// sqlAccess lists what decides access, in a form that two fixtures can share.
const sqlAccess = `SELECT ARRAY(
    SELECT concat_ws(' ', 'member', pubkey, role) FROM ingest.community_members
    UNION ALL SELECT concat_ws(' ', 'seat', pubkey, role) FROM ingest.channel_members
    UNION ALL SELECT concat_ws(' ', 'group', pubkey) FROM ingest.group_members
    UNION ALL SELECT concat_ws(' ', 'ban', pubkey, by_operator, expires_at) FROM ingest.banned_pubkeys
    UNION ALL SELECT concat_ws(' ', 'credential', id, signed_in) FROM ingest.credentials
    UNION ALL SELECT concat_ws(' ', 'account', pubkey, active) FROM ingest.people
    UNION ALL SELECT concat_ws(' ', 'agent', owner, pubkey) FROM ingest.revoked_agents
    UNION ALL SELECT concat_ws(' ', 'vanished', pubkey, until) FROM ingest.vanished
    UNION ALL SELECT concat_ws(' ', 'settings', access, token_days, key_export) FROM ingest.communities
    UNION ALL SELECT concat_ws(' ', 'channel', h, visibility, restricted, closed, announcement, archived_at IS NULL,
        deleted_at IS NULL)
        FROM ingest.channels
    UNION ALL SELECT concat_ws(' ', 'link', handle) FROM ingest.group_channels
    UNION ALL SELECT concat_ws(' ', 'group', handle) FROM ingest.groups
    UNION ALL SELECT concat_ws(' ', 'timeout', pubkey, expires_at) FROM ingest.timeouts
    UNION ALL SELECT concat_ws(' ', 'network', network) FROM ingest.blocked_networks
    UNION ALL SELECT 'invite' FROM ingest.invites
    UNION ALL SELECT 'code' FROM ingest.channel_invites ORDER BY 1)`

// replayScene is a community as a backup has it.
type replayScene struct {
	*team

	accounts *account.Store
}

func newReplayScene(t *testing.T) replayScene {
	t.Helper()
	f := replayScene{team: newTeam(t)}
	f.accounts = account.New(f.Events, nil)
	f.accounts.OnActivation(offboarding.FollowAccount)
	f.Set(`{"forbid_vanishing":false}`)
	f.CreateChannel("plans", nostrtest.Tag("private"))
	f.must("owner", nostr.KindPutUser, nostrtest.Channel("plans"), storetest.P("bob"))
	f.must("owner", nostr.KindCreateInvite, nostrtest.Channel("plans"), nostrtest.Tag("code", "a-long-and-secret-code"))
	require.NoError(t, f.Attest(f.Community, "robot", "bob", time.Now().Add(time.Hour)))
	_, err := api.CreateGroup.Call(t.Context(), f.As("owner"), api.GroupRequest{Handle: "staff"})
	require.NoError(t, err)
	_, err = api.UpdateGroup.Call(t.Context(), f.As("owner"), api.GroupUpdate{Handle: "staff", Add: bobAlone})
	require.NoError(t, err)
	f.CreateChannel("hall")
	f.must("owner", nostr.KindPutUser, nostrtest.Channel("hall"), storetest.P("carol"), nostrtest.Tag("role", "admin"))
	_, err = api.CreateGroup.Call(t.Context(), f.As("owner"), api.GroupRequest{Handle: "empty"})
	require.NoError(t, err)
	_, err = f.Groups.Link(t.Context(), f.Caller("owner"), emptyInHall)
	require.NoError(t, err)
	f.Exec(`INSERT INTO ingest.people (community_id, id, issuer, subject, pubkey) VALUES ($1, $2, 'issuer', 'carol', $3)`,
		carolsAccount, storetest.Key("carol"))
	f.Exec(`
INSERT INTO ingest.credentials (community_id, id, kind, signed_in, secret_hash, issuer, name, scopes, expires_at,
    channel_ids)
SELECT $1, kind, kind, kind = 'session', sha256(kind::bytea), $2, '', '{}', now() + interval '1 day', '{}'
FROM unnest('{session,token}'::text[]) AS kind`, storetest.Key("bob"))
	f.Exec(`INSERT INTO ingest.invites VALUES ($1, sha256(''), 'member', $2, now() + interval '1 day')`,
		storetest.Key("owner"))
	f.Exec(`DELETE FROM commitlog.journal WHERE community_id = $1`)
	return f
}

const carolsAccount = "00000000-0000-4000-8000-000000000001"

var emptyInHall = api.GroupLink{Handle: "empty", Channel: "hall"}

var bobAlone = []nostr.PubKey{nostrtest.PubKey("bob")}

func (f replayScene) access() (rows []string) {
	require.NoError(f.T, f.Admin.QueryRow(f.T.Context(), sqlAccess).Scan(&rows))
	return rows
}

func (f replayScene) modify(fn func(context.Context, *txn.Tx) error) {
	_, err := f.Events.Modify(f.T.Context(), f.Community, nostr.PubKey{}, func(tx *txn.Tx) error {
		return fn(f.T.Context(), tx)
	})
	require.NoError(f.T, err)
}

func (f replayScene) setActive(active bool) {
	f.modify(func(ctx context.Context, tx *txn.Tx) error {
		p, err := account.ByID(ctx, tx.Reader, carolsAccount)
		require.NoError(f.T, err)
		return f.accounts.SetActive(ctx, tx, p, active)
	})
}

func (f replayScene) offboard() {
	f.modify(func(ctx context.Context, tx *txn.Tx) error {
		return offboarding.Offboard(ctx, tx, bobAlone[0], "", moderation.ByOperator)
	})
}

func (f replayScene) recorded() (acts []journal.Act) {
	require.NoError(f.T, f.Admin.QueryRow(f.T.Context(),
		`SELECT jsonb_agg(act) FROM commitlog.journal WHERE community_id = $1`, f.Community).Scan(&acts))
	return acts
}

func (f replayScene) repeat(acts []journal.Act) {
	for _, a := range acts {
		data, err := json.Marshal(a)
		require.NoError(f.T, err)
		f.Exec(`INSERT INTO ingest.replays VALUES ($1, $2, $3::text::jsonb)`, a.At, string(data))
	}
	r := replay.Replayer{
		DB: f.Events, Accounts: f.accounts, PersonalData: &personaldata.Server{DB: f.Events, Wake: func() {}},
	}
	for range acts {
		repeated, err := r.Step(f.T.Context(), 1)
		require.NoError(f.T, err)
		require.Equal(f.T, 1, repeated)
	}
}

func TestReplay_TakesAwayWhatTheOriginalActsDid(t *testing.T) {
	prereq.Slow(t)
	bob := storetest.P("bob")
	tomorrow := storetest.Expiration(time.Now().Add(24 * time.Hour))
	hall := nostrtest.Channel("hall")
	edit := func(tag ...string) func(replayScene) {
		return func(f replayScene) { f.must("owner", nostr.KindEditMetadata, hall, nostrtest.Tag(tag...)) }
	}
	for name, act := range map[string]func(replayScene){
		"private channel":      edit("visibility", "private"),
		"closed channel":       edit("closed"),
		"restricted channel":   edit("restricted"),
		"announcement channel": edit("join_role", "guest"),
		"archived channel":     edit("archived", "true"),
		"deleted channel":      func(f replayScene) { f.must("owner", nostr.KindDeleteChannel, hall) },
		"leaving":              func(f replayScene) { f.must("carol", nostr.KindLeaveRequest, hall) },
		"role in a channel": func(f replayScene) {
			f.must("owner", nostr.KindPutUser, hall, storetest.P("carol"), nostrtest.Tag("role", "member"))
		},
		"timeout": func(f replayScene) { f.must("owner", nostr.KindTimeout, bob, tomorrow) },
		"setting": func(f replayScene) {
			f.modify(func(ctx context.Context, tx *txn.Tx) error {
				_, err := settings.Declare(ctx, tx, api.Settings{TokenDays: new(3)})
				return err
			})
		},
		"network": func(f replayScene) {
			request := moderation.Request{Community: f.Community, Actor: nostrtest.PubKey("owner")}
			_, err := f.Moderation.Moderate(f.T.Context(), request,
				moderation.BlockNetwork(netip.MustParsePrefix("192.0.2.7/32")))
			require.NoError(f.T, err)
		},
		"unlinked group": func(f replayScene) {
			_, err := f.Groups.Unlink(f.T.Context(), f.Caller("owner"), emptyInHall)
			require.NoError(f.T, err)
		},
		"deleted group": func(f replayScene) {
			f.modify(func(ctx context.Context, tx *txn.Tx) error { return groups.Drop(ctx, tx, "empty") })
		},
		"ban":        func(f replayScene) { f.must("owner", nostr.KindBan, bob) },
		"suspension": func(f replayScene) { f.must("owner", nostr.KindBan, bob, tomorrow) },
		"lifted ban": func(f replayScene) {
			f.must("owner", nostr.KindBan, bob)
			f.must("owner", nostr.KindUnban, bob)
		},
		"lifted suspension": func(f replayScene) {
			f.must("owner", nostr.KindBan, bob, tomorrow)
			f.must("owner", nostr.KindUnban, bob)
		},
		"offboarding":  replayScene.offboard,
		"deactivation": func(f replayScene) { f.setActive(false) },
		"removal":      func(f replayScene) { f.must("owner", nostr.KindRelayRemoveMember, bob) },
		"return as a guest": func(f replayScene) {
			f.must("owner", nostr.KindRelayRemoveMember, bob)
			f.PutMember(f.Community, "bob", policy.RoleGuest)
		},
		"demotion": func(f replayScene) { f.PutMember(f.Community, "admin", policy.RoleMember) },
		"channel":  func(f replayScene) { f.must("owner", nostr.KindRemoveUser, nostrtest.Channel("plans"), bob) },
		"group": func(f replayScene) {
			_, err := api.UpdateGroup.Call(f.T.Context(), f.As("owner"), api.GroupUpdate{Handle: "staff", Remove: bobAlone})
			require.NoError(f.T, err)
		},
		"agent":     func(f replayScene) { f.must("bob", nostr.KindRevokeAgent, storetest.P("robot")) },
		"vanishing": func(f replayScene) { f.MustSend("bob", nostr.KindVanish, "", nostrtest.Tag("relay", "ALL_RELAYS")) },
		"logout at the provider": func(f replayScene) {
			f.modify(func(ctx context.Context, tx *txn.Tx) error {
				return credential.Revoke(ctx, tx, bobAlone[0], credential.Selection{ID: "session", ByProvider: true})
			})
		},
		"invite": func(f replayScene) {
			_, err := f.Members.RevokeInvite(f.T.Context(), f.Caller("owner"), api.InviteRef{ID: "e3b0c44298fc1c14"})
			require.NoError(f.T, err)
		},
		"channel invite": func(f replayScene) {
			list, err := api.ListChannelInvites.Call(f.T.Context(), f.As("owner"), api.ChannelInviteQuery{Channel: "plans"})
			require.NoError(f.T, err)
			ref := api.ChannelInviteRef{Channel: "plans", ID: list.Invites[0].ID}
			_, err = api.RevokeChannelInvite.Call(f.T.Context(), f.As("owner"), ref)
			require.NoError(f.T, err)
		},
	} {
		var acts []journal.Act
		var want []string
		t.Run(name+"/original", func(t *testing.T) {
			f := newReplayScene(t)
			act(f)
			acts = f.recorded()
			want = f.access()
		})
		t.Run(name+"/restored", func(t *testing.T) {
			f := newReplayScene(t)
			require.NotEqual(t, want, f.access())
			f.repeat(acts)
			require.Equal(t, want, f.access())
		})
	}
}

func TestReplay_BansAReplacedKeyAndGrantsNothing(t *testing.T) {
	var acts []journal.Act
	t.Run("original", func(t *testing.T) {
		f := newReplayScene(t)
		require.Equal(t, transferred("new"), f.replace("owner", "bob", "new"))
		f.PutMember(f.Community, "carol", policy.RoleAdmin)
		f.PutMember(f.Community, "dave", policy.RoleMember)
		acts = f.recorded()
	})
	f := newReplayScene(t)
	f.repeat(acts)
	require.Equal(t, policy.Banned, f.post("bob", "plans"))
	require.Zero(t, f.Count(`SELECT count(*) FROM ingest.community_members
WHERE pubkey IN ($1, $2) OR pubkey = $3 AND role = 'admin'`,
		storetest.Key("new"), storetest.Key("dave"), storetest.Key("carol")))
}

func TestReplay_KnowsEveryAct(t *testing.T) {
	repeaters := replay.Replayer{}.Repeaters()
	for _, kind := range journal.Kinds() {
		require.Contains(t, repeaters, kind)
	}
}
