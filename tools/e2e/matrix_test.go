package e2e_test

import (
	"errors"
	"fmt"
	"maps"
	"slices"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"
	"golang.org/x/sync/errgroup"

	"github.com/apiary-relay/apiary/pkg/api"
	"github.com/apiary-relay/apiary/pkg/nostr/wire"
	"github.com/apiary-relay/apiary/pkg/testkit/prereq"
	"github.com/apiary-relay/apiary/services/apiary"
	"github.com/apiary-relay/apiary/tools/e2e"
)

// The access matrix tries every way to read or act (matrixRows) after every way to lack or lose
// access (matrixColumns). Each column runs in its own community. Its rows are tried by a person, by
// their agent, their session and their API tokens. A row must succeed exactly if the holder has all the rights
// that it needs, so the columns that remove nothing show that no row passes vacuously.
//
// To run one column: go test ./tools/e2e -run 'TestAccessMatrix_Split/banned'

// rights is a set of things that a holder may do.
type rights uint

const (
	// enter is admission to the community that the holder's requests go to.
	enter rights = 1 << iota
	// post is the right to change anything in that community.
	post
	// roam is the right to read and act beyond one's own channels, which guests of the community lack.
	roam
	// moderate is the community's admin role.
	moderate
	// subscribe is the right to have a push device or an email address, which agents lack.
	subscribe
	// The next five apply to the channel that now has the scene's ID. To contribute is to push, approve, pin
	// or add members.
	readChannel
	reactInChannel
	writeChannel
	contribute
	manageChannel
	// openSubscriptions is set unless the loss closed subscriptions that a new one could replace.
	openSubscriptions
	// ownTokens is set while the API tokens that the holder created earlier still exist.
	ownTokens
	// ownWorkflows is set while the workflows and webhooks that the holder saved earlier still exist.
	ownWorkflows
	// ownWebhooks is set unless those webhooks are stopped, as by a request to vanish.
	ownWebhooks
	// sameCommunity is set if the holder's requests go to the community that has the scene's data.
	sameCommunity
	// sameChannel is set if the scene's channel ID still names the channel that has the scene's data.
	sameChannel
	// holdKey is set for a holder that signs its requests.
	holdKey
	// own is the community's owner role, and operate is the operator's key. No holder has either.
	own
	operate

	allRights     = own - 1
	channelRights = readChannel | reactInChannel | writeChannel | contribute | manageChannel
	// readData and writeData are the rights to read and to act on what the scene's channel contains.
	readData  = readChannel | sameChannel
	writeData = post | writeChannel | sameChannel
	reactData = post | reactInChannel | sameChannel
)

// row is one way to read or act.
type row struct {
	name string
	// covers lists the HTTP routes and client message types that the row exercises.
	covers []string
	// widens lists the parameters of covers[0] that the row uses to reach further, separated by spaces.
	widens string
	needs  rights
	// orNeeds, if set, is a second set of rights that suffices.
	orNeeds rights
	// scope is the scope that lets an API token use the row. Without one, tokens must be refused.
	scope string
	// limitable is set if a token that is limited to the scene's channel can use the row.
	limitable bool
	// notInTurn is set if a turn's credential cannot use the row, although it is limitable.
	notInTurn bool
	// tokenOnly is set if only API tokens try the row.
	tokenOnly bool
	// afterPrompt is set if only the columns that start a turn try the row.
	afterPrompt bool
	// outlivesSession is set if the row does not depend on the session or on anything that it made.
	outlivesSession bool
	// try makes the attempt and reports whether it succeeded. It fails the test on a server error.
	try func(h *holder) bool
	// prepare replaces try in a row that needs state from before the loss of access, such as an open
	// subscription. It returns the attempt.
	prepare func(h *holder) func() bool
}

// column is one way to lack or lose access. The person starts as an admin of both the community and
// the private channel.
type column struct {
	name string
	// arrange, if set, changes the scene's options before anyone is added.
	arrange func(s *scene)
	// before, if set, changes the filled scene before the rows are prepared.
	before func(s *scene)
	// revoke, if set, removes access after the rows have been prepared.
	revoke func(s *scene)
	// lacks is what the person cannot do afterward. Their agent and tokens cannot do it either.
	lacks rights
	// The others are what the person alone, the agent, both tokens and the limited token also lack.
	ownLacks, agentLacks, tokenLacks, limitedLacks rights
	// session is set if the column is also tried with a session, which then lacks sessionLacks too. The
	// others would only repeat the person's checks.
	session      bool
	sessionLacks rights
	// turn is set if the column is also tried with a turn's credential, which then lacks turnLacks too.
	turn      bool
	turnLacks rights
}

func TestAccessMatrix_AllInOne(t *testing.T) {
	prereq.Release(t, "repeats TestAccessMatrix_Split")
	t.Parallel()
	runMatrix(t, e2e.AllInOne(t, matrixConfig))
}

func TestAccessMatrix_Split(t *testing.T) {
	prereq.Slow(t)
	t.Parallel()
	runMatrix(t, e2e.New(t, matrixConfig, e2e.Gateways(2), e2e.Ingests(2), e2e.Fanouts(2), e2e.Searches(2)))
}

var matrixConfig = e2e.Configure(func(c *apiary.Config) {
	allowLoopbackProviders(c)
	c.Media.MirrorAllow = []string{"127.0.0.1"}
	c.Workflow.PushAllow = []string{"127.0.0.1"}
	c.Gateway.TrustedProxies = []string{"127.0.0.1"} // see holder.send
})

func runMatrix(t *testing.T, c *e2e.Cluster) {
	t.Helper()
	commit := newCommit(t)
	// Columns mostly wait for indexing and cursors, so they overlap even on a single core.
	var running errgroup.Group
	running.SetLimit(4)
	for _, col := range slices.Concat(matrixColumns, founderColumns()) {
		running.Go(func() error {
			t.Run(col.name, func(t *testing.T) { runColumn(newScene(t, c, commit, col.arrange), &col) })
			return nil
		})
	}
	require.NoError(t, running.Wait())
}

func runColumn(s *scene, col *column) {
	type cell struct {
		name string
		want bool
		try  func() bool
	}
	var cells []cell
	s.withSession = col.session
	s.withTurn = col.turn
	if col.before != nil {
		col.before(s)
	}
	for _, h := range s.holders() {
		for _, r := range matrixRows {
			if h.kind.isToken() && !slices.ContainsFunc(r.covers, isRoute) {
				continue // a WebSocket has no way to present a token
			}
			if r.tokenOnly && !h.kind.isToken() || r.afterPrompt && !col.turn {
				continue
			}
			c := cell{name: string(h.kind) + "/" + r.name, want: col.allows(h.kind, &r)}
			if r.prepare != nil {
				c.try = r.prepare(h)
			} else {
				c.try = func() bool { return r.try(h) }
			}
			cells = append(cells, c)
		}
	}
	if col.revoke != nil {
		col.revoke(s)
	}
	for _, c := range cells {
		s.lastResponse = ""
		got := c.try()
		if got != c.want {
			s.Errorf("%s: succeeded = %t, want %t; last response: %.200q", c.name, got, c.want, s.lastResponse)
		}
	}
}

// allows reports whether a kind of holder must succeed at r.
func (col *column) allows(kind holderKind, r *row) bool {
	lacks := col.lacks | own | operate
	switch kind {
	case person:
		lacks |= col.ownLacks
	case agent:
		lacks |= col.agentLacks | moderate | subscribe
	case browser:
		lacks |= col.ownLacks | holdKey
		if !r.outlivesSession {
			lacks |= col.sessionLacks
		}
	case fullToken:
		lacks |= col.tokenLacks
	case limitedToken:
		lacks |= col.tokenLacks | col.limitedLacks
	case turnToken:
		lacks |= col.agentLacks | col.turnLacks
		if !r.limitable || r.notInTurn || !slices.Contains(turnScopes, r.scope) {
			return false
		}
	}
	if kind.isToken() && r.scope == "" || kind == limitedToken && !r.limitable {
		return false
	}
	return (r.needs|enter)&lacks == 0 || r.orNeeds != 0 && (r.orNeeds|enter)&lacks == 0
}

func isRoute(entryPoint string) bool { return strings.Contains(entryPoint, "/") }

// A new route or client message must come with a row in matrixRows or a reason in matrixExemptions.
func TestAccessMatrix_CoversEveryEntryPoint(t *testing.T) {
	t.Parallel()
	covered := map[string]bool{}
	for _, r := range matrixRows {
		for _, entryPoint := range r.covers {
			covered[entryPoint] = true
		}
	}
	for reason, entryPoints := range matrixExemptions {
		for _, entryPoint := range entryPoints {
			require.False(t, covered[entryPoint], "%s has a row but is exempt because %s", entryPoint, reason)
			covered[entryPoint] = true
		}
	}
	require.ElementsMatch(t, append(declaredRoutes(), clientMessageTypes()...), slices.Collect(maps.Keys(covered)),
		"list A is what the services accept, and list B is what matrixRows and matrixExemptions cover")
}

// declaredRoutes returns the patterns of the routes on a community's host.
// TestRoutes covers the others.
func declaredRoutes() (patterns []string) {
	for _, route := range api.Routes() {
		if route.Caller != api.Operator && route.Caller != api.Internal {
			patterns = append(patterns, route.Pattern)
		}
	}
	return patterns
}

// clientMessageTypes returns the labels that the decoder recognizes in a client's frame.
func clientMessageTypes() (types []string) {
	for label := wire.LabelUnknown + 1; label.String() != wire.LabelUnknown.String(); label++ {
		_, err := wire.Decode(fmt.Appendf(nil, `[%q]`, label), wire.Limits{})
		if incomplete, ok := errors.AsType[*wire.DecodeError](err); !ok || incomplete.Label == label {
			types = append(types, label.String())
		}
	}
	return types
}
