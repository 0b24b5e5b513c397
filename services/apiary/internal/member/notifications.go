package member

import (
	"cmp"
	"context"
	"maps"
	"slices"
	"strings"
	"time"

	"github.com/apiary-relay/apiary/pkg/api"
	"github.com/apiary-relay/apiary/pkg/sdk"
	"github.com/apiary-relay/apiary/pkg/sdk/notifications"
	"github.com/apiary-relay/apiary/services/apiary/internal/command"
)

type notifyCommands struct {
	Show         showAccountCmd    `cmd:"" help:"Print your preferences, devices and email address."`
	Set          setPreferencesCmd `cmd:"" help:"Set your keywords or quiet hours."`
	Level        levelCmd          `cmd:"" help:"Choose which messages of a channel notify you."`
	Pause        pauseCmd          `cmd:"" help:"Turn on do not disturb."`
	RemoveDevice removeDeviceCmd   `cmd:"" help:"Stop push notifications to a device."`
	Email        setEmailCmd       `cmd:"" help:"Get email about unread messages. The relay sends a code to a new address."`
	Verify       verifyEmailCmd    `cmd:"" help:"Confirm your email address with its code."`
	RemoveEmail  removeEmailCmd    `cmd:"" help:"Delete your email address."`
	HideText     hideTextCmd       `cmd:"" help:"Keep message text out of everyone's notifications. Requires an owner or admin."`
}

// accountFlags are shared by the commands that print the user's notification state.
type accountFlags struct {
	command.RequestFlags `embed:""`
}

// run prints the state that call returns.
func (c *accountFlags) run(
	ctx context.Context, env command.Env, action string,
	call func(context.Context, *sdk.Client) (api.NotificationAccount, error),
) error {
	return c.Do(ctx, env, action, func(ctx context.Context, relay *sdk.Client) error {
		account, err := call(ctx, relay)
		if err != nil {
			return err
		}
		return env.Table(account, accountRows(&account))
	})
}

func (c *accountFlags) change(ctx context.Context, env command.Env, change api.PreferencesChange) error {
	return c.run(ctx, env, "set preferences", func(ctx context.Context, relay *sdk.Client) (api.NotificationAccount, error) {
		return notifications.For(relay).SetPreferences(ctx, change)
	})
}

func accountRows(a *api.NotificationAccount) [][]any {
	p := a.Preferences
	rows := [][]any{{"Keywords:", cmp.Or(strings.Join(p.Keywords, ", "), "none")}}
	add := func(present bool, name, value string) {
		if present {
			rows = append(rows, []any{name + ":", value})
		}
	}
	add(p.QuietHours.Start != "", "Quiet hours", p.QuietHours.Start+"-"+p.QuietHours.End+" "+p.QuietHours.TimeZone)
	add(p.PausedUntil > time.Now().Unix(), "Paused until", time.Unix(p.PausedUntil, 0).Format(time.DateTime))
	for _, channel := range slices.Sorted(maps.Keys(p.Channels)) {
		add(true, "Channel", channel+" "+string(p.Channels[channel]))
	}
	for _, d := range a.Devices {
		add(!d.Failing, "Device", d.ID+" "+d.Name)
		add(d.Failing, "Device", d.ID+" "+d.Name+" (failing)")
	}
	add(a.Email.Subscribed, "Email", a.Email.Address)
	add(a.Email.Address != "" && !a.Email.Subscribed, "Email", a.Email.Address+" (unsubscribed)")
	add(a.Email.Pending != "", "Email", a.Email.Pending+" (waiting for its code)")
	add(a.HideText, "Message text", "hidden")
	return rows
}

type showAccountCmd struct {
	accountFlags `embed:""`
}

func (c *showAccountCmd) Run(ctx context.Context, env command.Env) error {
	return c.run(ctx, env, "read preferences", func(ctx context.Context, relay *sdk.Client) (api.NotificationAccount, error) {
		return notifications.For(relay).Account(ctx)
	})
}

type setPreferencesCmd struct {
	accountFlags `embed:""`
	Keyword      []string `help:"Word or phrase that notifies you. Repeat it to set the whole list." env:"-" xor:"keywords" placeholder:"WORD"`
	NoKeywords   bool     `help:"Remove all keywords." env:"-" xor:"keywords"`
	QuietHours   string   `help:"Daily period without notifications, such as 22:00-07:00, or off." env:"-" placeholder:"PERIOD"`
	TimeZone     string   `help:"IANA time zone of the quiet hours, such as Europe/Berlin." env:"-" placeholder:"ZONE"`
}

func (c *setPreferencesCmd) Run(ctx context.Context, env command.Env) error {
	var change api.PreferencesChange
	if len(c.Keyword) > 0 || c.NoKeywords {
		change.Keywords = new(append([]string{}, c.Keyword...))
	}
	if c.QuietHours == "off" {
		change.QuietHours = &api.QuietHours{}
	} else if c.QuietHours != "" || c.TimeZone != "" {
		start, end, _ := strings.Cut(c.QuietHours, "-")
		change.QuietHours = &api.QuietHours{Start: start, End: end, TimeZone: c.TimeZone}
	}
	return c.change(ctx, env, change)
}

type levelCmd struct {
	accountFlags `embed:""`
	Channel      command.Channel       `arg:"" help:"Channel or conversation."`
	Level        api.NotificationLevel `arg:"" help:"all, mentions, none or default." enum:"all,mentions,none,default"`
}

func (c *levelCmd) Run(ctx context.Context, env command.Env) error {
	return c.run(ctx, env, "set level", func(ctx context.Context, relay *sdk.Client) (api.NotificationAccount, error) {
		levels := map[string]api.NotificationLevel{c.Channel.ID: c.Level}
		return notifications.For(relay).SetPreferences(ctx, api.PreferencesChange{Channels: levels})
	})
}

type pauseCmd struct {
	accountFlags `embed:""`
	Duration     time.Duration `arg:"" help:"How long to pause notifications, such as 2h. 0 resumes them."`
}

func (c *pauseCmd) Run(ctx context.Context, env command.Env) error {
	var until int64
	if c.Duration > 0 {
		until = time.Now().Add(c.Duration).Unix()
	}
	return c.change(ctx, env, api.PreferencesChange{PausedUntil: &until})
}

type removeDeviceCmd struct {
	accountFlags `embed:""`
	ID           string `arg:"" help:"Device ID, as shown by notifications show."`
}

func (c *removeDeviceCmd) Run(ctx context.Context, env command.Env) error {
	return c.run(ctx, env, "remove device", func(ctx context.Context, relay *sdk.Client) (api.NotificationAccount, error) {
		return notifications.For(relay).RemoveDevice(ctx, c.ID)
	})
}

type setEmailCmd struct {
	accountFlags `embed:""`
	Address      string `arg:"" help:"Your email address."`
}

func (c *setEmailCmd) Run(ctx context.Context, env command.Env) error {
	return c.run(ctx, env, "set address", func(ctx context.Context, relay *sdk.Client) (api.NotificationAccount, error) {
		return notifications.For(relay).SetEmail(ctx, c.Address)
	})
}

type verifyEmailCmd struct {
	accountFlags `embed:""`
	Code         string `arg:"" help:"Code from the verification email."`
}

func (c *verifyEmailCmd) Run(ctx context.Context, env command.Env) error {
	return c.run(ctx, env, "verify address", func(ctx context.Context, relay *sdk.Client) (api.NotificationAccount, error) {
		return notifications.For(relay).VerifyEmail(ctx, c.Code)
	})
}

type removeEmailCmd struct {
	accountFlags `embed:""`
}

func (c *removeEmailCmd) Run(ctx context.Context, env command.Env) error {
	return c.run(ctx, env, "remove address", func(ctx context.Context, relay *sdk.Client) (api.NotificationAccount, error) {
		return notifications.For(relay).RemoveEmail(ctx)
	})
}

type hideTextCmd struct {
	accountFlags `embed:""`
	State        string `arg:"" help:"on or off." enum:"on,off"`
}

func (c *hideTextCmd) Run(ctx context.Context, env command.Env) error {
	settings := api.NotificationSettings{HideText: c.State == "on"}
	return c.run(ctx, env, "change settings", func(ctx context.Context, relay *sdk.Client) (api.NotificationAccount, error) {
		return notifications.For(relay).SetSettings(ctx, settings)
	})
}
