package company

import (
	"bytes"
	"context"
	"crypto/ecdh"
	crand "crypto/rand"
	"crypto/sha256"
	"encoding/base64"
	"encoding/hex"
	"fmt"
	"maps"
	"math"
	"math/rand/v2"
	"slices"
	"sort"
	"strconv"
	"strings"
	"time"

	"github.com/jackc/pgx/v5"

	"github.com/apiary-relay/apiary/pkg/nostr"
	"github.com/apiary-relay/apiary/tools/internal/bulk"
	"github.com/apiary-relay/apiary/tools/internal/sim/prose"
)

// A user's number is also their order of joining. The first users have fixed parts.
const (
	owner = iota
	// typical is in 20 channels and 5 conversations at every size, and last read them a day ago.
	typical
	// veteran is like typical, but writes 0.4% of all messages and is named in 0.2%, besides the replies to those.
	veteran
	// guest is in one small channel.
	guest
	firstOrdinary
)

const (
	// spare is the number of users, at the end, who are not in #everyone yet.
	spare = 20
	day   = 24 * 60 * 60
	days  = 10
	// conversationsPerUser includes the dormant ones. size.conversations counts those with recent messages.
	conversationsPerUser = 10
	// everyone is the h value of #everyone.
	everyone = "c0"
)

func channelID(n int) string { return "c" + strconv.Itoa(n) }

func nameOf(user int) string { return "Person " + strconv.Itoa(user) }

func secretOf(user int) string {
	sum := sha256.Sum256([]byte("company " + strconv.Itoa(user)))
	return hex.EncodeToString(sum[:])
}

func keyOf(user int) *nostr.SecretKey {
	key, _ := nostr.ParseSecretKey(secretOf(user)) // almost every hash is a valid key
	return key
}

// loader writes a company's rows as if they had arrived live over ten days. Signatures are zero.
type loader struct {
	size
	*bulk.Writer
	random  *rand.Rand
	now     int64
	keys    []nostr.PubKey
	members [][]int   // by channel, followed by the conversations
	weights []float64 // the channels' cumulative shares of the messages
}

// load fills the only community of a migrated database, while no server runs.
func load(ctx context.Context, conn *pgx.Conn, s size) error {
	w, err := bulk.Open(ctx, conn, "")
	if err != nil {
		return err
	}
	l := &loader{
		Writer: w, size: s, now: time.Now().Unix() - 1200,
		random: rand.New(rand.NewPCG(1, 1)), //nolint:gosec // every run builds the same company
	}
	var textIndex string
	err = conn.QueryRow(ctx, `SELECT pg_get_indexdef('search.documents_segments'::regclass)`).Scan(&textIndex)
	if err != nil {
		return err
	}
	_, err = conn.Exec(ctx, `
SET maintenance_work_mem = '512MB'; DROP INDEX search.documents_segments; DELETE FROM ingest.community_members;
UPDATE ingest.communities SET access = 'closed', members_due_at = now()`)
	if err != nil {
		return err
	}
	if err := l.addUsers(); err != nil {
		return err
	}
	l.addChannels()
	if err := l.addMessages(ctx); err != nil {
		return err
	}
	indexed := l.Seq
	l.addProfiles()
	l.addLeavers()
	if err := l.Flush(ctx); err != nil {
		return err
	}
	_, err = conn.Exec(ctx, bind(fmt.Sprintf(sqlFinish, l.Seq, indexed, textIndex)))
	return err
}

// sqlFinish leaves the profiles for search to index. Everybody was provisioned through SCIM, and the
// group "staff" is linked to #everyone.
const sqlFinish = `
UPDATE commitlog.heads SET seq = %[1]d, version = version + 1;
UPDATE commitlog.cursors SET seq = CASE consumer WHEN 'search' THEN %[2]d ELSE %[1]d END
WHERE community_id = @community;
SELECT setval(pg_get_serial_sequence('ingest.channels', 'id'), (SELECT max(id) FROM ingest.channels));
INSERT INTO ingest.people (community_id, issuer, subject, pubkey, external_id, user_name, scim_id)
SELECT community_id, 'https://idp.example', k, pubkey, k, k, gen_random_uuid()
FROM ingest.community_members, encode(pubkey, 'hex') AS k;
INSERT INTO ingest.leases SELECT community_id, pubkey, now() + interval '365 days' FROM ingest.community_members;
INSERT INTO ingest.leases (community_id, pubkey) SELECT community_id, pubkey FROM ingest.banned_pubkeys;
INSERT INTO ingest.groups (community_id, handle, name, source, scim_id)
VALUES (@community, 'staff', 'staff', 'scim', gen_random_uuid());
INSERT INTO ingest.group_members
SELECT community_id, 'staff', pubkey, NULL, added_at FROM ingest.channel_members WHERE channel_id = 1;
INSERT INTO ingest.scim_members
SELECT @community, 'staff', id FROM ingest.people JOIN ingest.group_members USING (pubkey);
INSERT INTO ingest.group_channels SELECT community_id, 1, 'staff', created_by FROM ingest.channels WHERE id = 1;
INSERT INTO ingest.group_grants SELECT community_id, 1, pubkey FROM ingest.group_members;
%[3]s;
ALTER INDEX search.documents_segments ALTER COLUMN 1 SET STATISTICS 0;
ANALYZE`

func (l *loader) joined(user int) time.Time { return time.Unix(l.now-(days+1)*day+int64(user), 0) }

// addUsers gives 60% of the users a push device, and 10% three keywords.
func (l *loader) addUsers() error {
	pair, err := ecdh.P256().GenerateKey(crand.Reader)
	if err != nil {
		return err
	}
	encode := base64.RawURLEncoding.EncodeToString
	public := encode(pair.PublicKey().Bytes())
	l.Add("workflow.notification_settings public_key private_key", public, encode(pair.Bytes()))
	for u := range l.users {
		key := keyOf(u).PubKey()
		l.keys = append(l.keys, key)
		role := "member"
		if special, ok := map[int]string{owner: "owner", guest: "guest"}[u]; ok {
			role = special
		}
		l.Add("ingest.community_members pubkey role added_at", key[:], role, l.joined(u))
		if u%10 >= 6 {
			continue
		}
		n := strconv.Itoa(u)
		keywords := []string{}
		if u%10 == 5 {
			keywords = []string{"project" + n, "person" + n, "team" + n}
		}
		l.Add("workflow.subscribers pubkey base_url keywords terms", key[:], "http://localhost", keywords, keywords)
		l.Add("workflow.devices id pubkey name endpoint p256dh auth",
			n, key[:], "phone", "", public, encode(make([]byte, 16)))
	}
	return nil
}

func (l *loader) ordinaryUser() int { return firstOrdinary + l.random.IntN(l.users-firstOrdinary) }

// addChannels puts everybody in channel 0, and 0.6 × users / n^0.75 in channel n. Every third is private.
func (l *loader) addChannels() {
	for c := range l.channels {
		in := map[int]bool{}
		if c == 0 {
			for u := range l.users - spare {
				in[u] = u != guest
			}
		} else {
			for n := max(4, int(0.6*float64(l.users)/math.Pow(float64(c), 0.75))); len(in) < n; {
				in[l.ordinaryUser()] = true
			}
			in[typical] = c < 10 || c >= l.channels-10
			in[veteran] = in[typical]
			in[guest] = c == l.channels-1
		}
		maps.DeleteFunc(in, func(_ int, member bool) bool { return !member })
		visibility := "open"
		if c > 0 && c%3 == 0 {
			visibility = "private"
		}
		l.addChannel(slices.Sorted(maps.Keys(in)), visibility, "stream", nil)
	}
	for seen := map[[2]int]bool{}; len(seen) < conversationsPerUser*l.users; {
		pair := [2]int{l.ordinaryUser(), l.ordinaryUser()}
		if len(seen) < 10 {
			pair[0] = typical + len(seen)%2
		}
		if pair[0] >= pair[1] || seen[pair] {
			continue
		}
		seen[pair] = true
		keys := [][]byte{l.keys[pair[0]][:], l.keys[pair[1]][:]}
		slices.SortFunc(keys, bytes.Compare)
		participants := sha256.Sum256(slices.Concat(keys...))
		l.addChannel(pair[:], "private", "dm", participants[:])
	}
}

func (l *loader) addChannel(members []int, visibility, channelType string, participants []byte) {
	c := len(l.members)
	name := "channel-" + strconv.Itoa(c)
	weight := math.Pow(float64(len(members)), 0.7)
	dormant := participants != nil && c >= l.channels+l.conversations
	if dormant {
		weight = 0
	}
	if c == 0 {
		name = "everyone"
	} else {
		weight += l.weights[c-1]
	}
	l.ChannelIDs[channelID(c)] = int64(c + 1)
	l.members = append(l.members, members)
	l.weights = append(l.weights, weight)
	l.Add("ingest.channels id h name visibility type participants created_by snapshot_due",
		c+1, channelID(c), name, visibility, channelType, participants, l.keys[members[0]][:], !dormant)
	for i, u := range members {
		role := "member"
		if i == 0 && participants == nil {
			role = "owner"
		}
		l.Add("ingest.channel_members channel_id pubkey role added_at", c+1, l.keys[u][:], role, l.joined(u))
		readAt := l.now - l.random.Int64N(day/6)
		if u < firstOrdinary {
			readAt = l.now - day
		}
		l.Add("ingest.read_positions channel_id arrived_at seq pubkey root_id", c+1, readAt, 0, l.keys[u][:], []byte{})
	}
}

func (l *loader) memberOf(channel int) int {
	return l.members[channel][l.random.IntN(len(l.members[channel]))]
}

// addMessages makes 25% of the messages replies. 8% name someone, and 40% get a reaction.
func (l *loader) addMessages(ctx context.Context) error {
	ranks := rand.NewZipf(l.random, 1.1, 2, 50_000)
	history := bulk.NewHistory(l.Writer, l.random)
	for i := range l.messages {
		c, author, named := l.pickSpeakers()
		words := make([]string, 6+l.random.IntN(24))
		for j := range words {
			words[j] = prose.Word(int(ranks.Uint64()))
		}
		post := bulk.Post{
			Channel: channelID(c), Author: unsigned(l.keys[author]), Text: strings.Join(words, " "),
			At: l.now - days*day + int64(i)*days*day/int64(l.messages), Reply: l.random.IntN(4) == 0,
		}
		if named >= 0 {
			post.Mentions = l.keys[named : named+1]
		}
		if l.random.IntN(10) < 4 {
			post.Reactor = unsigned(l.keys[l.memberOf(c)])
		}
		if err := history.Post(ctx, post); err != nil {
			return err
		}
	}
	return history.Finish(ctx)
}

// pickSpeakers returns a message's channel, its author and the user whom it names, or -1.
func (l *loader) pickSpeakers() (channel, author, named int) {
	switch n := l.random.IntN(1000); {
	case n < 2:
		channel = l.random.IntN(10)
		return channel, slices.Max(l.members[channel]), veteran
	case n < 6:
		return l.random.IntN(10), veteran, -1
	}
	channel = sort.SearchFloat64s(l.weights, l.random.Float64()*l.weights[len(l.weights)-1])
	if l.random.IntN(100) < 8 {
		return channel, l.memberOf(channel), l.memberOf(channel)
	}
	return channel, l.memberOf(channel), -1
}

func (l *loader) addProfiles() {
	for u, key := range l.keys {
		l.addProfile(key, nameOf(u), l.joined(u))
	}
}

func (l *loader) addProfile(key nostr.PubKey, name string, joined time.Time) {
	ev := &nostr.Event{
		Kind: nostr.KindMetadata, CreatedAt: joined.Unix(), Tags: nostr.Tags{},
		Content: fmt.Sprintf(`{"name":%q,"about":"Works here"}`, name),
	}
	unsigned(key).Sign(ev)
	l.Append(ev, nil, false)
	l.Add("ingest.addresses kind pubkey d created_at id", 0, ev.PubKey[:], []byte{}, ev.CreatedAt, ev.ID[:])
	skeleton := sha256.Sum256([]byte(name)) // not ingest's value, but as distinct
	l.Add("ingest.names pubkey from_provider name skeleton since", ev.PubKey[:], false, name, skeleton[:], joined)
}

// addLeavers gives each user a predecessor who was deactivated a year ago, so the oldest half of all who ever joined
// have left. Their bans have already removed their memberships.
func (l *loader) addLeavers() {
	for u := range l.users {
		key := nostr.PubKey(sha256.Sum256([]byte("leaver " + strconv.Itoa(u))))
		id := key.String()
		left := l.joined(u).AddDate(-1, 0, 0)
		l.addProfile(key, nameOf(u)+" Senior", left.AddDate(-1, 0, 0))
		l.Add("ingest.people issuer subject pubkey external_id active", "https://idp.example", id, key[:], id, false)
		l.Add("ingest.banned_pubkeys pubkey decided_by decided_at kept_since former_rank",
			key[:], l.keys[owner][:], left, nil, "member")
	}
}

// unsigned is an author whose signatures are zero.
type unsigned nostr.PubKey

// Sign implements bulk.Signer.
func (key unsigned) Sign(ev *nostr.Event) {
	ev.PubKey = nostr.PubKey(key)
	ev.ID = ev.ComputeID()
}

func inChannel(n int) nostr.Tag { return nostr.Tag{"h", channelID(n)} }

func naming(user int) nostr.Tag { return nostr.Tag{"p", keyOf(user).PubKey().String()} }
