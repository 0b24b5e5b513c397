package write_test

import (
	"strconv"
	"strings"
	"testing"
	"time"
	"unicode/utf8"

	"github.com/stretchr/testify/require"

	"github.com/apiary-relay/apiary/pkg/nostr"
	"github.com/apiary-relay/apiary/pkg/nostr/kind"
	"github.com/apiary-relay/apiary/pkg/testkit/nostrtest"
	"github.com/apiary-relay/apiary/services/ingest/internal/storetest"
	"github.com/apiary-relay/apiary/services/ingest/internal/write/policy"
)

// placeholders keep mutations from being spent on keys and IDs.
var placeholders = strings.NewReplacer(
	"$A", nostrtest.PubKey("owner").String(),
	"$P", nostrtest.PubKey("bob").String(),
	"$E", strings.Repeat("e1", 32),
	"$H", "0b1c2d3e-4f50-4162-8374-8596a7b8c9da",
	"$T", strconv.FormatInt(nostrtest.Epoch+3600, 10),
	"$C", "Ag"+strings.Repeat("A", 130), // has the shape of a NIP-44 payload
)

// eventSeeds are pairs of tags and content. Semicolons separate tags, and commas their elements.
var eventSeeds = [][2]string{
	{"h,$H;p,$P;role,admin;e,$E,,reply;previous,e1e1e1e1;expiration,$T", "nostr:npub1 /media/$E.png"},
	{"h,$H;name,#a;about,b;picture,https://a.test/p;topic,c;ttl,60;visibility,private;channel_type,forum", ""},
	{"h,$H;archived,true;previous_required,false;restricted;closed;hidden;private;purpose,a;banner,b", ""},
	{"h,$H;e,$E,,root;e,$E,,reply;imeta,url https://a.test/media/$E.png,m image/png,x $E,size 1,filename a", "a"},
	{"h,$H;e,$E;emoji,a,https://a.test/a;a,30023:$A:x;k,9;amount,1;broadcast,1", ":a:"},
	{"h,$H;code,abc;claim,abc;policy_receipt,abc;transfer,true;reason,a;replaced-by,$P", `{"ephemeral_channel_id":"$H"}`},
	{"p,$P,spam;e,$E,spam;x,$E,malware;report,$E;status,resolved;action,ban;reason,a", "a"},
	{"p,$P;role,member;replaced-by,$A;-;auth,$P,kind=9,$E$E;expiration,$T", ""},
	{"icon,https://a.test/i;outgoing_webhooks,true;thread_replies_in_channel,false;category,bug", "a"},
	{"d,a;buzz-channel,$H;buzz-protect,refs/heads/*,push:admin,no-delete;default-branch,main;adopt,$P", ""},
	{"d,a;a,30617:$A:a;name,a;shared,true;not_before,$T;relay,wss://a.test;relay,ALL_RELAYS", "$C"},
	{"p,$P;agent,$A;frame,telemetry", "$C"},
	{"h,$H;repo,https://a.test/r;commit,abcdef1;parent-commit,abcdef2;pr,1;branch,a,b", "diff"},
	{
		"h,$H;d,$H;expected-revision,$E;rotate-secrets",
		"{name: a, trigger: {on: webhook}, steps: [{id: a, action: delay, duration: 1}]}",
	},
	{"d,$E;p,$P", `{"channel_add_policy":"nobody","name":"a","nip05":"a@a.test"}`},
}

// eventOf returns an unsigned event from "owner", because policy.Check runs after verification.
func eventOf(tags, content string) *nostr.Event {
	ev := &nostr.Event{PubKey: nostrtest.PubKey("owner"), CreatedAt: nostrtest.Epoch, Content: content}
	for tag := range strings.SplitSeq(tags, ";") {
		elements := nostr.Tag{}
		if tag != "" {
			elements = strings.Split(tag, ",")
		}
		ev.Tags = append(ev.Tags, elements)
	}
	return ev
}

// FuzzCheck gives the same tags and content to the parser of every kind and command.
func FuzzCheck(f *testing.F) {
	for _, seed := range eventSeeds {
		f.Add(seed[0], seed[1])
	}
	limits := policy.Limits{Commands: storetest.Parser()}
	kinds := kind.All()
	f.Fuzz(func(t *testing.T, tags, content string) {
		if !utf8.ValidString(tags) || !utf8.ValidString(content) {
			t.Skip("the wire decoder rejects invalid UTF-8")
		}
		template := eventOf(placeholders.Replace(tags), placeholders.Replace(content))
		live := policy.Submission{Community: 1, Principal: []nostr.PubKey{template.PubKey}}
		imported := policy.Submission{Community: 1, Import: &policy.Import{SourceKeys: live.Principal, Complete: true}}
		for _, info := range kinds {
			ev := *template
			ev.Kind = info.First
			for _, s := range []policy.Submission{live, imported} {
				c, v := policy.Check(s, &ev, limits, time.Unix(nostrtest.Epoch, 0))
				// Protobuf cannot carry other text, so the verdict would end the gateway's stream.
				if (c != nil) != v.Accepted() || !utf8.ValidString(v.Message) {
					require.Failf(t, "malformed result", "kind %d: %q", ev.Kind, v.Message)
				}
			}
		}
	})
}
