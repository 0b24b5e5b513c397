package search

import (
	"fmt"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/apiary-relay/apiary/pkg/api"
	"github.com/apiary-relay/apiary/pkg/api/errcode"
	"github.com/apiary-relay/apiary/pkg/nostr"
	"github.com/apiary-relay/apiary/pkg/platform/fault"
	"github.com/apiary-relay/apiary/pkg/testkit/nostrtest"
)

func TestReadManagement_RendersEachList(t *testing.T) {
	s, db := newService(t, testConfig())
	serve(t, s)
	alice, bob, carol, dave := nostrtest.PubKey("alice"), nostrtest.PubKey("bob"), nostrtest.PubKey("carol"),
		nostrtest.PubKey("dave")
	community, other := db.Community(t, "open", carol), db.Community(t, "open")
	db.Promote(t, community, "owner", alice)
	db.Promote(t, other, "owner", bob)
	db.Exec(t, `UPDATE ingest.community_members SET added_at = now() - interval '1 day' WHERE pubkey = $1`, alice[:])
	db.Ban(t, community, dave)
	db.Ban(t, other, carol)
	id := nostr.ID{7}
	db.Exec(t, `INSERT INTO ingest.banned_events (community_id, id, reason, decided_by) VALUES ($1, $2, 'spam', $3)`,
		int64(community), id[:], alice[:])
	db.Exec(t, `INSERT INTO ingest.allowed_kinds VALUES ($1, 9), ($1, 7)`, int64(community))
	db.Exec(t, `INSERT INTO ingest.blocked_networks (community_id, network, reason, decided_by)
		VALUES ($1, '10.0.0.0/8', 'flood', $2)`, int64(community), alice[:])

	target, decided, banned, hidden, reopened := nostr.ID{1}, nostr.ID{2}, nostr.ID{7}, nostr.ID{4}, nostr.ID{5}
	report := func(author string, at int64, eventID nostr.ID, kind, content string,
		more ...nostrtest.Option,
	) *nostr.Event {
		return nostrtest.Event(t, author,
			append(more, nostrtest.Kind(nostr.KindReport), nostrtest.CreatedAt(nostrtest.Epoch+at),
				nostrtest.Tag("e", eventID.String(), kind), nostrtest.Tag("p", bob.String()), nostrtest.Content(content))...)
	}
	db.Channel(t, community, "secret", "private", bob)
	long := report("carol", 3, nostr.ID{3}, "", strings.Repeat("é", 400))
	db.Insert(t, community, report("bob", 1, target, "spam", "older"), report("carol", 2, target, "nudity", ""), long,
		report("carol", 4, decided, "spam", ""), report("carol", 5, banned, "spam", ""),
		report("carol", 7, reopened, "spam", "before review"), report("carol", 9, reopened, "illegal", "after review"),
		report("bob", 6, hidden, "spam", "", nostrtest.Channel("secret")))
	db.Exec(t, `INSERT INTO ingest.decided_reports (community_id, target_id, decided_by) VALUES ($1, $2, $3)`,
		int64(community), decided[:], alice[:])
	db.Exec(t, `INSERT INTO ingest.decided_reports (community_id, target_id, decided_by, decided_at)
		VALUES ($1, $2, $3, to_timestamp($4))`,
		int64(community), reopened[:], alice[:], nostrtest.Epoch+8)

	list := func(actor nostr.PubKey, method string) (string, error) {
		out, err := api.ReadManagement.Call(t.Context(), as(s, community, actor), api.ManagementMethod{Method: method})
		return string(out.Result), err
	}
	want := map[string]string{
		"listbannedpubkeys":  fmt.Sprintf(`[{"pubkey":"%s","reason":"rude"}]`, dave),
		"listallowedpubkeys": fmt.Sprintf(`[{"pubkey":"%s"},{"pubkey":"%s"}]`, carol, alice),
		"listbannedevents":   fmt.Sprintf(`[{"id":"%s","reason":"spam"}]`, id),
		"listallowedkinds":   `[7,9]`,
		"listblockedips":     `[{"ip":"10.0.0.0/8","reason":"flood"}]`,
		"listeventsneedingmoderation": fmt.Sprintf(
			`[{"id":"%s","reason":"illegal: after review"},{"id":"%s","reason":"%s"},{"id":"%s","reason":"nudity"}]`,
			reopened, nostr.ID{3}, strings.Repeat("é", 256), target),
	}
	for _, method := range api.ManagementLists() {
		got, err := list(alice, method)
		require.NoError(t, err)
		require.JSONEq(t, want[method], got, method)
		for name, actor := range map[string]nostr.PubKey{"member": carol, "owner elsewhere": bob, "non-member": {1}} {
			_, err := list(actor, method)
			require.Equal(t, errcode.ModeratorRequired, fault.CodeOf(err), name)
		}
	}
	db.Promote(t, community, "admin", carol)
	db.Exec(t, `DELETE FROM ingest.banned_events`)
	got, err := list(carol, "listbannedevents")
	require.NoError(t, err)
	require.Equal(t, `[]`, got)
	db.Ban(t, community, carol)
	_, err = list(carol, "listbannedevents")
	require.Equal(t, fault.Restricted, fault.ReasonOf(err), "a banned admin must be rejected")

	_, err = list(alice, "listnothing")
	require.Equal(t, fault.Invalid, fault.ReasonOf(err))
}
