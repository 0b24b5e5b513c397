// Command echobot answers mentions and direct messages.
package main

import (
	"context"
	"fmt"
	"log"
	"os"
	"os/signal"

	"github.com/apiary-relay/apiary/pkg/nostr"
	"github.com/apiary-relay/apiary/pkg/sdk"
)

func main() {
	key, err := nostr.ParseSecretKey(os.Getenv("BOT_KEY"))
	if err != nil {
		log.Fatal("BOT_KEY: ", err)
	}
	ctx, stop := signal.NotifyContext(context.Background(), os.Interrupt)
	defer stop()
	bot := sdk.New(sdk.Config{URL: os.Getenv("APIARY_RELAY"), Key: key})
	defer bot.Close()

	fmt.Println("waiting for mentions")
	for message, err := range bot.Mentions(ctx, sdk.MentionOptions{}) {
		if err == nil {
			_, err = bot.Publish(ctx, sdk.Reply(message.Event, "You said: "+message.Content))
		}
		if err != nil {
			log.Print(err)
			continue
		}
		fmt.Println("answered:", message.Content)
	}
}
