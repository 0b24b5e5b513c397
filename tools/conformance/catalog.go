package conformance

import (
	"bufio"
	"cmp"
	"fmt"
	"io"
	"slices"

	"github.com/apiary-relay/apiary/tools/conformance/internal/cases"
	"github.com/apiary-relay/apiary/tools/conformance/internal/suite"
)

const catalogHeader = "# Conformance cases\n\n" +
	"Run these cases against any relay with `make conformance URL=ws://…`. CI runs them against the\n" +
	"all-in-one and a split cluster with `make conformance`.\n\n" +
	"Cases are required unless marked *optional*. An optional case that the relay does not satisfy is\n" +
	"reported as skipped. So are the cases for NIPs that its NIP-11 document does not advertise.\n"

// WriteCatalog writes a Markdown reference of all cases, grouped by NIP in report order.
func WriteCatalog(out io.Writer) error {
	all := cases.All()
	slices.SortStableFunc(all, func(a, b suite.Case) int { return cmp.Compare(a.NIP, b.NIP) })
	w := bufio.NewWriter(out)
	fmt.Fprint(w, catalogHeader)
	nip := 0
	for _, c := range all {
		if c.NIP != nip {
			nip = c.NIP
			fmt.Fprintf(w, "\n## NIP-%02d\n\n", nip)
		}
		optional := ""
		if !c.Required {
			optional = " (*optional*)"
		}
		fmt.Fprintf(w, "- `%s`: %s%s\n", c.Name(), c.Title, optional)
	}
	return w.Flush()
}
