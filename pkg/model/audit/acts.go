package audit

import (
	"encoding/hex"
	"fmt"
	"maps"
	"slices"

	"github.com/apiary-relay/apiary/pkg/model/journal"
	busv1 "github.com/apiary-relay/apiary/proto/gen/apiary/bus/v1"
)

// none is for an action that a restore need not repeat.
func none(reason string) decision { return decision{reason: reason} }

// byCaller is for an action whose record lacks a detail of its acts.
func byCaller(kinds ...journal.Kind) decision {
	return none(fmt.Sprintf("the code that audits it records %s itself", kinds))
}

// from is for an action whose acts depend on its record.
func from(acts func(record) []journal.Act) decision { return decision{acts: acts} }

// records is for an act on the record's object.
func records(kind journal.Kind) decision {
	return from(func(r record) []journal.Act { return []journal.Act{r.act(kind, "", "")} })
}

// recordsIn is for an act on the record's object, whose scope is the record's channel.
func recordsIn(kind journal.Kind) decision {
	return from(func(r record) []journal.Act { return []journal.Act{r.act(kind, r.GetChannel(), "")} })
}

// reverses is the opposite of records.
func reverses(kind journal.Kind) decision {
	return from(func(r record) []journal.Act { return []journal.Act{r.undo(kind, "")} })
}

// reversesIn is the opposite of recordsIn.
func reversesIn(kind journal.Kind) decision {
	return from(func(r record) []journal.Act { return []journal.Act{r.undo(kind, r.GetChannel())} })
}

type record struct{ *busv1.AuditRecord }

func (r record) detail(name string) string { return r.GetDetails()[name] }

func (r record) act(kind journal.Kind, scope, value string) journal.Act {
	return journal.Act{Kind: kind, Target: r.GetObjectId(), Scope: scope, Value: value}
}

func (r record) undo(kind journal.Kind, scope string) journal.Act {
	return journal.Act{Kind: kind, Target: r.GetObjectId(), Scope: scope, Reversed: true}
}

func start(record) []journal.Act { return []journal.Act{{Kind: journal.Start}} }

func signInChanged(record) []journal.Act { return []journal.Act{{Kind: journal.ChangeSignIn}} }

func communityUpdated(r record) (acts []journal.Act) {
	for _, name := range slices.Sorted(maps.Keys(r.GetDetails())) {
		if name == "legal_hold" {
			acts = append(acts, journal.Act{Kind: journal.Hold, Reversed: r.detail(name) != "true"})
		} else if journal.IsRestriction(name) {
			acts = append(acts, journal.Act{Kind: journal.Restrict, Target: name, Value: r.detail(name)})
		}
	}
	return acts
}

func transferred(r record) []journal.Act {
	acts := []journal.Act{
		{Kind: journal.Remove, Target: r.detail("owner"), Reversed: true},
		{Kind: journal.Demote, Target: r.detail("owner"), Value: "owner"},
	}
	if previous := r.detail("previous_owner"); previous != "" {
		acts = append(acts, journal.Act{Kind: journal.Demote, Target: previous, Value: r.detail("previous_owner_role")})
	}
	return acts
}

func banned(r record) []journal.Act {
	if until := r.detail("expires_at"); until != "" {
		return []journal.Act{r.undo(journal.Ban, ""), r.undo(journal.Offboard, ""), r.act(journal.Suspend, "", until)}
	}
	return []journal.Act{r.act(journal.Ban, "", "")}
}

func unbanned(r record) []journal.Act {
	return []journal.Act{r.undo(journal.Ban, ""), r.undo(journal.Suspend, ""), r.undo(journal.Offboard, "")}
}

func allowed(r record) []journal.Act { return append(unbanned(r), r.undo(journal.Remove, "")) }

func reinstated(r record) []journal.Act {
	return append(unbanned(r), r.undo(journal.Offboard, journal.ByOperator))
}

func timedOut(r record) []journal.Act {
	return []journal.Act{r.act(journal.TimeOut, "", r.detail("expires_at"))}
}

func deactivated(r record) []journal.Act {
	return []journal.Act{r.act(journal.Deactivate, r.detail("person"), "")}
}

func reactivated(r record) []journal.Act {
	return []journal.Act{r.undo(journal.Deactivate, r.detail("person"))}
}

func replaced(r record) []journal.Act {
	return []journal.Act{r.act(journal.Replace, "", r.detail("replaced_by"))}
}

func memberAdded(r record) []journal.Act {
	if r.detail("role") != "guest" { // most were never members
		return []journal.Act{r.undo(journal.Remove, "")}
	}
	return roleChanged(r)
}

func roleChanged(r record) []journal.Act {
	return []journal.Act{r.undo(journal.Remove, ""), r.act(journal.Demote, "", r.detail("role"))}
}

func inviteClaimed(r record) []journal.Act {
	return []journal.Act{{Kind: journal.Remove, Target: hex.EncodeToString(r.GetActor()), Reversed: true}}
}

func inviteRevoked(r record) []journal.Act {
	if r.GetObjectType() == "channel" {
		return []journal.Act{r.act(journal.RevokeCodes, "", "")}
	}
	return []journal.Act{r.act(journal.RevokeInvite, "", "")}
}

// channelFlags lists the details of ChannelUpdated that limit a channel, with the value that does, and the scope of
// their journal.Confine.
var channelFlags = []struct{ detail, value, scope string }{
	{"visibility", "private", "private"},
	{"restricted", "true", "restricted"},
	{"closed", "true", "closed"},
	{"archived", "true", "archived"},
	{"join_role", "guest", "announcement"},
}

func channelUpdated(r record) (acts []journal.Act) {
	if r.detail("cause") == "idle" { // the relay archives the restored channel again
		return nil
	}
	for _, flag := range channelFlags {
		if value := r.detail(flag.detail); value != "" {
			act := r.act(journal.Confine, flag.scope, "")
			act.Reversed = value != flag.value
			acts = append(acts, act)
		}
	}
	return acts
}

// seated has a role only from a person's own choice. Groups and imports add thousands, and demote nobody.
func seated(r record) []journal.Act {
	acts := []journal.Act{r.undo(journal.Unseat, r.GetChannel())}
	switch role, cause := r.detail("role"), r.detail("cause"); {
	case role != "" && (cause == "" || cause == "restore"):
		return append(acts, r.act(journal.Lower, r.GetChannel(), role))
	case role == "owner":
		return append(acts, r.undo(journal.Lower, r.GetChannel()))
	}
	return acts
}

// ungrouped has nothing for a provider's bulk change, whose record names nobody. Package groups records that.
func ungrouped(r record) []journal.Act {
	if r.detail("group") == "" {
		return nil
	}
	return []journal.Act{r.act(journal.Ungroup, r.detail("group"), "")}
}

func grouped(r record) []journal.Act {
	acts := ungrouped(r)
	for i := range acts {
		acts[i].Reversed = true
	}
	return acts
}

func agentRevoked(r record) []journal.Act {
	if len(r.GetActor()) == 0 {
		return nil
	}
	return []journal.Act{r.act(journal.RevokeAgent, hex.EncodeToString(r.GetActor()), "")}
}

func tokenRevoked(r record) []journal.Act {
	if r.detail("reason") == "signed_out" {
		return []journal.Act{r.act(journal.SignOut, "", "")}
	}
	return []journal.Act{r.act(journal.RevokeToken, "", "")}
}

func repositorySaved(r record) []journal.Act {
	move := r.act(journal.MoveRepository, "", r.GetChannel())
	move.Reversed = r.GetChannel() == ""
	return []journal.Act{move}
}

func trashRestored(r record) []journal.Act {
	switch r.GetObjectType() {
	case "channel":
		return []journal.Act{r.undo(journal.DeleteChannel, "")}
	case "repository":
		return []journal.Act{r.undo(journal.DeleteRepository, "")}
	}
	return nil
}
