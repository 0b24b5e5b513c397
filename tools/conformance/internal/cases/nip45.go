package cases

import (
	"crypto/sha256"
	"encoding/hex"
	"fmt"
	"regexp"
	"strconv"
	"strings"

	"github.com/apiary-relay/apiary/pkg/nostr"
	"github.com/apiary-relay/apiary/tools/conformance/internal/client"
	"github.com/apiary-relay/apiary/tools/conformance/internal/model"
	"github.com/apiary-relay/apiary/tools/conformance/internal/suite"
)

// checkCount requires f to be a COUNT response with the value n.
func checkCount(t *suite.T, n int64, f *client.Frame) {
	t.Check(f.Label == client.LabelCount && *f.Count.Count == n, fmt.Sprintf("COUNT %d", n), "%s", f)
}

var nip45 = []suite.Case{
	{
		ID: "count", Required: true,
		Title: "COUNT returns the number of stored events",
		Run: func(t *suite.T) {
			alice := t.User()
			checkCount(t, 0, alice.Count(suite.ByAuthor(alice)))
			alice.MustPublish(alice.Notes(t.Timestamps(7))...)
			alice.MustPublish(alice.Event(t.Now(), nostr.KindReaction, "+"))
			alice.Publish(alice.Event(t.Now(), suite.KindEphemeral, "not stored"))
			checkCount(t, 8, alice.Count(suite.ByAuthor(alice)))
			checkCount(t, 7, alice.Count(model.Filter{Authors: []string{alice.Hex}, Kinds: textKinds}))
		},
	},
	{
		ID: "overlapping-filters", Required: true,
		Title: "an event that matches several filters is counted once",
		Run: func(t *suite.T) {
			alice := t.User()
			list := alice.PublishNotes(5)
			checkCount(t, 5, alice.Count(suite.ByAuthor(alice), suite.ByID(list[0], list[1]),
				model.Filter{Authors: []string{alice.Hex}, Kinds: textKinds}))
		},
	},
	{
		ID: "several-filters", Required: true,
		Title: "COUNT includes events that match any filter",
		Run: func(t *suite.T) {
			alice := t.User()
			bob := t.User()
			alice.MustPublish(alice.Notes(t.Timestamps(3))...)
			bob.MustPublish(bob.Notes(t.Timestamps(4))...)
			checkCount(t, 7, alice.Count(suite.ByAuthor(alice), suite.ByAuthor(bob)))
		},
	},
	{
		ID: "replaced", Required: true,
		Title: "a version that was replaced is not counted",
		Run: func(t *suite.T) {
			alice := t.User()
			for _, at := range t.Timestamps(3) {
				alice.MustPublish(alice.Event(at, suite.KindReplaceable, ""))
			}
			checkCount(t, 1, alice.Count(suite.ByAuthor(alice)))
		},
	},
	{
		ID: "deleted", Required: true, Needs: []int{9},
		Title: "a deleted event is not counted (NIP-09)",
		Run: func(t *suite.T) {
			alice := t.User()
			list := alice.PublishNotes(3)
			alice.MustPublish(deletion(alice, t.Now(), refID(list[0])))
			checkCount(t, 2, alice.Count(model.Filter{Authors: []string{alice.Hex}, Kinds: textKinds}))
		},
	},
	{
		ID: "kinds-empty", Required: true,
		Title: "kinds: [] counts nothing, or is rejected",
		Run: func(t *suite.T) {
			alice := t.User()
			alice.MustPublish(alice.Note("must not match"))
			f := alice.Count(map[string]any{"authors": []string{alice.Hex}, "kinds": []int{}})
			t.Check(f.Label == client.LabelClosed || *f.Count.Count == 0, "0, or CLOSED", "%s", f)
		},
	},
	{
		ID: "no-subscription", Required: true,
		Title: "COUNT does not open a subscription",
		Run: func(t *suite.T) {
			alice := t.User()
			alice.Count(suite.ByAuthor(alice))
			mark := alice.Conn().Mark()
			control := alice.Subscribe(suite.ByAuthor(alice))
			e := alice.Note("later")
			alice.MustPublish(e)
			control.Expect(e)
			control.ExpectNothing("the event once")
			for _, f := range alice.Conn().Since(mark) {
				t.Check(f.Label != client.LabelEvent || f.Sub == control.ID, "events for the subscription only", "%s", &f)
			}
		},
	},
	{
		ID:    "shared-subscription-id",
		Title: "a COUNT that reuses a subscription's ID does not affect the subscription",
		Run: func(t *suite.T) {
			alice := t.User()
			sub := alice.SubscribeAs("same", suite.ByAuthor(alice))
			isCount := func(f *client.Frame) bool { return f.Label == client.LabelCount }
			_, err := alice.Exchange([]any{"COUNT", "same", suite.ByAuthor(alice)}, isCount)
			t.Check(err == nil, "COUNT", "%v", err)
			e := alice.Note("later")
			alice.MustPublish(e)
			sub.Expect(e)
		},
	},
	{
		ID: "no-filter", Required: true,
		Title: "a COUNT without a filter gets CLOSED",
		Run: func(t *suite.T) {
			f := t.User().Count()
			t.Check(f.Label == client.LabelClosed, "CLOSED", "%s", f)
		},
	},
	{
		ID: "bad-filter", Required: true,
		Title: "a COUNT with a bad filter gets CLOSED",
		Run: func(t *suite.T) {
			f := t.User().Count(map[string]any{"kinds": "1"})
			t.Check(f.Label == client.LabelClosed, "CLOSED", "%s", f)
		},
	},
	{
		ID: "hll-event", Required: true,
		Title: "HyperLogLog registers are correct for an event ID",
		Run: func(t *suite.T) {
			alice := t.User()
			target := alice.Note("react to this")
			alice.MustPublish(target)
			checkHyperLogLog(t, nostr.KindReaction, "e", target.ID.String())
		},
	},
	{
		ID: "hll-key", Required: true,
		Title: "HyperLogLog registers are correct for a public key",
		Run: func(t *suite.T) {
			checkHyperLogLog(t, nostr.KindContacts, "p", t.Key().PubKey().String())
		},
	},
	{
		ID: "hll-address", Required: true,
		Title: "HyperLogLog registers are correct for an address",
		Run: func(t *suite.T) {
			author := t.User()
			author.MustPublish(author.Event(t.Now(), nostr.KindArticle, "text", nostr.Tag{"d", "article"}))
			checkHyperLogLog(t, 1111, "A", "30023:"+author.Hex+":article")
		},
	},
	{
		ID: "hll-text", Required: true,
		Title: "HyperLogLog registers are correct for an arbitrary tag value",
		Run: func(t *suite.T) {
			checkHyperLogLog(t, 1111, "I", "https://example.com/"+t.Key().PubKey().String())
		},
	},
}

// checkHyperLogLog publishes tagged events from several keys and compares the returned registers
// with the ones that NIP-45 specifies.
func checkHyperLogLog(t *suite.T, kind nostr.Kind, name, value string) {
	users := t.Users(12)
	for _, u := range users {
		u.MustPublish(u.Event(t.Now(), kind, "", nostr.Tag{name, value}))
	}
	f := users[0].Count(map[string]any{"kinds": []nostr.Kind{kind}, "#" + name: []string{value}})
	t.Check(f.Label == client.LabelCount, "COUNT", "%s", f)
	if f.Count.HLL == "" {
		t.Skip("the response has no hll field")
	}
	var registers [256]byte
	offset := hllOffset(value)
	for _, u := range users {
		zeros := model.LeadingZeros(u.Pub[offset+1:])
		at := u.Pub[offset]
		registers[at] = max(registers[at], byte(zeros+1))
	}
	want := hex.EncodeToString(registers[:])
	t.Check(strings.EqualFold(f.Count.HLL, want), want, "%s", f.Count.HLL)
}

var addressPattern = regexp.MustCompile(`^\d+:([0-9a-f]{64}):`)

// hllOffset returns the byte offset into public keys that NIP-45 derives from a tag value.
func hllOffset(value string) int {
	if m := addressPattern.FindStringSubmatch(value); m != nil {
		value = m[1]
	}
	if !hex64.MatchString(value) {
		sum := sha256.Sum256([]byte(value))
		value = hex.EncodeToString(sum[:])
	}
	digit, _ := strconv.ParseUint(value[32:33], 16, 8) // hex, by construction
	return int(digit) + 8
}
