package eventlog

import (
	"math"

	"github.com/jackc/pgx/v5"

	"github.com/apiary-relay/apiary/pkg/nostr"
	"github.com/apiary-relay/apiary/pkg/nostr/kind"
	"github.com/apiary-relay/apiary/pkg/postgres"
	"github.com/apiary-relay/apiary/pkg/tenant"
	commonv1 "github.com/apiary-relay/apiary/proto/gen/apiary/common/v1"
)

const sqlAppend = `
SELECT a.after_histories, a.after_seqs, h.id, (extract(epoch FROM a.appended_at) * 1000000)::bigint
FROM (SELECT ` + postgres.HistoryID + ` AS id OFFSET 0) AS h, commitlog.append(h.id, $1, $2, $3, $4, $5, $6, $7, $8, $9,
    $10, $11, $12, $13, $14, $15, $16, $17, $18, $19, $20, $21, $22, $23, $24, $25, $26) AS a`

// Position is a point in a community's log, after the entry Seq. The zero value is the start.
// Sequence numbers of different histories are not comparable; see commitlog.resolve.
type Position struct {
	// History is the postgres.HistoryID of the append that assigned Seq.
	History int64
	Seq     int64
}

// PositionOf converts a message. nil is the zero Position.
func PositionOf(p *commonv1.Position) Position {
	return Position{History: p.GetHistory(), Seq: p.GetSeq()}
}

// Proto converts p to a message.
func (p Position) Proto() *commonv1.Position {
	return &commonv1.Position{History: p.History, Seq: p.Seq}
}

// Event is an event to store.
type Event struct {
	// Event must have a created_at in [0, MaxCreatedAt]. JSON is its encoding as it was sent.
	Event *nostr.Event
	JSON  []byte
	// ChannelID is the surrogate key of the event's channel, or 0.
	ChannelID int64
	// ExpiresAt is the NIP-40 expiration in Unix seconds, or 0.
	ExpiresAt int64
	// InThread is set for a reply that is shown only in its thread.
	InThread    bool
	Traceparent string
}

// Log is one community's part of an [Append].
type Log struct {
	Community tenant.ID
	Salt      Salt
	// Events take the next positions, in order.
	Events []Event
	// Reserved is the number of further positions, for rows that the caller adds to commitlog.entries.
	Reserved int
	// Version is the head's version at which the events were authorized. See Append.Cached.
	Version int64

	// Appended is set once the statement has run, unless the log was skipped. The new entries are then
	// those after After, up to and including Upto.
	Appended    bool
	After, Upto Position
}

// Cached describes events that were authorized without holding their head rows.
type Cached struct {
	// History is the postgres.HistoryID that each Log.Version belongs to.
	History int64
	// ValidUntil is when the authorization expires, in Unix microseconds by the database's clock, or 0.
	ValidUntil int64
}

// Append adds events to the logs of several communities in one statement. It never waits for a head
// row: it skips a log whose row another transaction holds.
type Append struct {
	// Logs must belong to distinct communities.
	Logs []*Log
	// Imported marks the events as history, which reaches only queries and the text index.
	Imported bool
	// Cached is nil if the caller holds the head rows and has ruled out duplicates. Otherwise, a log is
	// also skipped if its version is outdated, or one of its events is stored, deleted or banned. A
	// concurrent duplicate fails the statement with a unique violation.
	Cached *Cached

	// Time is set to the time of the append, in Unix microseconds by the database's clock.
	Time int64
}

// Queue adds the statement to b. The results are set when b has been sent.
func (a *Append) Queue(b *pgx.Batch) {
	var rows columns
	var versions []int64
	communities := make([]int64, len(a.Logs))
	lengths := make([]int32, len(a.Logs))
	for i, l := range a.Logs {
		communities[i] = int64(l.Community)
		lengths[i] = int32(len(l.Events) + l.Reserved)
		for n, e := range l.Events {
			rows.add(int32(i+1), int32(n+1), l.Salt, e)
		}
		if a.Cached != nil {
			versions = append(versions, l.Version)
		}
	}
	history := int64(0)
	validUntil := int64(math.MaxInt64)
	if a.Cached != nil {
		history = a.Cached.History
		if a.Cached.ValidUntil != 0 {
			validUntil = a.Cached.ValidUntil
		}
	}
	b.Queue(sqlAppend, a.Imported, communities, lengths, versions, history, validUntil,
		rows.logs, rows.offsets, rows.ords, rows.authorKeys, rows.created, rows.channels, rows.expires, rows.kinds,
		rows.sizes, rows.inThreads, rows.ids, rows.pubkeys, rows.traceparents, rows.bodies,
		rows.tagsFrom, rows.tagsTo, rows.tags, rows.audienceFrom, rows.audienceTo, rows.audiences,
	).QueryRow(a.scan)
}

func (a *Append) scan(row pgx.Row) error {
	var histories, seqs []*int64
	var history int64
	if err := row.Scan(&histories, &seqs, &history, &a.Time); err != nil {
		return err
	}
	for i, l := range a.Logs {
		l.Appended = seqs[i] != nil
		if l.Appended {
			l.After = Position{History: *histories[i], Seq: *seqs[i]}
			l.Upto = Position{History: history, Seq: *seqs[i] + int64(len(l.Events)+l.Reserved)}
		}
	}
	return nil
}

// columns holds events as array parameters. An event's tags and audience are the 1-based, inclusive
// slices [from, to] of the flat arrays. A from of 0 stands for NULL.
type columns struct {
	logs, offsets, kinds, sizes                  []int32
	ords, authorKeys, created, channels, expires []int64
	inThreads                                    []bool
	ids, pubkeys, bodies                         [][]byte
	traceparents                                 []string
	tagsFrom, tagsTo, audienceFrom, audienceTo   []int32
	tags                                         []int64
	audiences                                    [][]byte
}

func (c *columns) add(log, offset int32, salt Salt, e Event) {
	c.logs = append(c.logs, log)
	c.offsets = append(c.offsets, offset)
	c.ords = append(c.ords, Ord(e.Event.CreatedAt, e.Event.ID))
	c.authorKeys = append(c.authorKeys, AuthorKey(e.Event.PubKey))
	c.created = append(c.created, e.Event.CreatedAt)
	c.channels = append(c.channels, e.ChannelID)
	c.expires = append(c.expires, e.ExpiresAt)
	c.kinds = append(c.kinds, int32(e.Event.Kind))
	c.sizes = append(c.sizes, int32(len(e.JSON)))
	c.inThreads = append(c.inThreads, e.InThread)
	c.ids = append(c.ids, e.Event.ID[:])
	c.pubkeys = append(c.pubkeys, e.Event.PubKey[:])
	c.traceparents = append(c.traceparents, e.Traceparent)
	c.bodies = append(c.bodies, Pack(e.JSON))

	from := int32(len(c.tags) + 1)
	c.tags = appendTagKeys(c.tags, salt, &e)
	if int(from) > len(c.tags) {
		from = 0
	}
	c.tagsFrom = append(c.tagsFrom, from)
	c.tagsTo = append(c.tagsTo, int32(len(c.tags)))

	from = 0
	if readers, public := kind.NamedReaders(e.Event); !public {
		from = int32(len(c.audiences) + 1)
		if c.audiences == nil {
			c.audiences = [][]byte{} // a slice of NULL would be NULL, which means public
		}
		for _, key := range readers {
			c.audiences = append(c.audiences, key[:])
		}
	}
	c.audienceFrom = append(c.audienceFrom, from)
	c.audienceTo = append(c.audienceTo, int32(len(c.audiences)))
}
