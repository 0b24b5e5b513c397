// Command apiary provides the all-in-one relay, a Nostr client and the operator commands.
package main

import (
	"os"

	"github.com/apiary-relay/apiary/pkg/boot"
	"github.com/apiary-relay/apiary/services/apiary/internal/cli"
)

func main() {
	commands := cli.New(os.Args, os.Stdin)
	boot.Command("apiary", "A Nostr relay for team workspaces.", commands, commands.Run)
}
