package stalls

import (
	"context"
	"crypto/rand"
	"crypto/sha256"
	"fmt"
	"strings"
	"sync"
	"sync/atomic"

	"github.com/apiary-relay/apiary/pkg/model/gitrepo"
	"github.com/apiary-relay/apiary/pkg/nostr"
	"github.com/apiary-relay/apiary/pkg/nostr/blossom"
	"github.com/apiary-relay/apiary/pkg/nostr/client"
	"github.com/apiary-relay/apiary/pkg/nostr/wire"
	"github.com/apiary-relay/apiary/pkg/platform/lifecycle"
	"github.com/apiary-relay/apiary/tools/chaos/internal/bystander"
	"github.com/apiary-relay/apiary/tools/chaos/internal/gitclient"
	"github.com/apiary-relay/apiary/tools/internal/sim"
)

// user is a member with a channel, a file and a repository. Each operation owns the list of the writes
// that it had acknowledged.
type user struct {
	*bystander.User
	// file can be downloaded from the start.
	file       blossom.Hash
	repository gitclient.Repository

	// delivered holds the IDs that the live subscription has received, until the relay has closed it.
	delivered sync.Map
	closed    atomic.Bool

	messages []nostr.ID
	files    []blossom.Hash
	commits  []string
}

func newUser(ctx context.Context, address, gitDir string) (*user, error) {
	host := strings.Replace(address, "127.0.0.1", "localhost", 1)
	cfg := client.Config{URL: "ws://" + host, Addr: address, Key: sim.NewKey()}
	member, err := bystander.Connect(ctx, cfg)
	if err != nil {
		return nil, err
	}
	u := &user{User: member}
	u.repository = gitclient.Repository{Dir: gitDir, URL: "http://" + host + gitrepo.Path(cfg.PubKey(), u.Home), User: cfg}
	if err := u.prepare(ctx); err != nil {
		u.Close()
		return nil, err
	}
	return u, nil
}

func (u *user) prepare(ctx context.Context) error {
	ctx, cancel := context.WithTimeout(ctx, recoveryTime)
	defer cancel()
	err := u.Socket().Subscribe(ctx, &sim.Subscription{
		Filters:  []sim.Filter{sim.Messages(u.Home)},
		OnEvent:  func(frame wire.RelayFrame, _ bool) { u.delivered.Store(frame.EventID, true) },
		OnClosed: func(error, bool) { u.closed.Store(true) },
	})
	if err != nil {
		return err
	}
	if err := u.upload(ctx); err != nil {
		return err
	}
	u.file = u.files[0]
	return u.repository.Init(ctx)
}

func (u *user) operations() []bystander.Operation {
	return []bystander.Operation{
		{Name: "connect", Do: u.TryLogin},
		{Name: "publish", Do: u.publish},
		{Name: "type", Do: u.indicateTyping},
		{Name: "query", Do: u.query},
		{Name: "upload", Do: u.upload},
		{Name: "download", Do: func(ctx context.Context) error { return u.Download(ctx, u.file) }},
		{Name: "push", Do: u.push},
		{Name: "list refs", Do: func(ctx context.Context) error {
			_, err := u.repository.Run(ctx, "ls-remote", u.repository.URL)
			return err
		}},
	}
}

// noise returns about size bytes of text that does not compress well.
func noise(size int) []byte {
	text := []byte("noise")
	for len(text) < size {
		text = append(text, " "+rand.Text()...)
	}
	return text
}

func (u *user) publish(ctx context.Context) error {
	id, err := u.Say(ctx, u.Home, string(noise(2<<10))) // large enough to need new pages
	if err == nil {
		u.messages = append(u.messages, id)
	}
	return err
}

func (u *user) indicateTyping(ctx context.Context) error {
	_, err := u.Publish(ctx, nostr.KindTyping, "", nostr.Tag{"h", u.Home})
	return err
}

func (u *user) query(ctx context.Context) error {
	_, err := u.Query(ctx, sim.Messages(u.Home))
	return err
}

func (u *user) upload(ctx context.Context) error {
	file := noise(64 << 10)
	hash := sha256.Sum256(file)
	_, err := u.Upload(ctx, file)
	if err == nil {
		u.files = append(u.files, hash)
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
	stored, err := u.Query(ctx, sim.Filter{"ids": u.messages})
	if err != nil {
		return 0, fmt.Errorf("read the messages: %w", err)
	}
	missed = len(u.messages) - stored
	for _, hash := range u.files {
		if u.Download(ctx, hash) != nil {
			missed++
		}
	}
	commits, err := u.repository.CountMissing(ctx, u.commits)
	return missed + commits + u.countUndelivered(ctx), err
}

// countUndelivered waits until the live subscription has every message, is closed, or ctx is done.
func (u *user) countUndelivered(ctx context.Context) int {
	for !u.closed.Load() {
		missing := 0
		for _, id := range u.messages {
			if _, ok := u.delivered.Load(id); !ok {
				missing++
			}
		}
		if missing == 0 || !lifecycle.Sleep(ctx, pause) {
			return missing
		}
	}
	return 0 // the client knows that it must subscribe again
}
