//go:build integration

package main

import (
	"encoding/json"
	"fmt"
	"io"
	"net/http"
	"net/url"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/apiary-relay/apiary/pkg/api"
	"github.com/apiary-relay/apiary/pkg/nostr"
	"github.com/apiary-relay/apiary/pkg/nostr/client"
	"github.com/apiary-relay/apiary/pkg/testkit/nostrtest"
)

// importForAnn imports the export with the given changes into a new community, in which ann has claimed her history.
// It returns the channels' IDs by name.
func (h *historyTest) importForAnn(host string, changes map[string]string) map[string]string {
	h.create(host, "closed")
	h.run("community", "member-add", host, hexKey("ann"))
	h.exec(fmt.Sprintf(`INSERT INTO ingest.verified_emails (community_id, email_hash, pubkey)
SELECT community_id, sha256('ann@a.test'), '\x%s' FROM ingest.community_hosts WHERE host = '%s'`, hexKey("ann"), host))
	writeSlackExport(h.T, h.dir, changes)
	h.importSlack(host)
	h.clock = time.Now().Unix()
	channels := map[string]string{}
	for _, row := range h.rows(host, "ingest.channels", "name || ' ' || h") {
		name, id, _ := strings.Cut(row, " ")
		channels[name] = id
	}
	return channels
}

func testSlackIDs(h *historyTest) {
	const host = "slack-ids.test"
	channels := h.importForAnn(host, nil)
	owner := client.NewHTTP(client.Config{URL: "http://" + host, Addr: h.addr, Key: nostrtest.Key(host)})
	defer owner.Close()
	bot, err := api.CreateBot.Call(h.Context(), owner, api.BotRequest{Name: "Alerts"})
	require.NoError(h, err)
	token, err := api.CreateBotToken.Call(h.Context(), owner, api.BotTokenRequest{
		BotRef: api.BotRef{Bot: bot.PubKey}, Name: "alerts", Scopes: []string{api.ScopeChatWritePublic},
	})
	require.NoError(h, err)
	post := func(channel, text string) (reply struct{ Error, Warning, Channel, TS string }) {
		args := url.Values{"token": {token.Secret}, "channel": {channel}, "text": {text}}
		req, err := http.NewRequestWithContext(h.Context(), http.MethodPost,
			"http://"+h.addr+api.SlackPath+"chat.postMessage", strings.NewReader(args.Encode()))
		require.NoError(h, err)
		req.Host = host
		resp, err := new(http.Client).Do(req)
		require.NoError(h, err)
		defer resp.Body.Close()
		body, _ := io.ReadAll(resp.Body)
		require.NoError(h, json.Unmarshal(body, &reply), string(body))
		return reply
	}
	requireIDs := func() {
		h.Helper()
		reply := post("C1", "<@U1> see <#C1> and <#G1>")
		require.Equal(h, []string{"", "", channels["general"]}, []string{reply.Error, reply.Warning, reply.Channel})
		id, _ := nostr.ParseID(reply.TS)
		found, err := h.connect(host, "ann").Query(h.Context(), nostr.Filter{IDs: []nostr.ID{id}})
		require.NoError(h, err)
		require.True(h, found[0].Tags.Has("p", hexKey("ann")))
		require.Contains(h, found[0].Content, " see #general and #G1")
		require.Equal(h, "mention_not_found", post("C1", "<@U2>").Warning, "nobody has claimed the author")
		require.Equal(h, post("G9", "a"), post("G1", "a"), "a private channel looks like a missing one")
		require.Empty(h, post("U1", "a direct message").Error)
	}
	forgetIDs := func() { // as in a community that an earlier release has imported
		for _, table := range []string{"channels", "archived_identities"} {
			h.exec(`UPDATE ingest.` + table + ` SET slack_id = NULL
WHERE community_id = (SELECT community_id FROM ingest.community_hosts WHERE host = '` + host + `')`)
		}
		require.Equal(h, "channel_not_found", post("C1", "a").Error)
	}
	requireIDs()
	forgetIDs()
	h.importSlack(host)
	requireIDs()

	// Anyone can sign a profile or a message that claims to be imported.
	h.run("community", "member-add", host, hexKey("eve"))
	forged := func(kind nostr.Kind, source string, tags ...nostr.Tag) {
		ev := &nostr.Event{Kind: kind, CreatedAt: time.Now().Unix(), Content: "{}"}
		ev.Tags = slices.Concat(tags, nostr.Tags{{"imported_from", "slack", "T1/" + source}})
		require.NoError(h, ev.Sign(nostrtest.Key("eve")))
		_, err := h.connect(host, "eve").Publish(h.Context(), ev)
		require.NoError(h, err)
	}
	require.NoError(h, h.publish(host, "eve", 9007, "", "h decoy", "name decoy"))
	forged(nostr.KindMetadata, "U1")
	forged(nostr.KindChat, "C1/1600000000.000100", nostr.Tag{"h", "decoy"})
	forgetIDs()
	require.NoError(h, os.Remove(filepath.Join(h.dir, host+".slack-seed")))
	h.importSlack(host)
	requireIDs()
}

func testSlackRemovals(h *historyTest) {
	const host = "slack-removals.test"
	changes := map[string]string{
		"general/2020-09-14.json": `[
		{"user":"U2","ts":"1600100000.000001","text":"leak",
			"files":[{"id":"F2","name":"a.txt","url_private":"https://files.slack.com/a.txt"}]},
		{"user":"U1","ts":"1600100001.000001","text":"stays"},
		{"user":"U1","ts":"1600100002.000001","text":"regret"},
		{"user":"U2","ts":"1600100003.000001","text":"rude",
			"files":[{"id":"F2","name":"a.txt","url_private":"https://files.slack.com/a.txt"}]}]`,
		"users.json": `[{"id":"U1","team_id":"T1","name":"ann","profile":{"email":"ann@a.test"}},
		{"id":"U2","name":"bo"},{"id":"U3","name":"cy","profile":{"email":"cy@a.test"}}]`,
		"__uploads/F2/a.txt": "a leaked file",
	}
	channels := h.importForAnn(host, changes)
	general := "h " + channels["general"]
	messages, err := h.connect(host, "ann").Query(h.Context(), nostr.Filter{
		Kinds: []nostr.Kind{nostr.KindChat}, Tags: []nostr.TagCondition{{Name: 'h', Values: []string{channels["general"]}}},
	})
	require.NoError(h, err)
	find := func(text string) client.Event {
		return messages[slices.IndexFunc(messages, func(ev client.Event) bool { return strings.HasPrefix(ev.Content, text) })]
	}
	for _, text := range []string{"leak", "regret", "rude"} {
		require.NoError(h, h.publish(host, "ann", 9005, "", general, "e "+find(text).ID.String()))
	}
	require.NoError(h, h.publish(host, "ann", 9001, "", general, "p "+find("two").PubKey.String()))
	h.run("community", "erase", host, find("three").PubKey.String(), "--yes")
	state := func() []string {
		return slices.Concat(h.visible(host, "ann"), h.rows(host, "ingest.channel_members", "ROW(channel_id, pubkey)"),
			h.rows(host, "ingest.archived_identities", "ROW(pubkey, email_hash, slack_id)"))
	}
	before := state()
	require.NotContains(h, before, "three")

	delete(changes, "__uploads/F2/a.txt") // a file that can no longer be copied gives its message another event ID
	writeSlackExport(h.T, h.dir, changes)
	h.importSlack(host, "--no-downloads")
	require.ElementsMatch(h, before, state())

	changes["general/2020-09-12.json"] = `[{"user":"U1","ts":"1599900000.000001","text":"earlier"}]`
	writeSlackExport(h.T, h.dir, changes)
	h.importSlack(host, "--no-downloads")
	require.Contains(h, h.visible(host, "ann"), "earlier")

	// Without a record, only --backfill adds a message that is older than the newest one.
	changes["general/2020-09-15.json"] = `[{"user":"U1","ts":"1600200000.000001","text":"later"}]`
	writeSlackExport(h.T, h.dir, changes)
	h.importSlack(host, "--no-downloads")
	before = state()
	h.forgetCoverage(host)
	changes["general/2020-09-11.json"] = `[{"user":"U1","ts":"1599800000.000001","text":"earliest"}]`
	writeSlackExport(h.T, h.dir, changes)
	h.importSlack(host, "--no-downloads", "--export=later")
	require.ElementsMatch(h, before, state())
	h.importSlack(host, "--no-downloads", "--backfill")
	require.Contains(h, h.visible(host, "ann"), "earliest")
}

// forgetCoverage leaves the work directory as releases before 0.12.0 did.
func (h *historyTest) forgetCoverage(host string) {
	records, err := filepath.Glob(filepath.Join(h.dir, host+".slack-imported-*"))
	require.NoError(h, err)
	require.NoError(h, os.Remove(records[0]))
}

func testSlackWithoutRecord(h *historyTest) {
	const host = "slack-unrecorded.test"
	changes := map[string]string{
		"general/2020-09-14.json": `[{"user":"U2","ts":"1600100000.000001","text":"leak",
			"files":[{"id":"F2","name":"a.txt","url_private":"https://files.slack.com/a.txt"}]}]`,
		"__uploads/F2/a.txt": "a leaked file",
	}
	general := h.importForAnn(host, changes)["general"]
	newest, err := h.connect(host, "ann").Query(h.Context(), nostr.Filter{Kinds: []nostr.Kind{nostr.KindChat}})
	require.NoError(h, err)
	require.Contains(h, newest[0].Content, "leak")
	require.NoError(h, h.publish(host, "ann", 9005, "", "h "+general, "e "+newest[0].ID.String()))
	before := h.visible(host, "ann")
	h.forgetCoverage(host)

	delete(changes, "__uploads/F2/a.txt") // which gives its message another event ID
	writeSlackExport(h.T, h.dir, changes)
	_, stderr, _ := apiary(h.T, h.dir, "import", "slack", host, "slack.zip", "--no-downloads", "--data", "data")
	require.ElementsMatch(h, before, h.visible(host, "ann"))
	require.Contains(h, stderr, "--export=same")
	h.importSlack(host, "--no-downloads", "--export=same")
	require.ElementsMatch(h, before, h.visible(host, "ann"))

	changes["general/2020-09-15.json"] = `[{"user":"U1","ts":"1600200000.000001","text":"later"}]`
	writeSlackExport(h.T, h.dir, changes)
	h.importSlack(host, "--no-downloads")
	require.ElementsMatch(h, append(before, "later"), h.visible(host, "ann"), "that run has left a record")

	h.forgetCoverage(host)
	changes["general/2020-09-16.json"] = `[{"user":"U1","ts":"1600300000.000001","text":"latest"}]`
	writeSlackExport(h.T, h.dir, changes)
	h.importSlack(host, "--no-downloads", "--export=later")
	require.ElementsMatch(h, append(before, "later", "latest"), h.visible(host, "ann"))
}

func testSlackLeavers(h *historyTest) {
	const host = "slack-leavers.test"
	budget := h.importForAnn(host, nil)["budget"]
	requireUnchanged := func() {
		h.Helper()
		state := func() []string {
			return slices.Concat(h.visible(host, host), h.rows(host, "ingest.channel_members", "ROW(channel_id, pubkey)"),
				h.rows(host, "ingest.community_members", "ROW(pubkey)"),
				h.rows(host, "ingest.archived_identities", "ROW(pubkey, email_hash, slack_id)"))
		}
		before := state()
		h.importSlack(host)
		require.ElementsMatch(h, before, state())
	}
	require.NoError(h, h.publish(host, "ann", 9008, "", "h "+budget))
	requireUnchanged()
	h.run("community", "member-remove", host, hexKey("ann"))
	requireUnchanged()
	h.run("community", "erase", host, hexKey("ann"), "--yes")
	require.NotContains(h, h.visible(host, host), "one")
	requireUnchanged()
}
