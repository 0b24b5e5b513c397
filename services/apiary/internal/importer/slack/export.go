// Package slack converts a Slack workspace export to signed events (ADR 50).
//
// [Open] validates the whole export. An [Import] then copies its files and writes its events. Memory
// use depends on the numbers of people, day files and threads, but not on the number of messages.
// Apart from the list of its files, it is bounded whatever the export contains.
package slack

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"maps"
	"net/mail"
	"regexp"
	"slices"
	"strconv"
	"strings"

	"github.com/apiary-relay/apiary/pkg/text/jsonvalue"
	"github.com/apiary-relay/apiary/pkg/text/markdown"
)

const (
	// maxIndexBytes limits the estimated size of an export's authors and conversations, which stay in
	// memory. It holds about 100,000 people who are in 50 channels each.
	maxIndexBytes = 256 << 20
	// Estimated overhead, without text: recordBytes per author or conversation, entryBytes per member or pin.
	recordBytes = 512
	entryBytes  = 24
	// A day's timestamps and a conversation's threads are in memory while it is converted.
	maxDayMessages = 1_000_000
	maxThreads     = 1_000_000
	maxNameBytes   = 200
	// slackbot is Slack's own user. It also writes the stand-ins for missing messages.
	slackbot = "USLACKBOT"
)

var validID = regexp.MustCompile(`^[A-Za-z0-9_]{1,40}$`)

// Export is a validated export.
type Export struct {
	losses

	// Team is the ID of the workspace.
	Team string
	// Messages is the number of entries in the conversations, including notices.
	Messages int64
	// Newest is the time of the newest message that can be imported, in Unix seconds.
	Newest int64
	// Files is the number of attachments that may have a copy.
	Files int64
	// Empty is the number of conversations that have no folder, which is usual for a range of dates.
	Empty int64

	skip          func(what, id, reason string)
	archive       *archive
	room          int // bytes left of maxIndexBytes
	authors       map[string]*Author
	botNames      map[string]string // by bot ID
	conversations []*conversation
	byID          map[string]*conversation
	withFiles     map[*entry]bool // the day files that have attachments
}

// Author is a person or a bot.
type Author struct {
	// ID is Slack's user ID. For a bot without a user, it is the bot ID and any name that it posts under.
	ID string
	// Email is empty unless the author is an active person with a confirmed address.
	Email string
	// Guest is set for an active single-channel or multi-channel guest.
	Guest bool

	name, handle, title string
	bot, deleted        bool
	updated             int64 // Unix seconds; 0 unless the author is in the user list
}

func (a *Author) displayName() string { return cmp.Or(a.name, "Slack user "+a.ID) }

// Open reads and validates a whole export before anything is written. It calls progress after each
// message, and skip as for [Import.Skip]. It fails only if the archive or its lists of users and
// conversations cannot be read or exceed a limit, or if a file is not UTF-8.
func Open(ctx context.Context, source Source, progress func(), skip func(what, id, reason string)) (*Export, error) {
	x := newExport(skip)
	if err := x.read(ctx, source, progress); err != nil {
		return nil, err
	}
	return x, nil
}

func newExport(skip func(what, id, reason string)) *Export {
	return &Export{
		skip: skip, room: maxIndexBytes, authors: map[string]*Author{}, botNames: map[string]string{},
		byID: map[string]*conversation{}, withFiles: map[*entry]bool{},
	}
}

func (x *Export) read(ctx context.Context, source Source, progress func()) (err error) {
	if x.archive, err = openArchive(source, x.skipEntry); err != nil {
		return err
	}
	if err := x.readUsers(); err != nil {
		return err
	}
	if err := x.readConversations(); err != nil {
		return err
	}
	for _, c := range x.conversations {
		if err := x.surveyConversation(ctx, c, progress); err != nil {
			return err
		}
	}
	return nil
}

// reserve accounts for something that stays in memory.
func (x *Export) reserve(overhead int, texts ...string) error {
	x.room -= overhead
	for _, text := range texts {
		x.room -= len(text)
	}
	if x.room < 0 {
		return fmt.Errorf("the lists of people and conversations need more than %d MiB of memory", maxIndexBytes>>20)
	}
	return nil
}

// threadSet holds the threads of one conversation.
type threadSet map[timestamp]bool

// add adds m's thread. It fails if m's conversation or day is too large to convert.
func (threads threadSet) add(m *message) error {
	threads[m.thread] = true
	if len(threads) > maxThreads || m.number > maxDayMessages {
		return fmt.Errorf("more than %d messages in a day or %d threads in a conversation", maxDayMessages, maxThreads)
	}
	return nil
}

// surveyConversation also removes the damaged files from c.days.
func (x *Export) surveyConversation(ctx context.Context, c *conversation, progress func()) error {
	threads := threadSet{}
	var intact []*entry
	var hasValid, hasInvalid bool
	for _, day := range c.days {
		// A wrong checksum does not tell which message changed, and signing it would be permanent.
		if err := verify(day); errors.Is(err, errDamagedList) {
			x.skipEntry(day.name, reasonChecksum)
			continue
		} else if err != nil {
			return err
		}
		intact = append(intact, day)
		err := x.readDay(ctx, day, func(m *message) error {
			progress()
			hasValid = hasValid || m.skipped == ""
			hasInvalid = hasInvalid || m.ts == 0
			if m.skipped == "" {
				x.Newest = max(x.Newest, m.ts.unix())
			}
			if err := threads.add(m); err != nil {
				return err
			}
			return x.survey(day, m)
		})
		if errors.Is(err, errDamagedList) {
			x.skipEntry(day.name, reasonIncomplete)
		} else if err != nil {
			return err
		}
	}
	if c.days == nil {
		x.Empty++
	}
	c.days = intact
	if hasInvalid && !hasValid {
		x.lose("no message of channel %q is valid", c.name)
	}
	return x.addUsers(c.members)
}

// Authors returns everyone who needs a key, ordered by ID.
func (x *Export) Authors() []*Author {
	return slices.SortedFunc(maps.Values(x.authors), func(a, b *Author) int { return cmp.Compare(a.ID, b.ID) })
}

// addAuthor adds a, unless its ID already has a name.
func (x *Export) addAuthor(a Author) error {
	known := x.authors[a.ID]
	if known != nil && (known.name != "" || known.updated > 0) {
		return nil
	}
	a.name = cmp.Or(cleanName(a.name), cleanName(a.handle))
	a.handle = cleanName(a.handle)
	if known != nil && a.name == "" && a.updated == 0 {
		return nil
	}
	x.authors[a.ID] = &a
	return x.reserve(recordBytes, a.ID, a.Email, a.name, a.handle, a.title)
}

// nameBot records the first name of a bot.
func (x *Export) nameBot(id, name string) error {
	name = cleanName(name)
	if !validID.MatchString(id) || name == "" || x.botNames[id] != "" {
		return nil
	}
	x.botNames[id] = name
	return x.reserve(recordBytes, id, name)
}

// cleanName returns a short line that does not keep a larger string in memory.
func cleanName(name string) string {
	return strings.Clone(markdown.Truncate(markdown.OneLine(sanitize(name)), maxNameBytes))
}

func (x *Export) readUsers() error {
	teams := map[string]int{}
	for _, name := range []string{"users.json", "org_users.json"} {
		if err := eachItem(x.archive.files[name], func(u item) error {
			if !validID.MatchString(u.Text("id")) {
				x.skip("authors", u.position(), cmp.Or(u.skipped, reasonNoID))
				return nil
			}
			if team := u.Text("team_id"); validID.MatchString(team) && x.authors[u.Text("id")] == nil {
				teams[team]++
			}
			a := parseUser(u.Value)
			return cmp.Or(x.nameBot(u.Text("profile.bot_id"), a.name), x.addAuthor(a))
		}); err != nil {
			return err
		}
	}
	x.Team = "T"
	for _, team := range slices.Sorted(maps.Keys(teams)) { // shared channels add other teams' users
		if teams[team] > teams[x.Team] {
			x.Team = team
		}
	}
	return x.addAuthor(Author{ID: slackbot, name: "Slackbot", bot: true})
}

func parseUser(u jsonvalue.Value) Author {
	a := Author{
		ID: u.Text("id"), handle: u.Text("name"), title: cleanName(u.Text("profile.title")),
		name: cmp.Or(u.Text("profile.real_name"), u.Text("real_name"), u.Text("profile.display_name")),
		bot:  u.Is("is_bot") || u.Text("id") == slackbot, deleted: u.Is("deleted"), updated: seconds(u.Text("updated")),
	}
	if a.bot || a.deleted {
		return a
	}
	a.Guest = u.Is("is_restricted") || u.Is("is_ultra_restricted")
	email := u.Text("profile.email")
	address, err := mail.ParseAddress(email)
	if err == nil && address.Address == email && len(email) <= 254 && u.Text("is_email_confirmed") != "false" {
		a.Email = email
	}
	return a
}

// seconds parses a time that only orders versions of an event. It is never 0, which clients take for
// a missing event.
func seconds(text string) int64 {
	n, _ := strconv.ParseInt(text, 10, 32)
	return max(n, 1)
}

// survey records the authors and files of a message.
func (x *Export) survey(day *entry, m *message) error {
	x.Messages++
	// An old integration is named only in the notice of its installation.
	if m.Text("subtype") == "bot_add" {
		_, label, _ := strings.Cut(m.Text("text"), "|")
		if err := x.nameBot(m.Text("bot_id"), strings.TrimSuffix(label, ">")); err != nil {
			return err
		}
	}
	if m.skipped != "" {
		return nil
	}
	if n := len(m.copyableFiles()); n > 0 {
		x.Files += int64(n)
		x.withFiles[day] = true
	}
	if err := x.addAuthor(m.author); err != nil {
		return err
	}
	for _, r := range m.List("reactions") {
		if err := x.addUsers(jsonvalue.Each(r.List("users"), jsonvalue.Value.Scalar)); err != nil {
			return err
		}
	}
	return nil
}

// addUsers adds the users of other workspaces, of whom the export has only an ID.
func (x *Export) addUsers(ids []string) error {
	for _, id := range ids {
		if x.authors[id] != nil || !validID.MatchString(id) {
			continue
		}
		if err := x.addAuthor(Author{ID: id}); err != nil {
			return err
		}
	}
	return nil
}
