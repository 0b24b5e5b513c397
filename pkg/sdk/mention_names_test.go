package sdk

import (
	"encoding/json"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"
	"golang.org/x/text/collate"
	"golang.org/x/text/language"

	"github.com/apiary-relay/apiary/pkg/api"
	"github.com/apiary-relay/apiary/pkg/nostr"
	"github.com/apiary-relay/apiary/pkg/nostr/mention"
	"github.com/apiary-relay/apiary/pkg/testkit/repo"
)

// The web app's tests read the same cases.
func TestNamed_AgreesWithTheWebApp(t *testing.T) {
	var table struct {
		Names []string
		Cases []struct {
			Text     string
			Mentions []string
		}
	}
	require.NoError(t, json.Unmarshal(repo.ReadFile(t, "pkg/nostr/mention/testdata/cases.json"), &table))
	// Each page has one user, so that a short search is not enough.
	find := func(search string) (page api.UserPage, _ error) {
		for i, name := range table.Names {
			switch {
			case !startsLoosely(name, search):
			case len(page.Users) == 0:
				page.Users = []api.User{{PubKey: nostr.PubKey{byte(i)}, Name: name}}
			default:
				page.Next = "more"
			}
		}
		return page, nil
	}
	for _, c := range table.Cases {
		t.Run(c.Text, func(t *testing.T) {
			users, err := named(c.Text, find)
			require.NoError(t, err)
			names := convert(mention.Find(c.Text, users), func(key nostr.PubKey) string { return table.Names[key[0]] })
			require.Equal(t, strings.Join(c.Mentions, ", "), strings.Join(names, ", "))
		})
	}
}

// startsLoosely ignores case, accents and width, as the relay's directory does.
func startsLoosely(name, prefix string) bool {
	loose := collate.New(language.Und, collate.Loose)
	for end := range name + " " {
		if loose.CompareString(name[:end], prefix) == 0 {
			return true
		}
	}
	return false
}
