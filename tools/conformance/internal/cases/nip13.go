package cases

import (
	"fmt"
	"strconv"

	"github.com/apiary-relay/apiary/pkg/nostr"
	"github.com/apiary-relay/apiary/tools/conformance/internal/model"
	"github.com/apiary-relay/apiary/tools/conformance/internal/suite"
)

// maxDifficulty is the highest difficulty that the cases mine. It takes a few seconds.
const maxDifficulty = 20

// difficulty returns the number of leading zero bits in an ID.
func difficulty(id nostr.ID) int { return model.LeadingZeros(id[:]) }

// mine signs a note that commits to target and whose ID has at least minBits leading zero bits.
func mine(t *suite.T, u *suite.User, minBits, target int) *nostr.Event {
	e := &nostr.Event{PubKey: u.Pub, CreatedAt: t.Now(), Kind: nostr.KindText, Content: "mined"}
	for nonce := 0; ; nonce++ {
		e.Tags = nostr.Tags{{"nonce", strconv.Itoa(nonce), strconv.Itoa(target)}}
		if difficulty(e.ComputeID()) >= minBits {
			return u.Event(e.CreatedAt, e.Kind, e.Content, e.Tags...)
		}
		if nonce%10_000 == 0 {
			t.Check(t.Context().Err() == nil, "mining finishes in time", "%v", t.Context().Err())
		}
	}
}

// requiredDifficulty returns min_pow_difficulty, or skips the case if it is unset or too high.
func requiredDifficulty(t *suite.T) int {
	minBits := t.Relay().Limits().MinPowDifficulty
	if minBits == nil || *minBits <= 0 {
		t.Skip("the relay does not require proof of work")
	}
	if *minBits > maxDifficulty {
		t.Skip("a difficulty of %d is too high to test", *minBits)
	}
	return int(*minBits)
}

var nip13 = []suite.Case{
	{
		ID: "accepted", Required: true,
		Title: "an event with a proof of work is accepted",
		Run: func(t *suite.T) {
			minBits := 8
			if advertised := t.Relay().Limits().MinPowDifficulty; advertised != nil {
				minBits = max(minBits, int(*advertised))
			}
			if minBits > maxDifficulty {
				t.Skip("a difficulty of %d is too high to test", minBits)
			}
			alice := t.User()
			e := mine(t, alice, minBits, minBits)
			alice.MustPublish(e)
			t.CheckUnchanged(e, alice.Query(suite.ByID(e)))
		},
	},
	{
		ID: "rejected", Required: true,
		Title: "an event below min_pow_difficulty is rejected with pow:",
		Run: func(t *suite.T) {
			minBits := requiredDifficulty(t)
			alice := t.User()
			e := alice.Note("not mined")
			for i := 0; difficulty(e.ID) >= minBits; i++ {
				e = alice.Note(fmt.Sprintf("not mined %d", i))
			}
			alice.ExpectRejected(e, "pow")
		},
	},
	{
		ID:    "commitment",
		Title: "an event that commits to a target below min_pow_difficulty is rejected",
		Run: func(t *suite.T) {
			minBits := requiredDifficulty(t)
			alice := t.User()
			alice.ExpectRejected(mine(t, alice, minBits, minBits-1), "pow")
		},
	},
}
