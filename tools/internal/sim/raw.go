package sim

import (
	"context"
	"fmt"
	"time"

	"github.com/apiary-relay/apiary/pkg/nostr"
	"github.com/apiary-relay/apiary/pkg/nostr/client"
	"github.com/apiary-relay/apiary/pkg/nostr/wire"
)

// loginTimeout limits ConnectRaw.
const loginTimeout = 30 * time.Second

// NewKey returns a random key. Like [crypto/rand.Text], it panics if the system has no random source.
func NewKey() *nostr.SecretKey {
	key, err := nostr.GenerateSecretKey()
	if err != nil {
		panic(err)
	}
	return key
}

// NewEvent returns a signed event with the current time. It panics if key is nil.
func NewEvent(key *nostr.SecretKey, kind nostr.Kind, content string, tags ...nostr.Tag) *nostr.Event {
	event := &nostr.Event{Kind: kind, CreatedAt: time.Now().Unix(), Content: content, Tags: tags}
	if err := event.Sign(key); err != nil {
		panic(err)
	}
	return event
}

// RawUser is an authenticated connection with a key of its own. Unlike a [User], it makes one request at a
// time and reads every frame itself, so a duplicate or unexpected frame is an error.
type RawUser struct {
	*client.Conn
	Key *nostr.SecretKey
}

// ConnectRaw logs in with a new key, within 30 seconds. The caller must call Close.
func ConnectRaw(ctx context.Context, url string) (*RawUser, error) {
	ctx, cancel := context.WithTimeout(ctx, loginTimeout)
	defer cancel()
	key := NewKey()
	conn, err := LogIn(ctx, client.Config{URL: url, Key: key})
	return &RawUser{Conn: conn, Key: key}, err
}

// Publish sends a signed event, and fails unless the next frame is a positive OK.
func (u *RawUser) Publish(ctx context.Context, event *nostr.Event) error {
	if err := u.Write(ctx, wire.AppendClientEvent(nil, event.AppendJSON(nil))); err != nil {
		return err
	}
	verdict, err := u.Expect(ctx, wire.LabelOK)
	if err == nil && !verdict.OK {
		err = fmt.Errorf("event %s rejected: %s", verdict.EventID, verdict.Message)
	}
	return err
}
