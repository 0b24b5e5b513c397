package access_test

import (
	"slices"

	"github.com/jackc/pgx/v5"

	"github.com/apiary-relay/apiary/pkg/model/access"
)

// reports names the one event and the one file that have been reported, by whether it is the file.
var reports = map[bool]string{false: "in team", true: "in board"}

// reportedIn is the only community that has the reports.
const reportedIn = "closed"

func (c *community) isReported(name string, isFile bool) bool {
	return c.name == reportedIn && reports[isFile] == name
}

func insertReports(b *pgx.Batch, c *community) {
	for isFile, name := range reports {
		if c.isReported(name, isFile) {
			b.Queue(`INSERT INTO ingest.reported VALUES ($1, $2, $3)`, c.id, bytesOf(name), isFile)
		}
	}
}

var moderationProbes = []probe{
	userProbe("Hidden", access.Hidden("e"), allEvents,
		func(_ *community, _, name string) any { return events[name].expires < 0 }),
	{
		name: "ModeratedStoredEvent", fragment: access.ModeratedStoredEvent,
		query: forReaders(access.ReaderCTE, allEvents, `{} IS TRUE`),
		want: func(c *community, subject, name string) any {
			return c.reader(subject).seesEvent(events[name]) || c.isReported("in "+events[name].channel, false)
		},
	},
	userProbe("ModeratedFile", access.ModeratedFile("mc.id", "f.sha256", "mu.key"), allFiles,
		func(c *community, user, file string) any { return c.readsFile(user, file) || c.isReported(file, true) }),
	userProbe("LiveFile", access.LiveFile("mc.id", "f.sha256"), allFiles, isLiveFile),
}

func isLiveFile(c *community, _, file string) any {
	return slices.ContainsFunc(users, func(user string) bool { return c.uploaded(user, file) })
}
