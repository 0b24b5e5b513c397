package operator

import (
	"bufio"
	"context"
	"fmt"
	"os"
	"slices"
	"strconv"
	"strings"
	"time"

	"golang.org/x/term"

	"github.com/apiary-relay/apiary/pkg/nostr/nip19"
	"github.com/apiary-relay/apiary/services/apiary/internal/backup"
	"github.com/apiary-relay/apiary/services/apiary/internal/command"
)

// The values of --journal, which are also the answers at a terminal.
const (
	answerApply = "apply"
	answerSkip  = "skip"
)

// JournalFlags answer the questions about the erasures and revocations since a backup.
type JournalFlags struct {
	Journal                string   `help:"Whether to repeat the erasures and revocations since the backup: apply or skip. By default, the command asks if there are any." env:"-" placeholder:"ANSWER"`
	Except                 []string `help:"Keys and IDs from the list of changes whose changes are not repeated." env:"-" placeholder:"KEY"`
	AllowIncompleteJournal bool     `help:"Continue although the journal is missing, or has records that cannot be trusted." env:"-"`
	TrustHistory           []string `help:"Database histories whose records count, although another database has used the object store." env:"-" placeholder:"ID"`
}

// Journal is the "apiary journal" command.
type Journal struct {
	JournalFlags `embed:""`
	StorageFlags `embed:""`
}

// Run implements command.Command.
func (c *Journal) Run(ctx context.Context, env command.Env) error {
	replay, err := c.replay(ctx, env)
	if err != nil {
		return err
	}
	storage, err := c.resolve(ctx)
	if err != nil {
		return err
	}
	err = storage.with(ctx, env, false, func(relay *backup.Relay) error { return relay.ReplayJournal(ctx, replay) })
	if err != nil {
		return fmt.Errorf("%w; nothing was changed", err)
	}
	return env.Print(command.Fields{"status": "reviewed", "changes": replay.Queued}, "%s", describeQueued(replay))
}

func describeQueued(replay *backup.Replay) string {
	if replay.Queued == 0 {
		return "no changes to repeat"
	}
	return fmt.Sprintf("the relay repeats %d changes as soon as it runs; their communities are archived until then",
		replay.Queued)
}

func (f *JournalFlags) replay(ctx context.Context, env command.Env) (*backup.Replay, error) {
	if !slices.Contains([]string{"", answerApply, answerSkip}, f.Journal) {
		return nil, command.Usagef("--journal must be %s or %s", answerApply, answerSkip)
	}
	q := &questioner{JournalFlags: *f, env: env}
	// A script's input is not an answer, and can be the archive.
	if in, ok := env.In.(*os.File); ok && !env.JSON && term.IsTerminal(int(in.Fd())) {
		q.answers = bufio.NewReader(in)
	}
	replay := &backup.Replay{
		Trust:  slices.Clone(f.TrustHistory),
		Decide: func(changes []backup.Change, gaps []string) (bool, error) { return q.decide(ctx, changes, gaps) },
	}
	for _, target := range f.Except {
		if key, err := nip19.ParsePubKey(target); err == nil {
			target = key.String()
		}
		replay.Except = append(replay.Except, target)
	}
	return replay, nil
}

// questioner asks what the flags leave open.
type questioner struct {
	JournalFlags

	env command.Env
	// answers is nil without a terminal.
	answers *bufio.Reader
}

func (q *questioner) decide(ctx context.Context, changes []backup.Change, gaps []string) (apply bool, err error) {
	if len(changes) > 0 {
		q.env.Notef("erasures and revocations since the backup:")
	}
	for _, c := range changes {
		q.env.Notef("  %s", describeChange(c))
	}
	for _, gap := range gaps {
		q.env.Notef("warning: %s", gap)
	}
	confirm := len(gaps) > 0 && !q.AllowIncompleteJournal && q.Journal != answerSkip
	choose := len(changes) > 0 && q.Journal == ""
	const risk = "people and access that were erased or revoked since the backup can return unnoticed"
	if q.answers == nil && (confirm || choose) {
		var needs []string
		if confirm {
			needs = append(needs, risk+"; add --allow-incomplete-journal to accept that")
		}
		if choose {
			needs = append(needs, "add --journal=apply to repeat the listed changes, or --journal=skip to undo them")
		}
		return false, command.Usagef("%s", strings.Join(needs, ", and "))
	}
	if confirm {
		const question = "Without the whole journal, " + risk + ".\n" + `Type "continue" to accept that`
		if _, err := q.ask(ctx, question, "continue"); err != nil {
			return false, err
		}
	}
	answer := q.Journal
	if choose {
		answer, err = q.ask(ctx, `Type "apply" to repeat these changes, or "skip" to undo them`, answerApply, answerSkip)
	}
	return answer == answerApply, err
}

func (q *questioner) ask(ctx context.Context, question string, valid ...string) (string, error) {
	fmt.Fprintf(q.env.Err, "%s: ", question)
	typed := make(chan string, 1)
	go func() {
		line, _ := q.answers.ReadString('\n') // an error leaves what was read
		typed <- strings.TrimSpace(line)
	}()
	select {
	case <-ctx.Done():
		return "", context.Cause(ctx)
	case answer := <-typed:
		if !slices.Contains(valid, answer) {
			return "", command.Usagef("not confirmed")
		}
		return answer, nil
	}
}

func describeChange(c backup.Change) string {
	text := c.Text()
	switch {
	case c.Excepted:
		text += " (excepted)"
	case c.Held:
		text += ` (a legal hold keeps the data; run "apiary journal" after the hold)`
	}
	target := c.Target
	if c.Name != "" {
		target += " " + strconv.Quote(c.Name)
	}
	value := c.Value
	if c.Time() != 0 {
		value = time.Unix(c.Time(), 0).UTC().Format(time.RFC3339)
	}
	text = strings.NewReplacer("TARGET", target, "SCOPE", c.Scope, "VALUE", value).Replace(text)
	return time.UnixMicro(c.At).UTC().Format(time.RFC3339) + "  " + c.Host + "  " + text
}
