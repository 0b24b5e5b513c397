package bystander

import (
	"context"
	"time"
	"uuid"

	"github.com/apiary-relay/apiary/pkg/nostr/client"
	"github.com/apiary-relay/apiary/tools/internal/sim"
)

// User is a member with a channel and a repository of their own.
type User struct {
	*sim.User
	// Home is the name of the channel and of the repository.
	Home string
}

// Connect logs in with cfg.Key and creates the user's home, within a minute. The caller must call Close.
func Connect(ctx context.Context, cfg client.Config) (*User, error) {
	ctx, cancel := context.WithTimeout(ctx, time.Minute)
	defer cancel()
	u := &User{User: sim.NewUser(cfg), Home: uuid.New().String()}
	err := u.Connect(ctx)
	if err == nil {
		err = u.CreateProject(ctx, u.Home)
	}
	if err != nil {
		u.Close()
		return nil, err
	}
	return u, nil
}
