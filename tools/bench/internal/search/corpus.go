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

	"github.com/apiary-relay/apiary/pkg/nostr"
	"github.com/apiary-relay/apiary/pkg/postgres"
)

// The shape of the generated community.
const (
	vocabularySize = 200_000
	users          = 2000
	followsPerUser = 25
	channels       = 100 // every fourth is private and hidden from the reader
	months         = 36
	copyBatch      = 10_000
)

// corpus is a generated community and what the reader should find in it.
type corpus struct {
	rng       *rand.Rand
	community int64
	channels  []int64
	words     []string       // in order of decreasing frequency
	visible   map[string]int // number of readable messages that contain each word
	follows   map[nostr.PubKey][]nostr.PubKey
	followers map[nostr.PubKey][]nostr.PubKey
	textBytes int

	ids, events, tags [][]any // rows that are waiting for flush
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

// load writes unsigned events directly to ingest's tables, which is much faster than publishing
// them.
func (c *corpus) load(ctx context.Context, db *pgx.Conn, messages int) error {
	now := time.Now()
	start := now.AddDate(0, -months, 0)
	if err := c.createChannels(ctx, db, start); err != nil {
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
		c.add(e, nil)
	}
	zipf := rand.NewZipf(c.rng, 1.1, 2, vocabularySize-1)
	for i := range messages {
		c.addMessage(zipf, start.Unix()+(now.Unix()-start.Unix())*int64(i)/int64(messages))
		if len(c.ids) == copyBatch || i == messages-1 {
			if err := c.flush(ctx, db); err != nil {
				return err
			}
		}
	}
	_, err := db.Exec(ctx, `INSERT INTO ingest.addresses (community_id, kind, pubkey, d, created_at, id)
		SELECT community_id, kind, pubkey, '', created_at, id FROM ingest.events WHERE kind = 3`)
	return err
}

func (c *corpus) createChannels(ctx context.Context, db *pgx.Conn, start time.Time) error {
	b := &pgx.Batch{}
	b.Queue(`SELECT ingest.ensure_event_partitions($1, $2)`, start, months+1)
	c.channels = make([]int64, channels)
	for i := range channels {
		b.Queue(`INSERT INTO ingest.channels (community_id, h, visibility, created_by, snapshot_due)
			SELECT id, $1, CASE WHEN $2 THEN 'private' ELSE 'open' END, sha256(''), false FROM ingest.communities
			RETURNING community_id, id`, strconv.Itoa(i), isHidden(i),
		).QueryRow(func(row pgx.Row) error { return row.Scan(&c.community, &c.channels[i]) })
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
	c.add(e, &c.channels[channel])
}

func (c *corpus) add(e *nostr.Event, channel *int64) {
	e.ID = e.ComputeID()
	row := func(rest ...any) []any { return append([]any{c.community, e.CreatedAt, e.ID[:]}, rest...) }
	c.ids = append(c.ids, row())
	c.events = append(c.events, row(int32(e.Kind), e.PubKey[:], channel, e.AppendJSON(nil)))
	for tag := range e.Tags.All("p") {
		c.tags = append(c.tags, row(int32(e.Kind), "p", postgres.TagKey(tag.Value())))
	}
}

func (c *corpus) flush(ctx context.Context, db *pgx.Conn) error {
	for _, t := range []struct {
		name, columns string
		rows          [][]any
	}{
		{"event_ids", "", c.ids},
		{"events", "kind pubkey channel_id raw", c.events},
		{"event_tags", "kind name value", c.tags},
	} {
		columns := strings.Fields("community_id created_at id " + t.columns)
		if _, err := db.CopyFrom(ctx, pgx.Identifier{"ingest", t.name}, columns, pgx.CopyFromRows(t.rows)); err != nil {
			return fmt.Errorf("copy to %s: %w", t.name, err)
		}
	}
	c.ids = nil
	c.events = nil
	c.tags = nil
	return nil
}
