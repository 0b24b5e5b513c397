package cases

import (
	"slices"

	"github.com/apiary-relay/apiary/tools/conformance/internal/suite"
)

// requestThreeNotes stores three notes and requests them with limit. It returns the number received
// and the hints in the EOSE.
func requestThreeNotes(t *suite.T, limit int) (received int, hints []string) {
	u := t.User()
	u.MustPublish(u.Note("one"), u.Note("two"), u.Note("three"))
	sub, end := u.Request(map[string]any{"authors": []string{u.Hex}, "limit": limit})
	return len(sub.Stored), end.Hints
}

var nip67 = []suite.Case{
	{
		ID: "incomplete", Required: true,
		Title: "EOSE does not say finish if the limit excluded an event",
		Run: func(t *suite.T) {
			received, hints := requestThreeNotes(t, 2)
			t.Check(received == 3 || !slices.Contains(hints, "finish"), "no finish hint", "%q", hints)
		},
	},
	{
		ID: "exact-limit", Required: true,
		Title: "EOSE does not say more if the matches exactly fill the limit",
		Run: func(t *suite.T) {
			received, hints := requestThreeNotes(t, 3)
			t.Check(received < 3 || !slices.Contains(hints, "more"), "no more hint", "%q", hints)
		},
	},
	{
		ID:    "finish",
		Title: "EOSE says finish after all matching events",
		Run: func(t *suite.T) {
			_, hints := requestThreeNotes(t, 10)
			t.Check(slices.Contains(hints, "finish"), "the finish hint", "%q", hints)
		},
	},
}
