package e2e_test

import (
	"bytes"
	"crypto/rand"
	"encoding/json"
	"image"
	"image/png"
	"net/http"
	"strings"
	"testing"
	"uuid"

	"github.com/stretchr/testify/require"

	"github.com/apiary-relay/apiary/pkg/api"
	"github.com/apiary-relay/apiary/pkg/model/gitrepo"
	"github.com/apiary-relay/apiary/pkg/nostr"
	"github.com/apiary-relay/apiary/pkg/nostr/blossom"
	"github.com/apiary-relay/apiary/pkg/nostr/client"
	"github.com/apiary-relay/apiary/pkg/nostr/wire"
	"github.com/apiary-relay/apiary/pkg/testkit/gittest"
	"github.com/apiary-relay/apiary/pkg/testkit/nostrtest"
	"github.com/apiary-relay/apiary/tools/e2e"
)

const (
	// sceneChannel is the ID of the private channel in every scene.
	sceneChannel = "vault"
	// sceneWord appears in the channel's description and messages, and nowhere else.
	sceneWord = "marmalade"
)

// scene is a closed community with a private channel that holds one of everything. Its methods must
// be called from the test's goroutine.
type scene struct {
	*testing.T
	// withSession adds a holder that has session.
	withSession bool
	session     api.Token
	// withTurn adds a holder that has the credential of turn.
	withTurn bool
	turn     runningTurn

	c *e2e.Cluster

	// host is the community with the data. The person is an admin of home, and sends requests to
	// target. By default, all three are the same.
	host, home, target string
	// joins is whether the person and their agent are added to the channel.
	joins bool
	// visibility is the channel's tag, "private" or "public".
	visibility string
	// deleted is set once the channel is in the trash, where not even its owner can act.
	deleted bool

	owner *e2e.Client // owns the community and the channel at host
	// note is outside any channel. message attaches file, and reply answers it.
	note, message, reply *nostr.Event
	// comment answers message, and has no h tag.
	comment *nostr.Event
	// cursor is from before the channel's first message. Anyone can present it.
	cursor string
	file   blossom.Descriptor
	// repository is the URL path of a repository that contains commit.
	repository string
	commit     packedCommit
	// announcement is the repository's. gitIssue is about it, and has no h tag.
	announcement, gitIssue *nostr.Event
	// workflow is the ID of a workflow that waits for an approval, and run is one of its runs.
	workflow, run string
	huddle        sceneHuddle

	// lastResponse explains a failed cell.
	lastResponse string
}

// packedCommit is a Git commit's ID and a pack that contains it.
type packedCommit struct{ id, pack string }

func newCommit(t *testing.T) packedCommit {
	t.Helper()
	local := gittest.Init(t)
	id := local.Commit("main", "", 1)
	pack, err := local.Run("main\n", "pack-objects", "--quiet", "--revs", "--stdout")
	require.NoError(t, err, pack)
	return packedCommit{id, pack}
}

func newScene(t *testing.T, c *e2e.Cluster, commit packedCommit, arrange func(*scene)) *scene {
	t.Helper()
	host := uuid.New().String() + ".example"
	s := &scene{T: t, c: c, host: host, home: host, target: host, joins: true, visibility: "private", commit: commit}
	if arrange != nil {
		arrange(s)
	}
	s.owner = s.createCommunity(s.host, "owner")
	if s.home == s.host {
		s.admit(s.owner)
	} else {
		s.admit(s.createCommunity(s.home, "other owner"))
	}
	s.addLeaver()
	s.fill()
	s.startHuddle()
	return s
}

// key returns the nostrtest key name of one of the scene's users.
func (s *scene) key(name string) string { return user(s.T, name) }

func (s *scene) inChannel() nostrtest.Option { return nostrtest.Channel(sceneChannel) }

func (s *scene) command(from *e2e.Client, k nostr.Kind, opts ...nostrtest.Option) *nostr.Event {
	s.Helper()
	return from.MustPublish(append(opts, nostrtest.Kind(k), unique())...)
}

func (s *scene) createChannel(owner *e2e.Client, opts ...nostrtest.Option) {
	s.command(owner, nostr.KindCreateChannel,
		append(opts, s.inChannel(), nostrtest.Tag("name", "Vault"), nostrtest.Tag(s.visibility))...)
}

// createCommunity creates a community with a private channel and returns its owner's client.
func (s *scene) createCommunity(host, name string) *e2e.Client {
	s.c.CreateCommunity(s, host, s.key(name))
	owner := e2e.DialHost(s, s.c.Gateway(0), host, s.key(name))
	if host == s.host {
		s.createChannel(owner, nostrtest.Tag("about", sceneWord))
	} else {
		s.createChannel(owner)
	}
	return owner
}

func (s *scene) dialPerson() *e2e.Client {
	return e2e.DialHost(s, s.c.Gateway(0), s.home, s.key("person"))
}

// admit adds the person and their agent to the home community and its channel.
func (s *scene) admit(owner *e2e.Client) {
	admin := nostrtest.Tag("role", "admin")
	s.command(owner, nostr.KindRelayAddMember, pTag(s.key("person")), admin)
	e2e.DialAgent(s, s.c.Gateway(0), s.home, s.key("agent"), s.key("person"))
	if s.joins {
		s.command(owner, nostr.KindPutUser, s.inChannel(), pTag(s.key("person")), admin)
		s.command(s.dialPerson(), nostr.KindPutUser, s.inChannel(), pTag(s.key("agent")), admin)
	}
}

// fill creates the data that the rows try to reach.
func (s *scene) fill() {
	owner := s.newHolder(person, s.host, client.Config{Key: nostrtest.Key(s.key("owner"))})
	first := owner.dial().ask(wire.AppendResumableReq(nil, "s", "", s.messages()), wire.LabelCursor)
	s.cursor = first[len(first)-1].Cursor

	response, ok := owner.blossom(http.MethodPut, "/upload", blossom.Upload, newImage(s.T))
	require.True(s, ok, response)
	require.NoError(s, json.Unmarshal([]byte(response), &s.file))
	s.note = s.command(s.owner, nostr.KindText)
	s.message = s.say(nostrtest.Tag(s.file.Imeta()...))
	s.comment = s.command(s.owner, nostr.KindComment, s.commentRoot(), nostrtest.Content(commentWord))
	s.reply = s.say(replyTo(s.message))
	s.command(s.owner, nostr.KindUpdatePinList, s.inChannel(), eTag(s.message))

	s.announcement = s.command(s.owner, nostr.KindGitRepository,
		nostrtest.Tag("d", "site"), nostrtest.Tag("buzz-channel", sceneChannel))
	s.repository = gitrepo.Path(s.announcement.PubKey, "site")
	s.gitIssue = s.command(s.owner, nostr.KindGitIssue, s.aboutRepository(), nostrtest.Content(issueWord))
	require.True(s, owner.push("main"), s.lastResponse)

	s.workflow = uuid.New().String()
	s.command(s.owner, nostr.KindWorkflow, s.inChannel(), nostrtest.Tag("d", s.workflow),
		nostrtest.Content(gatedWorkflow("role:member", "approved")))
	s.run = s.startRun()
	s.awaitApproval(s.run)

	s.owner.QueryUntil(func(found []*nostr.Event) bool { return len(found) == 2 }, nostr.Filter{Search: sceneWord})
	s.owner.QueryUntil(func(found []*nostr.Event) bool { return len(found) == 1 }, nostr.Filter{Search: issueWord})
	awaitAudit(s.T, s.c, s.host, s.key("owner"), "repository.pushed")
	if s.home != s.host {
		awaitAudit(s.T, s.c, s.home, s.key("other owner"), "channel.created")
	}
}

// say posts a message as the owner.
func (s *scene) say(opts ...nostrtest.Option) *nostr.Event {
	return s.command(s.owner, nostr.KindChat, append(opts, s.inChannel(), nostrtest.Content(sceneWord))...)
}

// messages returns a filter for the channel's messages.
func (s *scene) messages() nostr.Filter {
	f := inChannel(sceneChannel)
	f.Kinds = []nostr.Kind{nostr.KindChat, nostr.KindTyping}
	return f
}

// newMessages is like messages but matches no stored events.
func (s *scene) newMessages() nostr.Filter {
	f := s.messages()
	f.Limit = new(0)
	return f
}

// startRun triggers the scene's workflow and returns the run's ID.
func (s *scene) startRun() string {
	verdict := s.owner.Publish(workflowCommand(s.owner, nostr.KindTriggerWorkflow, s.workflow))
	var response struct {
		Run string `json:"run_id"`
	}
	require.NoError(s, json.Unmarshal([]byte(strings.TrimPrefix(verdict.Message, "response:")), &response), verdict)
	return response.Run
}

// awaitApproval waits for a run to request its approval, and returns the reference to it.
func (s *scene) awaitApproval(run string) (reference string) {
	s.owner.QueryUntil(func(requests []*nostr.Event) bool {
		for _, request := range requests {
			if id, _ := request.Tags.First("run"); id == run {
				reference = request.DTag()
			}
		}
		return reference != ""
	}, ofKinds(nostr.KindApprovalRequested))
	return reference
}

// newImage returns a PNG file with random pixels.
func newImage(t *testing.T) string {
	t.Helper()
	picture := image.NewGray(image.Rect(0, 0, 8, 8))
	rand.Read(picture.Pix)
	var file bytes.Buffer
	require.NoError(t, png.Encode(&file, picture))
	return file.String()
}

// newText returns a random text file. Its prefix keeps it from looking like an executable ("MZ").
func newText() string { return "text " + rand.Text() }
