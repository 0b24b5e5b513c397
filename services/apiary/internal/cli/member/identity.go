package member

import (
	"cmp"
	"context"
	"maps"
	"net/url"
	"slices"
	"strings"
	"time"

	"github.com/apiary-relay/apiary/pkg/api"
	"github.com/apiary-relay/apiary/pkg/model/recovery"
	"github.com/apiary-relay/apiary/pkg/sdk"
	"github.com/apiary-relay/apiary/services/apiary/internal/command"
)

type identityCommands struct {
	Code     identityCodeCmd     `cmd:"" help:"Print the code with which a moderator can replace your lost key with this new one."`
	Replace  identityReplaceCmd  `cmd:"" help:"Replace a lost or stolen key, and print the new one. This cannot be undone."`
	Claim    identityClaimCmd    `cmd:"" help:"Give an imported author's history and channels to a member. This cannot be undone."`
	TakeOver identityTakeOverCmd `cmd:"" help:"Take someone's place in their channels and conversations, and remove them. This cannot be undone."`
	Pending  identityPendingCmd  `cmd:"" help:"List the transfers that wait for a second moderator."`
	Approve  identityApproveCmd  `cmd:"" help:"Approve a transfer that another moderator has requested."`
	Withdraw identityWithdrawCmd `cmd:"" help:"Withdraw your approval of a transfer that still waits."`
	List     identityListCmd     `cmd:"" help:"List replaced keys and imported authors."`
}

// transfer sends t and prints its outcome.
func transfer(ctx context.Context, env command.Env, relay *sdk.Client, t sdk.Transfer) error {
	receipt, err := relay.Publish(ctx, t.Event())
	if err != nil {
		return err
	}
	var result sdk.TransferResult
	receipt.Response(&result)
	if result.Pending {
		return env.Print(result, "nothing has changed yet; another moderator must run: apiary client identity approve %s %s",
			t.PubKey, t.Successor)
	}
	return env.Print(result, "%s", cmp.Or(result.ReplacedBy, t.Successor))
}

type identityCodeCmd struct {
	command.ClientFlags `embed:""`
}

func (c *identityCodeCmd) Run(_ context.Context, env command.Env) error {
	target, err := c.Target()
	if err != nil {
		return err
	}
	relay, err := url.Parse(target.URL)
	if err != nil {
		return err
	}
	key, err := c.LoadOrCreate(env)
	if err != nil {
		return err
	}
	code, err := recovery.New(key, relay.Host, time.Now())
	if err != nil {
		return err
	}
	return env.Print(command.Fields{"pubkey": key.PubKey(), "code": code}, "%s", code)
}

type identityReplaceCmd struct {
	command.RequestFlags `embed:""`
	User                 command.User `arg:"" help:"Name or public key of the person."`
	Code                 string       `arg:"" optional:"" help:"Recovery code of the person's new key. Default: a new key that they reach through company sign-in."`
	Unlink               bool         `help:"Do not move the old key's company account, because a thief has linked it." env:"-"`
	Reason               string       `help:"Reason, which all members can read." env:"-" placeholder:"TEXT"`
}

func (c *identityReplaceCmd) Run(ctx context.Context, env command.Env) error {
	t := sdk.Transfer{PubKey: c.User.Key, RecoveryCode: c.Code, Reason: c.Reason}
	if c.Unlink {
		t.Mode = api.TransferUnlink
	}
	if c.Code != "" || c.Unlink {
		code, err := recovery.Parse(c.Code)
		if err != nil {
			return command.Usagef("%v; the person gets one from 'apiary client identity code' or the web app", err)
		}
		t.Successor = code.PubKey
	}
	return c.Do(ctx, env, "replace key", func(ctx context.Context, relay *sdk.Client) error {
		return transfer(ctx, env, relay, t)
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
		if !retired[c.Author.Key].Imported {
			return command.Usagef("%s is not an imported author; see 'apiary client identity list'", c.Author.Text)
		}
		return transfer(ctx, env, relay, sdk.Transfer{PubKey: c.Author.Key, Successor: c.Member.Key})
	})
}

type identityTakeOverCmd struct {
	command.RequestFlags `embed:""`
	User                 command.User `arg:"" help:"Name or public key of the person."`
}

func (c *identityTakeOverCmd) Run(ctx context.Context, env command.Env) error {
	return c.Do(ctx, env, "take over", func(ctx context.Context, relay *sdk.Client) error {
		return transfer(ctx, env, relay,
			sdk.Transfer{PubKey: c.User.Key, Successor: relay.PubKey(), Mode: api.TransferTakeover})
	})
}

type identityPendingCmd struct {
	command.RequestFlags `embed:""`
}

func (c *identityPendingCmd) Run(ctx context.Context, env command.Env) error {
	return c.Do(ctx, env, "list transfers", func(ctx context.Context, relay *sdk.Client) error {
		list, err := api.ListTransfers.Call(ctx, relay, api.Empty{})
		if err != nil {
			return err
		}
		header := []any{"PUBKEY", "SUCCESSOR", "MODE", "REQUESTED BY"}
		return command.List(env, list.Transfers, header, func(t api.PendingTransfer) []any {
			return []any{t.PubKey, t.Successor, cmp.Or(t.Mode, "replace"), t.ApprovedBy[0]}
		})
	})
}

type identityApproveCmd struct {
	command.RequestFlags `embed:""`
	User                 command.User   `arg:"" help:"Name or public key of the person or imported author."`
	Successor            command.PubKey `arg:"" help:"Public key that gets their access. Check it with the person, not with the other moderator."`
}

func (c *identityApproveCmd) Run(ctx context.Context, env command.Env) error {
	return c.Do(ctx, env, "approve transfer", func(ctx context.Context, relay *sdk.Client) error {
		list, err := api.ListTransfers.Call(ctx, relay, api.Empty{})
		if err != nil {
			return err
		}
		for _, t := range list.Transfers {
			if t.PubKey == c.User.Key && t.Successor == c.Successor.Key {
				return transfer(ctx, env, relay,
					sdk.Transfer{PubKey: t.PubKey, Successor: t.Successor, Mode: t.Mode, RecoveryCode: t.RecoveryCode})
			}
		}
		return command.Usagef("no such transfer waits for approval; see 'apiary client identity pending'")
	})
}

type identityWithdrawCmd struct {
	command.RequestFlags `embed:""`
	User                 command.User `arg:"" help:"Name or public key of the person or imported author."`
}

func (c *identityWithdrawCmd) Run(ctx context.Context, env command.Env) error {
	return c.Do(ctx, env, "withdraw approval", func(ctx context.Context, relay *sdk.Client) error {
		if _, err := api.WithdrawTransfer.Call(ctx, relay, api.TransferRef{PubKey: c.User.Key}); err != nil {
			return err
		}
		return env.Print(command.Fields{"pubkey": c.User.Key}, "you no longer approve a transfer from %s", c.User.Text)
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
