package commitlog

import (
	"math"

	"github.com/jackc/pgx/v5"

	"github.com/apiary-relay/apiary/pkg/model/origin"
	"github.com/apiary-relay/apiary/pkg/model/tenant"
	"github.com/apiary-relay/apiary/pkg/nostr"
	"github.com/apiary-relay/apiary/pkg/nostr/kind"
	"github.com/apiary-relay/apiary/pkg/platform/postgres"
	"github.com/apiary-relay/apiary/pkg/platform/postgres/stmt"
	commonv1 "github.com/apiary-relay/apiary/proto/gen/apiary/common/v1"
)

type appendArgs struct {
	Imported    bool
	Communities []int64
	Lengths     []int32
	Versions    []int64
	Epoch       int64
	ValidUntil  int64
	columns
}

type appendRow struct {
	AfterEpochs, AfterSeqs []*int64
	Epoch, Time            int64
}

var sqlAppend = stmt.Query[appendArgs, appendRow](`
SELECT a.after_histories AS after_epochs, a.after_seqs, h.id AS epoch,
    (extract(epoch FROM a.appended_at) * 1000000)::bigint AS time
FROM (SELECT ` + postgres.Epoch + ` AS id OFFSET 0) AS h,
    commitlog.append(h.id, @imported, @communities, @lengths, @versions, @epoch, @valid_until, @logs, @offsets, @ords,
    @author_keys, @created, @channels, @expires, @kinds, @sizes, @in_threads, @ids, @pubkeys, @traceparents, @bodies,
    @tags_from, @tags_to, @tags, @audience_from, @audience_to, @audiences, @origins) AS a`)

// Position is a point in a community's log, after the entry Seq. The zero value is the start.
// Sequence numbers of different epochs are not comparable; see commitlog.resolve.
type Position struct {
	// Epoch is the postgres.Epoch of the append that assigned Seq.
	Epoch int64
	Seq   int64
}

// PositionOf converts a message. nil is the zero Position.
func PositionOf(p *commonv1.Position) Position {
	return Position{Epoch: p.GetEpoch(), Seq: p.GetSeq()}
}

// Proto converts p to a message.
func (p Position) Proto() *commonv1.Position {
	return &commonv1.Position{Epoch: p.Epoch, Seq: p.Seq}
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
	Origin      origin.Origin
	// Readers, unless it is empty, confines an event of a kind in kind.Confinable to these keys.
	Readers [][]byte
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
	// Epoch is the postgres.Epoch that each Log.Version belongs to.
	Epoch int64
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
	epoch := int64(0)
	validUntil := int64(math.MaxInt64)
	if a.Cached != nil {
		epoch = a.Cached.Epoch
		if a.Cached.ValidUntil != 0 {
			validUntil = a.Cached.ValidUntil
		}
	}
	sqlAppend(appendArgs{
		Imported: a.Imported, Communities: communities, Lengths: lengths, Versions: versions, Epoch: epoch,
		ValidUntil: validUntil, columns: rows,
	}).QueueEach(b, a.record)
}

func (a *Append) record(row appendRow) error {
	a.Time = row.Time
	for i, l := range a.Logs {
		l.Appended = row.AfterSeqs[i] != nil
		if l.Appended {
			l.After = Position{Epoch: *row.AfterEpochs[i], Seq: *row.AfterSeqs[i]}
			l.Upto = Position{Epoch: row.Epoch, Seq: *row.AfterSeqs[i] + int64(len(l.Events)+l.Reserved)}
		}
	}
	return nil
}

// columns holds events as array parameters. An event's tags and audience are the 1-based, inclusive
// slices [from, to] of the flat arrays. A from of 0 stands for NULL.
type columns struct {
	Logs, Offsets, Kinds, Sizes                  []int32
	Ords, AuthorKeys, Created, Channels, Expires []int64
	InThreads                                    []bool
	IDs, PubKeys, Bodies                         [][]byte
	Traceparents, Origins                        []string
	TagsFrom, TagsTo, AudienceFrom, AudienceTo   []int32
	Tags                                         []int64
	Audiences                                    [][]byte
}

func (c *columns) add(log, offset int32, salt Salt, e Event) {
	c.Logs = append(c.Logs, log)
	c.Offsets = append(c.Offsets, offset)
	c.Ords = append(c.Ords, Ord(e.Event.CreatedAt, e.Event.ID))
	c.AuthorKeys = append(c.AuthorKeys, AuthorKey(e.Event.PubKey))
	c.Created = append(c.Created, e.Event.CreatedAt)
	c.Channels = append(c.Channels, e.ChannelID)
	c.Expires = append(c.Expires, e.ExpiresAt)
	c.Kinds = append(c.Kinds, int32(e.Event.Kind))
	c.Sizes = append(c.Sizes, int32(len(e.JSON)))
	c.InThreads = append(c.InThreads, e.InThread)
	c.IDs = append(c.IDs, e.Event.ID[:])
	c.PubKeys = append(c.PubKeys, e.Event.PubKey[:])
	c.Traceparents = append(c.Traceparents, e.Traceparent)
	c.Origins = append(c.Origins, string(e.Origin.Compact(e.Event.PubKey)))
	c.Bodies = append(c.Bodies, Pack(e.JSON))

	from := int32(len(c.Tags) + 1)
	c.Tags = appendTagKeys(c.Tags, salt, &e)
	if int(from) > len(c.Tags) {
		from = 0
	}
	c.TagsFrom = append(c.TagsFrom, from)
	c.TagsTo = append(c.TagsTo, int32(len(c.Tags)))

	from = 0
	if readers, public := kind.NamedReaders(e.Event); !public || len(e.Readers) > 0 {
		from = int32(len(c.Audiences) + 1)
		if c.Audiences == nil {
			c.Audiences = [][]byte{} // a slice of NULL would be NULL, which means public
		}
		for _, key := range readers {
			c.Audiences = append(c.Audiences, key[:])
		}
		c.Audiences = append(c.Audiences, e.Readers...)
	}
	c.AudienceFrom = append(c.AudienceFrom, from)
	c.AudienceTo = append(c.AudienceTo, int32(len(c.Audiences)))
}
