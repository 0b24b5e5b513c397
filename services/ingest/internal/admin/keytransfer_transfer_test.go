package admin_test

import (
	"encoding/json"
	"slices"
	"strconv"
	"testing"
	"time"

	"github.com/jackc/pgx/v5"
	"github.com/stretchr/testify/require"

	"github.com/apiary-relay/apiary/pkg/nostr"
	"github.com/apiary-relay/apiary/pkg/nostr/kind"
	"github.com/apiary-relay/apiary/pkg/nostr/wire"
	"github.com/apiary-relay/apiary/pkg/platform/commitlog"
	"github.com/apiary-relay/apiary/pkg/testkit/nostrtest"
	importerv1 "github.com/apiary-relay/apiary/proto/gen/apiary/importer/v1"
	ingestv1 "github.com/apiary-relay/apiary/proto/gen/apiary/ingest/v1"
	"github.com/apiary-relay/apiary/services/ingest/internal/admin/importer"
	"github.com/apiary-relay/apiary/services/ingest/internal/admin/keytransfer"
	"github.com/apiary-relay/apiary/services/ingest/internal/admin/moderation"
	"github.com/apiary-relay/apiary/services/ingest/internal/admin/relaykey"
	"github.com/apiary-relay/apiary/services/ingest/internal/chat/membership"
	"github.com/apiary-relay/apiary/services/ingest/internal/storetest"
	"github.com/apiary-relay/apiary/services/ingest/internal/write/events"
	"github.com/apiary-relay/apiary/services/ingest/internal/write/policy"
)

const host = "closed.example"

// team is a closed community with the users of storetest.Fixture.NewClosedCommunity. Its owner may transfer a key
// alone until its admins have had their role for long enough to count.
type team struct {
	*storetest.Fixture
	sent int
	// published is what the latest command added to the log.
	published events.Published
}

func newTeam(t *testing.T) *team {
	t.Helper()
	f := storetest.New(t).WithKey()
	f.Community = f.NewClosedCommunity()
	f.Set(`{"allow_lone_transfer":true}`)
	return &team{Fixture: f}
}

func hexKey(name string) string { return nostrtest.PubKey(name).String() }

func transferred(name string) policy.Verdict { return keytransfer.Transferred(nostrtest.PubKey(name)) }

func (f *team) send(author string, k nostr.Kind, opts ...nostrtest.Option) policy.Verdict {
	f.T.Helper()
	f.sent++
	opts = append(opts, nostrtest.Tag("nonce", strconv.Itoa(f.sent)))
	v, published := f.Execute(f.Command(f.Community, author, k, opts...))
	f.published = published
	return v
}

// requireRecheckOfEverybody checks that the latest command has raised the ACL version, and has not confined the
// change to some keys.
func (f *team) requireRecheckOfEverybody(before uint64) {
	f.T.Helper()
	require.Greater(f.T, f.ACLVersion(f.Community), before)
	require.NotNil(f.T, f.published[f.Community])
	for _, change := range f.published[f.Community].GetAccessChanges() {
		require.NotZero(f.T, change.GetChannelId(), "only some keys are rechecked")
	}
}

func (f *team) must(author string, k nostr.Kind, opts ...nostrtest.Option) policy.Verdict {
	f.T.Helper()
	v := f.send(author, k, opts...)
	require.True(f.T, v.Accepted(), v.Message)
	return v
}

func (f *team) replace(actor, old, successor string) policy.Verdict {
	f.T.Helper()
	return f.send(actor, nostr.KindIdentityArchiveRequest, nostrtest.Recovery(f.T, old, successor, host)...)
}

func (f *team) post(author, h string) policy.Verdict {
	f.T.Helper()
	return f.send(author, nostr.KindChat, nostrtest.Channel(h))
}

// conversation opens a conversation and returns its ID.
func (f *team) conversation(author, other string) string {
	f.T.Helper()
	var opened struct {
		ID string `json:"channel_id"`
	}
	text := f.must(author, nostr.KindOpenConversation, storetest.P(other)).Message
	require.NoError(f.T, json.Unmarshal([]byte(text[len("response:"):]), &opened))
	return opened.ID
}

// stored signs the pending events, and returns the events of a kind in channel h that have a tag.
func (f *team) stored(k nostr.Kind, h, tag string) (found []*nostr.Event) {
	f.T.Helper()
	for due := 1; due > 0; {
		var err error
		due, err = f.Channels.SignMemberLists(f.T.Context(), 100)
		require.NoError(f.T, err)
	}
	rows, _ := f.Admin.Query(f.T.Context(), `
SELECT e.body FROM ingest.events e LEFT JOIN ingest.channels c ON c.id = e.channel_id
WHERE e.community_id = $1 AND e.kind = $2 AND coalesce(c.h, '') = $3 ORDER BY e.seq`, f.Community, int32(k), h)
	bodies, err := pgx.CollectRows(rows, pgx.RowTo[commitlog.JSON])
	require.NoError(f.T, err)
	for _, raw := range bodies {
		ev, err := wire.DecodeEvent(raw, wire.Limits{})
		require.NoError(f.T, err)
		if ev.Tags.Count(tag) > 0 {
			found = append(found, ev)
		}
	}
	return found
}

func TestTransfer_MovesAccessToTheNewKey(t *testing.T) {
	f := newTeam(t)
	revoked := f.RecordRevocations()
	secret := nostrtest.Channel("secret")
	f.must("bob", nostr.KindCreateChannel, secret, nostrtest.Tag("name", "secret"), nostrtest.Tag("visibility", "private"))
	require.NoError(t, f.Attest(f.Community, "bot", "bob", time.Time{}))
	f.must("bob", nostr.KindPutUser, secret, storetest.P("bot"))
	dm := f.conversation("bob", "carol")
	f.must("bob", nostr.KindGitRepository, nostrtest.Tag("d", "tools"), nostrtest.Tag("buzz-channel", "secret"))
	flow := []nostrtest.Option{secret, nostrtest.Tag("d", "7b0c1f0e-52c6-4f0b-9d0a-0d5c6f1f8a11"), nostrtest.Content(
		"name: w\ntrigger:\n  on: webhook\nsteps:\n  - id: a\n    action: send_message\n    text: hi\n")}
	f.must("bob", nostr.KindWorkflow, flow...)

	require.Equal(t, moderation.ModeratorsOnly, f.replace("bob", "bob", "thief"))
	require.Equal(t, keytransfer.Outranked, f.replace("admin", "second", "new"))
	require.Equal(t, keytransfer.Outranked, f.replace("admin", "owner", "new"))

	version := f.ACLVersion(f.Community)
	require.Equal(t, transferred("new"), f.replace("owner", "bob", "new"), "the admins are too new to count")
	f.requireRecheckOfEverybody(version)
	require.Equal(t, transferred("new"), f.replace("admin", "bob", "new"), "a retry")
	require.Equal(t, keytransfer.AlreadyReplaced, f.replace("admin", "bob", "other"))
	require.Len(t, *revoked, 2, "the old key and its agent")

	// The old key is finished, whatever it or a moderator sends.
	require.Equal(t, policy.Banned, f.post("bob", "secret"))
	require.Equal(t, policy.Banned, f.send("bob", nostr.KindVanish, nostrtest.Tag("relay", "ALL_RELAYS")))
	require.False(t,
		f.send("owner", nostr.KindIdentityUnarchiveRequest, nostrtest.Tag("-"), storetest.P("bob")).Accepted())
	require.Equal(t, membership.TargetBanned, f.send("owner", nostr.KindRelayAddMember, storetest.P("bob")))
	members := f.MemberList(f.Community)
	require.NotContains(t, members, hexKey("bob"))
	require.Equal(t, "member", members[hexKey("new")])
	overlays := relaykey.NewOverlays(f.Events, nostrtest.Key("relay"), keyIsCurrent, now)
	readers := &ingestv1.SignMemberListRequest{
		Community: int64(f.Community), Pubkeys: slices.Repeat([][]byte{storetest.Key("bob")}, 16),
	}
	list, err := overlays.SignMemberList(t.Context(), readers)
	require.NoError(t, err)
	require.Empty(t, list.GetEvent())
	readers.Pubkeys = append(readers.Pubkeys, storetest.Key("new"))
	_, err = overlays.SignMemberList(t.Context(), readers)
	require.ErrorContains(t, err, "too many keys")

	// A change that signs the member list at once must not cancel the announcement.
	f.must("new", nostr.KindPutUser, secret, storetest.P("carol"))
	for _, h := range []string{"secret", dm} {
		require.Zero(t, f.post("new", h))
		notices := f.stored(nostr.KindSystemMessage, h, "transfer")
		require.Len(t, notices, 1)
		require.JSONEq(t, `{"type":"key_replaced","actor":"`+hexKey("owner")+`","target":"`+hexKey("bob")+
			`","replacement":"`+hexKey("new")+`"}`, notices[0].Content)
		messages := f.stored(nostr.KindChat, h, kind.NoticeTag)
		require.Len(t, messages, 1)
		require.Contains(t, messages[0].Content, "replaced the key")
		for _, notice := range []*nostr.Event{notices[0], messages[0], f.stored(nostr.KindIdentityArchived, "", "p")[0]} {
			f.must("new", nostr.KindReport, idTag(notice)) // the admin cannot read it
			_, err := f.Moderation.Moderate(t.Context(),
				moderation.Request{Community: f.Community, Actor: nostrtest.PubKey("admin")}, moderation.BanEvent(notice.ID))
			require.ErrorContains(t, err, moderation.AnnouncementProtected.Message)
			v := f.send("new", nostr.KindDeleteEvent, nostrtest.Channel(h), nostrtest.Tag("e", notice.ID.String()))
			require.Contains(t, v.Message, "not yours to delete")
		}
	}
	require.Equal(t, dm, f.conversation("carol", "new"))
	require.Contains(t, f.stored(nostr.KindChannelMetadata, dm, "p")[0].Tags, nostr.Tag{"p", hexKey("new")})
	require.Contains(t, f.stored(nostr.KindChannelAdmins, "secret", "p")[0].Tags, nostr.Tag{"p", hexKey("new"), "owner"})
	require.Equal(t, 1, f.Count(`SELECT count(*) FROM media.repositories WHERE owner = $1 AND $2 = ANY (former_owners)`,
		storetest.Key("new"), storetest.Key("bob")))
	require.Contains(t, f.must("new", nostr.KindWorkflow, flow...).Message, "webhook_secret", "a new secret")
	require.Equal(t, 1, f.Count(`SELECT count(*) FROM ingest.events WHERE kind = 30620 AND expires_at IS NULL`))

	// The agent waits for an attestation by the new key, and then leaves channels with that key.
	require.Equal(t, policy.Banned, f.post("bot", "secret"))
	require.ErrorIs(t, f.Attest(f.Community, "bot", "bob", time.Time{}), membership.ErrBanned)
	require.ErrorIs(t, f.Attest(f.Community, "bot", "carol", time.Time{}), membership.ErrBanned)
	require.NoError(t, f.Attest(f.Community, "bot", "new", time.Time{}))
	require.Zero(t, f.post("bot", "secret"))
	require.Equal(t, 1, f.Count(`SELECT count(*) FROM ingest.channel_members WHERE pubkey = $1 AND added_by = $2`,
		storetest.Key("bot"), storetest.Key("new")))

	// Sanctions follow the person, also when they name an earlier key.
	f.must("admin", nostr.KindTimeout, storetest.P("bob"), storetest.Expiration(time.Now().Add(time.Hour)))
	require.Equal(t, transferred("newer"), f.replace("owner", "new", "newer"))
	require.Contains(t, f.post("newer", "secret").Message, "timed out")
	f.must("admin", nostr.KindBan, storetest.P("bob"))
	require.Equal(t, policy.Banned, f.post("newer", dm))
	require.Equal(t, transferred("newest"), f.replace("owner", "newer", "newest"))
	require.Equal(t, policy.Banned, f.post("newest", dm))
	require.NotContains(t, f.MemberList(f.Community), hexKey("newest"))

	// A ban is no way around the announcement.
	f.must("admin", nostr.KindUntimeout, storetest.P("bob"))
	f.must("admin", nostr.KindUnban, storetest.P("bob"))
	require.Zero(t, f.post("newest", "secret"))
	require.Len(t, f.stored(nostr.KindSystemMessage, "secret", "transfer"), 3)

	// An attestation ends the agent's suspension, but not its ban.
	f.must("admin", nostr.KindBan, storetest.P("bot"))
	require.ErrorIs(t, f.Attest(f.Community, "bot", "newest", time.Time{}), membership.ErrBanned)
	f.must("admin", nostr.KindUnban, storetest.P("bot"))
	require.NoError(t, f.Attest(f.Community, "bot", "newest", time.Time{}))
}

func TestTransfer_ClaimsImportedAuthors(t *testing.T) {
	f := newTeam(t)
	server := &importer.ImportServer{Store: f.Events, KeyTransfers: f.KeyTransfers}
	register := func(emails map[string]string) (*ingestv1.ImportAuthorsResponse, error) {
		req := &ingestv1.ImportAuthorsRequest{Community: int64(f.Community)}
		for name, email := range emails {
			req.Authors = append(req.Authors, &ingestv1.ImportedAuthor{Pubkey: storetest.Key(name), Email: email})
		}
		return server.ImportAuthors(t.Context(), req)
	}
	verify := func(name, email string) int64 {
		resp, err := (&keytransfer.Server{Store: f.KeyTransfers}).ClaimByEmail(t.Context(),
			&ingestv1.ClaimByEmailRequest{Community: int64(f.Community), Pubkey: storetest.Key(name), Email: email})
		require.NoError(t, err)
		return resp.GetClaimed()
	}
	importChannel := func(h, channelType string, members ...string) {
		list := []nostrtest.Option{nostrtest.Kind(nostr.KindChannelMembers), nostrtest.Tag("d", h)}
		for _, name := range members {
			list = append(list, storetest.P(name))
		}
		metadata := nostrtest.Event(t, "source", nostrtest.Kind(nostr.KindChannelMetadata),
			nostrtest.Tag("d", h), nostrtest.Tag("private"), nostrtest.Tag("t", channelType))
		resp, err := (&importer.StateServer{DB: f.Events}).ApplyRecords(t.Context(), &importerv1.ApplyRecordsRequest{
			Source: &importerv1.Source{Community: int64(f.Community), Name: "source", Keys: [][]byte{metadata.PubKey[:]}},
			Records: []*importerv1.Record{{
				Type: importerv1.RecordType_RECORD_TYPE_CHANNEL, Channel: h, Digest: metadata.ID[:], CreateOnly: true,
				Events: [][]byte{nostrtest.Raw(metadata), nostrtest.Raw(nostrtest.Event(t, "source", list...))},
			}},
		})
		require.NoError(t, err)
		require.Empty(t, resp.GetResults()[0].GetRejection())
	}

	_, err := register(map[string]string{"bob": ""})
	require.ErrorContains(t, err, "in use")
	require.Zero(t, verify("carol", "carol@example.com"), "before the import")
	authors := map[string]string{
		"old bob": "Bob@example.com", "older bob": "bob@example.com", "old carol": "carol@example.com",
		"old kim": "kim@example.com", "old admin": "",
	}
	resp, err := register(authors)
	require.NoError(t, err)
	require.EqualValues(t, 5, resp.GetAdded())
	require.EqualValues(t, 1, resp.GetClaimed())
	importChannel("plans", "stream", "old bob", "older bob", "old carol", "old kim")
	importChannel("chat", "dm", "old bob", "old carol")
	importChannel("other", "dm", "old admin", "old kim")
	require.Equal(t, []nostr.Tag{{"p", hexKey("carol"), "", "member"}},
		slices.Collect(f.stored(nostr.KindChannelMembers, "plans", "d")[0].Tags.All("p")), "unclaimed authors are not listed")
	require.Equal(t, policy.Banned, f.post("old bob", "plans"))
	message := f.Chat("old bob", "plans", "from the archive")
	message.Import = &policy.Import{AnyChannel: true}
	f.MustAccept(message)

	require.Zero(t, verify("stranger", "bob@example.com"))
	require.Zero(t, verify("bob", ""))
	require.Zero(t, verify("bob", "\u212aim@example.com"), "the Kelvin sign is not a K")
	require.False(t, f.post("bob", "plans").Accepted())
	live := f.conversation("bob", "carol")
	require.EqualValues(t, 2, verify("bob", "BOB@example.com"))
	require.Zero(t, verify("second", "bob@example.com"), "already claimed")
	require.Zero(t, f.post("bob", "plans"))
	require.Zero(t, f.post("bob", "chat"))
	require.Equal(t, live, f.conversation("carol", "bob"))
	notices := f.stored(nostr.KindSystemMessage, "plans", "transfer")
	require.Len(t, notices, 2)
	require.NotContains(t, notices[0].Content, "actor", "no moderator took part")

	require.Equal(t, keytransfer.ClaimantNotMember, f.replace("admin", "old admin", "stranger"))
	require.Equal(t, transferred("second"), f.replace("owner", "old admin", "second"))
	require.Zero(t, f.post("second", "other"))
	require.Equal(t, "admin", f.MemberList(f.Community)[hexKey("second")])
	f.must("admin", nostr.KindBan, storetest.P("old kim"))
	require.Zero(t, verify("carol", "kim@example.com"), "a ban prevents the claim")
	require.Equal(t, keytransfer.Outranked, f.replace("admin", "old kim", "second"), "it would ban a moderator")

	resp, err = register(authors)
	require.NoError(t, err)
	require.Zero(t, resp.GetAdded()+resp.GetClaimed())
	importChannel("chat", "dm", "old bob", "old carol")
	require.Len(t, f.stored(nostr.KindIdentityArchived, "", "transfer"), 4)

	later := map[string]string{"older carol": "carol@example.com"}
	f.must("admin", nostr.KindBan, storetest.P("carol"))
	resp, err = register(later)
	require.NoError(t, err)
	require.Zero(t, resp.GetClaimed(), "she was banned after she verified the address")
	f.must("admin", nostr.KindUnban, storetest.P("carol"))
	resp, err = register(later)
	require.NoError(t, err)
	require.EqualValues(t, 1, resp.GetClaimed())
}

func TestImportAuthors_RaisesTheACLVersion(t *testing.T) {
	f := newTeam(t)
	version := f.ACLVersion(f.Community)
	server := &importer.ImportServer{Store: f.Events, KeyTransfers: f.KeyTransfers}
	_, err := server.ImportAuthors(t.Context(), &ingestv1.ImportAuthorsRequest{
		Community: int64(f.Community), Authors: []*ingestv1.ImportedAuthor{{Pubkey: storetest.Key("author")}},
	})
	require.NoError(t, err)
	require.Greater(t, f.ACLVersion(f.Community), version)
}

func TestArchiveRequest_RefusesMalformedTransfers(t *testing.T) {
	successor := nostrtest.Tag("replaced-by", hexKey("new"))
	transfer := func(mode ...string) nostrtest.Option { return nostrtest.Tag(append([]string{"transfer"}, mode...)...) }
	for want, opts := range map[string][]nostrtest.Option{
		"applies only to archive requests": {nostrtest.Kind(nostr.KindIdentityUnarchiveRequest), successor},
		"with one transfer tag":            {successor, transfer(), transfer("takeover")},
		"the value unlink or takeover":     {successor, transfer("steal")},
		"needs a replaced-by tag":          {transfer("takeover")},
	} {
		request := []nostrtest.Option{
			nostrtest.Kind(nostr.KindIdentityArchiveRequest), nostrtest.Tag("-"), storetest.P("bob"),
		}
		_, v := storetest.Check(nostrtest.Event(t, "owner", append(request, opts...)...))
		require.Contains(t, v.Message, want)
	}
}
