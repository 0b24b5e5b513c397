package client_test

import (
	"context"
	"fmt"
	"log"
	"time"

	"github.com/apiary-relay/apiary/pkg/nostr"
	"github.com/apiary-relay/apiary/pkg/nostr/client"
)

// This example subscribes to a new user's events, publishes a note and receives it live.
func Example() {
	ctx, cancel := context.WithTimeout(context.Background(), 10*time.Second)
	defer cancel()

	key, err := nostr.GenerateSecretKey()
	if err != nil {
		log.Panic(err)
	}
	relay, err := client.Connect(ctx, client.Config{URL: "ws://localhost:3000", Key: key})
	if err != nil {
		log.Panic(err)
	}
	defer relay.Close()

	sub, err := relay.Subscribe(ctx, nostr.Filter{Authors: []nostr.PubKey{key.PubKey()}})
	if err != nil {
		log.Panic(err)
	}
	defer sub.Close(ctx)

	note := &nostr.Event{Kind: nostr.KindText, CreatedAt: time.Now().Unix(), Content: "hello"}
	if err := note.Sign(key); err != nil {
		log.Panic(err)
	}
	if _, err := relay.Publish(ctx, note); err != nil {
		log.Panic(err)
	}

	event, err := sub.Next(ctx)
	if err != nil {
		log.Panic(err)
	}
	fmt.Println(event.Content)
}
