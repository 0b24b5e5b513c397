package search

import (
	"context"
	"crypto/sha256"
	"fmt"
	"math/rand/v2"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/jackc/pgx/v5"

	"github.com/apiary-relay/apiary/pkg/eventlog"
	"github.com/apiary-relay/apiary/pkg/nostr"
)

// The shape of the generated community.
const (
	vocabularySize = 200_000
	users          = 2000
	followsPerUser = 25
	channels       = 100 // every fourth is private and hidden from the reader
	months         = 36
	appendBatch    = 10_000
)

// corpus is a generated community and what the reader should find in it.
type corpus struct {
	rng       *rand.Rand
	channels  []int64
	words     []string       // in order of decreasing frequency
	visible   map[string]int // number of readable messages that contain each word
	follows   map[nostr.PubKey][]nostr.PubKey
	followers map[nostr.PubKey][]nostr.PubKey
	textBytes int

	log eventlog.Log // holds the events that are waiting for flush
}

func newCorpus() *corpus {
	c := &corpus{
		rng: rand.New(rand.NewPCG(1, 2)), visible: map[string]int{}, //nolint:gosec // reproducible test data
		follows: map[nostr.PubKey][]nostr.PubKey{}, followers: map[nostr.PubKey][]nostr.PubKey{},
	}
	// Words are numbers in base 85 with syllables for digits, so frequent words are short.
	for i := range vocabularySize {
		var word []byte
		for n := i + 60; n > 0; n /= 85 {
			word = append(word, "bcdfghjklmnprstvz"[n%17], "aeiou"[n%85/17])
		}
		c.words = append(c.words, string(word))
	}
	return c
}

func (c *corpus) randomUser() nostr.PubKey { return userKey(c.rng.IntN(users)) }

func userKey(n int) nostr.PubKey { return sha256.Sum256(fmt.Append(nil, "user", n)) }

func isHidden(channel int) bool { return channel%4 == 3 }

// load writes unsigned events directly to the log, which is much faster than publishing
// them.
func (c *corpus) load(ctx context.Context, db *pgx.Conn, messages int) error {
	now := time.Now()
	start := now.AddDate(0, -months, 0)
	if err := c.createChannels(ctx, db); err != nil {
		return err
	}
	for i := range users {
		e := &nostr.Event{Kind: nostr.KindContacts, PubKey: userKey(i), CreatedAt: now.Unix() - c.rng.Int64N(365*86400)}
		for _, n := range c.rng.Perm(users)[:followsPerUser] {
			key := userKey(n)
			e.Tags = append(e.Tags, nostr.Tag{"p", key.String()})
			c.follows[e.PubKey] = append(c.follows[e.PubKey], key)
			c.followers[key] = append(c.followers[key], e.PubKey)
		}
		c.add(e, 0)
	}
	zipf := rand.NewZipf(c.rng, 1.1, 2, vocabularySize-1)
	for i := range messages {
		c.addMessage(zipf, start.Unix()+(now.Unix()-start.Unix())*int64(i)/int64(messages))
		if len(c.log.Events) == appendBatch || i == messages-1 {
			if err := c.flush(ctx, db); err != nil {
				return err
			}
		}
	}
	_, err := db.Exec(ctx, `INSERT INTO ingest.addresses (community_id, kind, pubkey, d, created_at, id)
		SELECT community_id, kind, pubkey, '', created_at, id FROM ingest.events WHERE kind = 3`)
	return err
}

func (c *corpus) createChannels(ctx context.Context, db *pgx.Conn) error {
	b := &pgx.Batch{}
	b.Queue(`SELECT id, index_salt FROM ingest.communities`).QueryRow(func(row pgx.Row) error {
		var salt []byte
		err := row.Scan(&c.log.Community, &salt)
		copy(c.log.Salt[:], salt)
		return err
	})
	c.channels = make([]int64, channels)
	for i := range channels {
		b.Queue(`INSERT INTO ingest.channels (community_id, h, visibility, created_by, snapshot_due)
			SELECT id, $1, CASE WHEN $2 THEN 'private' ELSE 'open' END, sha256(''), false FROM ingest.communities
			RETURNING id`, strconv.Itoa(i), isHidden(i),
		).QueryRow(func(row pgx.Row) error { return row.Scan(&c.channels[i]) })
	}
	return db.SendBatch(ctx, b).Close()
}

// addMessage generates a message of 3 to 30 words. One in ten mentions a user.
func (c *corpus) addMessage(zipf *rand.Zipf, at int64) {
	channel := c.rng.IntN(channels)
	words := make([]string, 3+c.rng.IntN(28))
	for i := range words {
		words[i] = c.words[zipf.Uint64()]
		if !isHidden(channel) && !slices.Contains(words[:i], words[i]) {
			c.visible[words[i]]++
		}
	}
	e := &nostr.Event{
		Kind: nostr.KindChat, PubKey: c.randomUser(), CreatedAt: at, Content: strings.Join(words, " "),
		Tags: nostr.Tags{{"h", strconv.Itoa(channel)}},
	}
	if c.rng.IntN(10) == 0 {
		e.Tags = append(e.Tags, nostr.Tag{"p", c.randomUser().String()})
	}
	c.textBytes += len(e.Content)
	c.add(e, c.channels[channel])
}

func (c *corpus) add(e *nostr.Event, channel int64) {
	e.ID = e.ComputeID()
	c.log.Events = append(c.log.Events, eventlog.Event{Event: e, JSON: e.AppendJSON(nil), ChannelID: channel})
}

// flush appends the waiting events. It then moves the consumers past them, so that only the timed
// rebuild indexes them.
func (c *corpus) flush(ctx context.Context, db *pgx.Conn) error {
	b := &pgx.Batch{}
	b.Queue(`SELECT FROM commitlog.heads FOR NO KEY UPDATE`)
	(&eventlog.Append{Logs: []*eventlog.Log{&c.log}, Imported: true}).Queue(b)
	b.Queue(`UPDATE commitlog.cursors c SET seq = h.seq FROM commitlog.heads h WHERE h.community_id = c.community_id`)
	if err := db.SendBatch(ctx, b).Close(); err != nil {
		return fmt.Errorf("append events: %w", err)
	}
	c.log.Events = nil
	return nil
}
