package stalls

import (
	"bytes"
	"context"
	"crypto/rand"
	"crypto/sha256"
	"errors"
	"fmt"
	"io"
	"strings"
	"time"

	"github.com/google/uuid"

	"github.com/apiary-relay/apiary/pkg/gitrepo"
	"github.com/apiary-relay/apiary/pkg/nostr"
	"github.com/apiary-relay/apiary/pkg/nostr/blossom"
	"github.com/apiary-relay/apiary/pkg/nostr/client"
	"github.com/apiary-relay/apiary/tools/chaos/internal/gitclient"
)

// user is a member with a channel, a file and a repository. Each operation owns the list of the writes
// that it had acknowledged.
type user struct {
	cfg     client.Config
	socket  *client.Client
	http    *client.HTTPClient
	live    *client.Subscription
	channel string
	// file can be downloaded from the start.
	file       blossom.Hash
	repository gitclient.Repository

	messages []nostr.ID
	files    []blossom.Hash
	commits  []string
}

func newUser(ctx context.Context, address, gitDir string) (*user, error) {
	key, err := nostr.GenerateSecretKey()
	if err != nil {
		return nil, err
	}
	host := strings.Replace(address, "127.0.0.1", "localhost", 1)
	name := uuid.NewString() // of the channel and the repository
	u := &user{cfg: client.Config{URL: "ws://" + host, Addr: address, Key: key}, channel: name}
	u.repository = gitclient.Repository{Dir: gitDir, URL: "http://" + host + gitrepo.Path(key.PubKey(), name), User: u.cfg}
	if u.socket, err = client.Connect(ctx, u.cfg); err != nil {
		return nil, err
	}
	u.http = client.NewHTTP(u.cfg)
	if err := u.prepare(ctx); err != nil {
		u.close()
		return nil, err
	}
	return u, nil
}

func (u *user) prepare(ctx context.Context) (err error) {
	if _, err := u.send(ctx, nostr.KindCreateGroup, nostr.Tag{"h", u.channel}, nostr.Tag{"name", u.channel}); err != nil {
		return err
	}
	_, err = u.send(ctx, nostr.KindGitRepository, nostr.Tag{"d", u.channel}, nostr.Tag{"buzz-channel", u.channel})
	if err != nil {
		return err
	}
	if u.live, err = u.socket.Subscribe(ctx, u.filter()); err != nil {
		return err
	}
	if err := u.upload(ctx); err != nil {
		return err
	}
	u.file = u.files[0]
	return u.repository.Init(ctx)
}

func (u *user) close() {
	u.socket.Close()
	u.http.Close()
}

func (u *user) operations() []*operation {
	return []*operation{
		{name: "connect", do: u.connect},
		{name: "publish", do: u.publish},
		{name: "type", do: u.indicateTyping},
		{name: "query", do: u.query},
		{name: "upload", do: u.upload},
		{name: "download", do: func(ctx context.Context) error { return u.download(ctx, u.file) }},
		{name: "push", do: u.push},
		{name: "list refs", do: func(ctx context.Context) error {
			_, err := u.repository.Run(ctx, "ls-remote", u.repository.URL)
			return err
		}},
	}
}

func (u *user) filter() nostr.Filter {
	return nostr.Filter{
		Kinds: []nostr.Kind{nostr.KindChat}, Tags: []nostr.TagCondition{{Name: 'h', Values: []string{u.channel}}},
	}
}

func (u *user) send(ctx context.Context, kind nostr.Kind, tags ...nostr.Tag) (nostr.ID, error) {
	event := &nostr.Event{Kind: kind, CreatedAt: time.Now().Unix(), Tags: tags}
	if kind == nostr.KindChat {
		event.Content = string(noise(2 << 10)) // large enough to need new pages
	}
	if err := event.Sign(u.cfg.Key); err != nil {
		return nostr.ID{}, err
	}
	_, err := u.socket.Publish(ctx, event)
	return event.ID, err
}

// noise returns about size bytes of text that does not compress well.
func noise(size int) []byte {
	text := []byte("noise")
	for len(text) < size {
		text = append(text, " "+rand.Text()...)
	}
	return text
}

func (u *user) connect(ctx context.Context) error {
	c, err := client.Connect(ctx, u.cfg)
	if err == nil {
		c.Close()
	}
	return err
}

func (u *user) publish(ctx context.Context) error {
	id, err := u.send(ctx, nostr.KindChat, nostr.Tag{"h", u.channel})
	if err == nil {
		u.messages = append(u.messages, id)
	}
	return err
}

func (u *user) indicateTyping(ctx context.Context) error {
	_, err := u.send(ctx, nostr.KindTyping, nostr.Tag{"h", u.channel})
	return err
}

func (u *user) query(ctx context.Context) error {
	_, err := u.socket.Query(ctx, u.filter())
	return err
}

func (u *user) upload(ctx context.Context) error {
	file := noise(64 << 10)
	hash := sha256.Sum256(file)
	_, err := u.http.Upload(ctx, blossom.Upload, bytes.NewReader(file), int64(len(file)), hash)
	if err == nil {
		u.files = append(u.files, hash)
	}
	return err
}

func (u *user) download(ctx context.Context, hash blossom.Hash) error {
	body, _, err := u.http.Download(ctx, hash.String())
	if err != nil {
		return err
	}
	defer body.Close()
	file, err := io.ReadAll(body)
	if err == nil && sha256.Sum256(file) != hash {
		return errors.New("the file has changed")
	}
	return err
}

func (u *user) push(ctx context.Context) error {
	commit, err := u.repository.Push(ctx)
	if err == nil {
		u.commits = append(u.commits, commit)
	}
	return err
}

// countMissed returns the number of acknowledged writes that are gone or were not delivered.
func (u *user) countMissed(ctx context.Context) (missed int, err error) {
	ctx, cancel := context.WithTimeout(ctx, recoveryTime)
	defer cancel()
	stored, err := u.socket.Query(ctx, nostr.Filter{IDs: u.messages})
	if err != nil {
		return 0, fmt.Errorf("read the messages: %w", err)
	}
	missed = len(u.messages) - len(stored)
	for _, hash := range u.files {
		if u.download(ctx, hash) != nil {
			missed++
		}
	}
	commits, err := u.repository.CountMissing(ctx, u.commits)
	return missed + commits + u.countUndelivered(ctx), err
}

// countUndelivered waits until the live subscription has every message, is closed, or ctx is done.
func (u *user) countUndelivered(ctx context.Context) int {
	waiting := map[nostr.ID]bool{}
	for _, id := range u.messages {
		waiting[id] = true
	}
	for len(waiting) > 0 {
		event, err := u.live.Next(ctx)
		if errors.As(err, new(*client.RejectedError)) {
			return 0 // the client knows that it must subscribe again
		}
		if err != nil {
			break
		}
		delete(waiting, event.ID)
	}
	return len(waiting)
}
