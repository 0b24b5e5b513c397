package member

import (
	"context"
	"fmt"
	"time"

	"github.com/apiary-relay/apiary/pkg/sdk"
	"github.com/apiary-relay/apiary/services/apiary/internal/command"
)

// savedCommands manage the user's saved messages and reminders (NIP-ER).
type savedCommands struct {
	List    savedListCmd    `cmd:"" help:"List your saved messages."`
	Add     savedAddCmd     `cmd:"" help:"Save a message and print the item's ID."`
	Done    savedDoneCmd    `cmd:"" help:"Remove an item from the list, and cancel its reminder."`
	Recover savedRecoverCmd `cmd:"" help:"Copy the saved messages of the key that your company account had before."`
}

// fromNow returns the time after d, or zero if the flag was not set.
func fromNow(d command.Duration) time.Time {
	if d == 0 {
		return time.Time{}
	}
	return time.Now().Add(time.Duration(d))
}

// timeOrBlank formats a time in the local zone, unless it is zero.
func timeOrBlank(t time.Time) string {
	if t.IsZero() {
		return ""
	}
	return t.Format(time.DateTime)
}

type savedListCmd struct {
	command.RequestFlags `embed:""`
}

func (c *savedListCmd) Run(ctx context.Context, env command.Env) error {
	return c.Do(ctx, env, "list saved messages", func(ctx context.Context, relay *sdk.Client) error {
		items, err := relay.SavedItems(ctx)
		if err != nil {
			return err
		}
		return command.List(env, items, []any{"ID", "DUE", "AUTHOR", "TEXT", "NOTE"}, func(s sdk.Saved) []any {
			var author, text string
			if s.Message != nil {
				author = formatAuthor(*s.Message)
				text = formatPreview(*s.Message)
			} else if !s.Target.IsZero() {
				text = "(deleted or not visible)"
			}
			return []any{fmt.Sprintf("%.8s", s.ID), timeOrBlank(s.Due), author, text, abbreviate(s.Note)}
		})
	})
}

type savedAddCmd struct {
	targetFlags `embed:""`
	RemindIn    command.Duration `help:"Remind you after this time, such as 2h or 7d. At most 365d." env:"-" placeholder:"DURATION"`
	Note        string           `help:"A note that only you can read." env:"-" placeholder:"TEXT"`
}

func (c *savedAddCmd) Run(ctx context.Context, env command.Env) error {
	return c.Do(ctx, env, "save message", func(ctx context.Context, relay *sdk.Client) error {
		saved, err := relay.Save(ctx, c.Event.ID, c.Note, fromNow(c.RemindIn))
		if err != nil {
			return err
		}
		return env.Print(saved, "%s", saved.ID)
	})
}

type savedDoneCmd struct {
	sendFlags `embed:""`
	Item      string `arg:"" help:"The item's ID from the list, or its beginning."`
}

func (c *savedDoneCmd) Run(ctx context.Context, env command.Env) error {
	return c.send(ctx, env, func(ctx context.Context, relay *sdk.Client) (sdk.Receipt, error) {
		return relay.FinishSaved(ctx, c.Item)
	})
}

type savedRecoverCmd struct {
	command.RequestFlags `embed:""`
}

func (c *savedRecoverCmd) Run(ctx context.Context, env command.Env) error {
	return c.Do(ctx, env, "recover saved messages", func(ctx context.Context, relay *sdk.Client) error {
		copied, err := relay.RecoverSaved(ctx)
		if err != nil {
			return err
		}
		return env.Print(map[string]int{"recovered": copied}, "saved messages recovered: %d", copied)
	})
}
