package command

import (
	"cmp"
	"fmt"
	"strings"

	"github.com/apiary-relay/apiary/pkg/api"
	"github.com/apiary-relay/apiary/pkg/nostr"
)

// OffboardFlags are shared by the moderator's and the operator's command that offboard people.
type OffboardFlags struct {
	Reason string `help:"Reason to record in the moderation log." env:"-" placeholder:"TEXT"`
	Yes    bool   `help:"Offboard the people. Without this flag, the command only shows the consequences." env:"-" xor:"mode"`
	DryRun bool   `help:"Show the consequences, and exit with status 0 although nothing has changed." env:"-" xor:"mode"`
}

// Request returns the request that offboards keys, or that previews it.
func (f *OffboardFlags) Request(keys []nostr.PubKey) api.OffboardRequest {
	return api.OffboardRequest{PubKeys: keys, Reason: f.Reason, DryRun: !f.Yes}
}

// orphanFates says what becomes of each type of api.Orphan.
var orphanFates = map[string]string{
	"agent": "revoked", "webhook": "stopped; its channel can move it to a bot",
	"workflow":   "stopped; its channel can move it to a bot",
	"repository": "stays; an admin can adopt it once they are out of its channel",
	"channel":    "stays; its remaining people can take over after 30 days",
}

// Report prints the result of Request. Unless the flags chose a mode, it then returns a usage error, so that no
// script takes a preview for an offboarding.
func (f *OffboardFlags) Report(env Env, out api.Offboarding) error {
	if env.JSON && !f.Yes && !f.DryRun {
		return Usagef("add --yes to offboard, or --dry-run to see the consequences")
	}
	if env.JSON {
		return WriteJSON(env.Out, out)
	}
	verb := "Would offboard"
	if f.Yes {
		verb = "Offboarded"
	}
	if err := printSection(env, verb+":", keyRows(out.People)); err != nil {
		return err
	}
	fmt.Fprintf(env.Out, "This bans them, and revokes their %s.\n", Printable(strings.Join(out.Revoked, ", ")))
	fmt.Fprint(env.Out, "Unless the ban is lifted within 30 days, they also lose their role and channels.\n\n")
	if err := printSection(env, "These lose their owner:", orphanRows(out.Orphans)); err != nil {
		return err
	}
	const secrets = "They know these secrets of bots, which keep working. Rotate them:"
	if err := printSection(env, secrets, orphanRows(out.BotSecrets)); err != nil {
		return err
	}
	const admitted = "They admitted these members, who keep their access. To offboard one, add its key to the command:"
	if err := printSection(env, admitted, keyRows(out.Admitted)); err != nil {
		return err
	}
	if out.Truncated {
		env.Notef("a list stopped at %d entries", api.MaxConsequences)
	}
	fmt.Fprintln(env.Out, "Private channels that you are not in are not named. No channel is deleted.")
	if !f.Yes && !f.DryRun {
		return Usagef("nothing has changed; to offboard, run the command again with --yes")
	}
	return nil
}

func printSection(env Env, title string, rows [][]any) error {
	if len(rows) == 0 {
		return nil
	}
	fmt.Fprintln(env.Out, title)
	err := env.Table(nil, rows)
	fmt.Fprintln(env.Out)
	return err
}

// keyRows and orphanRows start each row with an empty cell, which indents it.
func keyRows(keys []api.OffboardedKey) (rows [][]any) {
	for _, k := range keys {
		rows = append(rows, []any{"", k.PubKey, cmp.Or(k.Role, "not a member"), cmp.Or(k.Name, "(no name)")})
	}
	return rows
}

func orphanRows(orphans []api.Orphan) (rows [][]any) {
	for _, o := range orphans {
		name := cmp.Or(o.Name, o.ID)
		if o.ChannelName != "" {
			name += " in #" + o.ChannelName
		}
		fate := orphanFates[o.Type]
		if o.BotName != "" {
			fate = "of the bot " + o.BotName
		}
		if o.BotName != "" && o.Type != "token" && o.ChannelName == "" {
			fate += ", in a private channel whose admins are told; you can only stop it"
		}
		rows = append(rows, []any{"", o.Type, name, fate})
	}
	return rows
}
