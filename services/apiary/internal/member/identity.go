package member

import (
	"cmp"
	"context"
	"maps"
	"slices"
	"strings"

	"github.com/apiary-relay/apiary/pkg/nostr"
	"github.com/apiary-relay/apiary/pkg/sdk"
	"github.com/apiary-relay/apiary/services/apiary/internal/command"
)

type identityCommands struct {
	Replace identityReplaceCmd `cmd:"" help:"Replace a lost or stolen key, and print the new one. This cannot be undone."`
	Claim   identityClaimCmd   `cmd:"" help:"Give an imported author's history and channels to a member. This cannot be undone."`
	List    identityListCmd    `cmd:"" help:"List replaced keys and imported authors."`
}

type identityReplaceCmd struct {
	command.RequestFlags `embed:""`
	User                 command.User `arg:"" help:"Name or public key of the person."`
	NewKey               string       `arg:"" optional:"" help:"The person's new public key. Default: a key that they receive at their next company sign-in."`
	Reason               string       `help:"Reason, which all members can read." env:"-" placeholder:"TEXT"`
}

func (c *identityReplaceCmd) Run(ctx context.Context, env command.Env) (err error) {
	var successor nostr.PubKey
	if c.NewKey != "" { // never a name, which anyone could take
		if successor, err = command.ParsePubKey(c.NewKey); err != nil {
			return command.Usagef("new key: %v", err)
		}
	}
	return c.Do(ctx, env, "replace key", func(ctx context.Context, relay *sdk.Client) error {
		receipt, err := relay.Publish(ctx, sdk.ReplaceKey(c.User.Key, successor, c.Reason))
		if err != nil {
			return err
		}
		result := sdk.RetiredKey{PubKey: c.User.Key, ReplacedBy: successor}
		receipt.Response(&result)
		return env.Print(result, "%s", result.ReplacedBy)
	})
}

type identityClaimCmd struct {
	command.RequestFlags `embed:""`
	Author               command.User `arg:"" help:"Public key of the imported author, or its first 8 digits."`
	Member               command.User `arg:"" help:"Name or public key of the member."`
}

func (c *identityClaimCmd) Run(ctx context.Context, env command.Env) error {
	return c.Do(ctx, env, "claim history", func(ctx context.Context, relay *sdk.Client) error {
		retired, err := relay.RetiredKeys(ctx, c.Author.Key)
		if err != nil {
			return err
		}
		// The same request would retire a member's key.
		if !retired[c.Author.Key].Imported {
			return command.Usagef("%s is not an imported author; see 'apiary client identity list'", c.Author.Text)
		}
		receipt, err := relay.Publish(ctx, sdk.ReplaceKey(c.Author.Key, c.Member.Key, ""))
		if err != nil {
			return err
		}
		return env.Print(receipt, "gave the history of %s to %s", c.Author.Text, c.Member.Text)
	})
}

type identityListCmd struct {
	command.RequestFlags `embed:""`
	Unclaimed            bool `help:"List only the imported authors that nobody has claimed." env:"-"`
}

func (c *identityListCmd) Run(ctx context.Context, env command.Env) error {
	type item struct {
		sdk.RetiredKey
		Name string `json:"name"`
	}
	return c.Do(ctx, env, "list retired keys", func(ctx context.Context, relay *sdk.Client) error {
		retired, err := relay.AllRetiredKeys(ctx)
		if err != nil {
			return err
		}
		profiles, err := relay.Profiles(ctx, slices.Collect(maps.Keys(retired))...)
		if err != nil {
			return err
		}
		var items []item
		for _, p := range profiles {
			if key := retired[p.PubKey]; !c.Unclaimed || key.ReplacedBy.IsZero() {
				items = append(items, item{key, p.Label()})
			}
		}
		slices.SortFunc(items, func(a, b item) int {
			return cmp.Or(strings.Compare(a.Name, b.Name), slices.Compare(a.PubKey[:], b.PubKey[:]))
		})
		return command.List(env, items, []any{"PUBKEY", "NAME", "STATE", "CURRENT KEY"}, func(i item) []any {
			switch {
			case i.ReplacedBy.IsZero():
				return []any{i.PubKey, i.Name, "unclaimed", ""}
			case i.Imported:
				return []any{i.PubKey, i.Name, "claimed", i.ReplacedBy}
			}
			return []any{i.PubKey, i.Name, "replaced", i.ReplacedBy}
		})
	})
}
