package importer

import (
	"archive/zip"
	"context"
	"encoding/json"
	"errors"
	"flag"
	"fmt"
	"io"
	"math/rand/v2"
	"os"
	"path/filepath"
	"time"

	"github.com/apiary-relay/apiary/tools/bench/internal/monitor"
	"github.com/apiary-relay/apiary/tools/internal/local"
)

// messagesPerDay is the size of one channel's day file.
const messagesPerDay = 25

type object = map[string]any

// RunSlack runs "bench slack", which imports a generated Slack export. It kills and resumes the import
// once, and checks that every message is stored exactly once.
func RunSlack(ctx context.Context, args []string, out io.Writer) error {
	b := &bench{out: out}
	flags := flag.NewFlagSet("bench slack", flag.ContinueOnError)
	flags.StringVar(&b.binary, "apiary", "bin/apiary", "path to the apiary binary")
	flags.IntVar(&b.events, "messages", 500_000, "number of messages to generate")
	if err := flags.Parse(args); err != nil {
		return err
	}
	return b.runSlack(ctx)
}

func (b *bench) runSlack(ctx context.Context) (err error) {
	if b.events < minEvents {
		return fmt.Errorf("--messages must be at least %d", minEvents)
	}
	if b.dir, err = os.MkdirTemp("", "apiary-import-"); err != nil {
		return err
	}
	defer os.RemoveAll(b.dir)
	file := filepath.Join(b.dir, "export.zip")
	if err := writeSlackExport(file, b.events); err != nil {
		return err
	}
	if b.server, err = local.StartServer(ctx, local.AnyCPU, b.binary); err != nil {
		return err
	}
	defer func() { err = errors.Join(err, b.server.Stop(ctx)) }()

	start := time.Now()
	var commandCPU time.Duration
	for _, killAt := range []int{2 * b.events / 3, 0} {
		cmd := b.command(ctx, "import", file, "--work-dir", b.dir, "--widen-access")
		cmd.Args = append([]string{b.binary, "import", "slack"}, cmd.Args[2:]...)
		if err := b.watch(cmd, killAt); err != nil {
			return fmt.Errorf("import: %w", err)
		}
		commandCPU += cmd.ProcessState.UserTime() + cmd.ProcessState.SystemTime()
	}
	elapsed := time.Since(start)
	serverCPU, err := monitor.TreeCPU(b.server.PID)
	if err != nil {
		return err
	}
	db, err := b.server.Database(ctx)
	if err != nil {
		return err
	}
	defer func() { _ = db.Close(ctx) }()
	var stored int
	err = db.QueryRow(ctx, `SELECT count(*) FROM ingest.events WHERE kind = 9 AND imported`).Scan(&stored)
	if err != nil {
		return err
	}
	fmt.Fprintf(b.out, `import, including a restart  %.0f s
CPU time of the command      %.0f s
CPU time of the server       %.0f s, including Postgres
peak memory of the command   %.0f MiB
peak memory of the server    %.0f MiB at the kill and at the end
RESULT {"messages":%d,"stored":%d,"seconds":%.0f,"command_mib":%.0f}
`, elapsed.Seconds(), commandCPU.Seconds(), serverCPU.Seconds(), b.commandMiB, b.serverMiB,
		b.events, stored, elapsed.Seconds(), b.commandMiB)
	switch {
	case stored != b.events:
		return errors.New("messages were lost or repeated")
	case b.commandMiB > maxCommandMiB, b.serverMiB[1]-b.serverMiB[0] > maxGrowthMiB:
		return errors.New("memory use is not flat")
	}
	return nil
}

// writeSlackExport writes an export with the given number of messages.
func writeSlackExport(path string, total int) error {
	f, err := os.Create(path) //nolint:gosec // a temporary file
	if err != nil {
		return err
	}
	defer f.Close()
	z := zip.NewWriter(f)
	add := func(name string, items []object) error {
		w, err := z.Create(name)
		if err != nil {
			return err
		}
		return json.NewEncoder(w).Encode(items)
	}
	var people, rooms []object
	var ids []string
	for i := range users {
		ids = append(ids, fmt.Sprint("U", i))
		people = append(people, object{
			"id": ids[i], "team_id": "T1", "name": fmt.Sprint("user", i), "profile": object{"email": ids[i] + "@example.com"},
		})
	}
	for i := range channels {
		rooms = append(rooms, object{"id": fmt.Sprint("C", i), "name": fmt.Sprint("channel-", i), "members": ids[:20*(i+1)]})
	}
	err = errors.Join(add("users.json", people), add("channels.json", rooms))
	random := rand.New(rand.NewPCG(1, 2)) //nolint:gosec // test data
	first := time.Date(2020, 1, 1, 9, 0, 0, 0, time.UTC)
	for n := 0; n*messagesPerDay < total && err == nil; n++ {
		day := first.AddDate(0, 0, n/channels)
		name := fmt.Sprintf("channel-%d/%s.json", n%channels, day.Format(time.DateOnly))
		err = add(name, slackDay(random, day, min(messagesPerDay, total-n*messagesPerDay)))
	}
	return errors.Join(err, z.Close())
}

// slackDay returns one day's messages. About 20% are replies, 5% have a reaction and 1% are edited.
func slackDay(random *rand.Rand, day time.Time, count int) (messages []object) {
	user := func() string { return fmt.Sprint("U", random.IntN(users)) }
	for i := range count {
		text := []byte("*note* <@" + user() + "> ")
		for range 5 + random.IntN(15) {
			text = fmt.Appendf(text, "word%d ", int(random.ExpFloat64()*2000))
		}
		ts := fmt.Sprintf("%d.%06d", day.Unix()+int64(600*i+random.IntN(600)), random.IntN(1_000_000))
		m := object{"type": "message", "user": user(), "ts": ts, "text": string(text)}
		switch roll := random.IntN(100); {
		case roll < 20 && i > 0:
			messages[0]["thread_ts"] = messages[0]["ts"]
			m["thread_ts"] = messages[0]["ts"]
		case roll < 25:
			m["reactions"] = []object{{"name": "tada", "users": []string{user()}}}
		case roll < 26:
			m["edited"] = object{"ts": ts}
		}
		messages = append(messages, m)
	}
	return messages
}
