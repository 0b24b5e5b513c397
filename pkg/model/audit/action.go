package audit

import (
	"maps"
	"slices"

	"github.com/apiary-relay/apiary/pkg/model/journal"
	busv1 "github.com/apiary-relay/apiary/proto/gen/apiary/bus/v1"
)

// Action names a change, in the form "<noun>.<past-tense verb>".
type Action string

// Privacy says what the log, which every admin reads, may keep of an action's record.
type Privacy int

const (
	// Activity keeps its details only outside private channels.
	Activity Privacy = iota
	// Administration also keeps them in a private channel, but not in a conversation.
	Administration
	// Secret never keeps them.
	Secret
)

// decision says what the journal has of an action. It needs acts or a reason.
type decision struct {
	// acts returns the acts and reversals that a record describes.
	acts func(record) []journal.Act
	// reason says why the record describes none.
	reason string
}

type declaration struct {
	privacy Privacy
	decision
}

var declarations = map[Action]declaration{}

func declare(action Action, privacy Privacy, d decision) Action {
	declarations[action] = declaration{privacy, d}
	return action
}

// Actions returns all actions.
func Actions() []Action { return slices.Sorted(maps.Keys(declarations)) }

// Privacy returns the class of a. An unknown action is Activity.
func (a Action) Privacy() Privacy { return declarations[a].privacy }

// Acts returns the acts and reversals that a record describes.
func Acts(r *busv1.AuditRecord) []journal.Act {
	acts := declarations[Action(r.GetAction())].acts
	if acts == nil || r.GetDetails()["cause"] == "huddle" { // a huddle's channel and members come and go by themselves
		return nil
	}
	return acts(record{r})
}
