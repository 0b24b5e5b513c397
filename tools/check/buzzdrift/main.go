// Command buzzdrift lists what a checkout of block/buzz has that Apiary has not classified:
//
//	go run ./tools/check/buzzdrift DIR
//
// It exits with status 1 if there is any. Decide what Apiary does with each, and add it to
// tools/internal/drift/table.txt. It only reads the checkout.
package main

import (
	"context"
	"errors"
	"fmt"
	"io"
	"os"
	"strings"

	"github.com/apiary-relay/apiary/tools/internal/cli"
	"github.com/apiary-relay/apiary/tools/internal/drift"
)

func main() { cli.Main("buzzdrift", run) }

func run(_ context.Context, args []string, stdout, _ io.Writer) error {
	if len(args) != 1 || strings.HasPrefix(args[0], "-") {
		return cli.Usage(errors.New("usage: buzzdrift DIR, where DIR is a checkout of block/buzz"))
	}
	table, err := drift.Table()
	if err != nil {
		return err
	}
	facts, err := drift.Extract(os.DirFS(args[0]))
	if err != nil {
		return fmt.Errorf("read %s: %w", args[0], err)
	}
	unclassified := 0
	for _, fact := range facts {
		if table[fact.Item] == "" {
			fmt.Fprintf(stdout, "%s\t%s\t%s\n", fact.Category, fact.Name, fact.Source)
			unclassified++
		}
	}
	if unclassified > 0 {
		return fmt.Errorf("%d of %d items are not in tools/internal/drift/table.txt", unclassified, len(facts))
	}
	fmt.Fprintf(stdout, "All %d items are classified.\n", len(facts))
	return nil
}
