package tenants

import (
	"bytes"
	"context"
	"crypto/sha256"
	"fmt"
	"io"
	"net"
	"net/http"
	"strings"
	"time"

	"github.com/google/uuid"

	"github.com/apiary-relay/apiary/pkg/gitrepo"
	"github.com/apiary-relay/apiary/pkg/nostr"
	"github.com/apiary-relay/apiary/pkg/nostr/blossom"
	"github.com/apiary-relay/apiary/pkg/nostr/client"
)

// user is a key with its own channel and repository, both named home.
type user struct {
	host   string
	home   string
	cfg    client.Config
	socket *client.Client
	http   *client.HTTPClient
	git    *http.Client
}

// connect logs in to a community with cfg.Key, from the given loopback address.
func connect(ctx context.Context, cfg client.Config, host string, from net.IP) (*user, error) {
	dialer := &net.Dialer{LocalAddr: &net.TCPAddr{IP: from}}
	cfg.URL = "ws://" + host
	cfg.DialContext = dialer.DialContext
	socket, err := client.Connect(ctx, cfg)
	if err != nil {
		return nil, err
	}
	dial := func(ctx context.Context, network, _ string) (net.Conn, error) {
		return dialer.DialContext(ctx, network, cfg.Addr)
	}
	u := &user{
		host: host, home: uuid.NewString(), cfg: cfg, socket: socket, http: client.NewHTTP(cfg),
		git: &http.Client{Transport: &http.Transport{DialContext: dial}},
	}
	if err = u.createChannel(ctx, u.home); err == nil {
		_, err = u.send(ctx, nostr.KindGitRepository, "", nostr.Tag{"d", u.home}, nostr.Tag{"buzz-channel", u.home})
	}
	if err != nil {
		u.close()
		return nil, err
	}
	return u, nil
}

func (u *user) close() {
	u.socket.Close()
	u.http.Close()
	u.git.CloseIdleConnections()
}

func (u *user) send(ctx context.Context, kind nostr.Kind, content string, tags ...nostr.Tag) (nostr.ID, error) {
	event := &nostr.Event{Kind: kind, CreatedAt: time.Now().Unix(), Tags: tags, Content: content}
	if err := event.Sign(u.cfg.Key); err != nil {
		return nostr.ID{}, err
	}
	_, err := u.socket.Publish(ctx, event)
	return event.ID, err
}

func (u *user) say(ctx context.Context, channel, text string) error {
	_, err := u.send(ctx, nostr.KindChat, text, nostr.Tag{"h", channel})
	return err
}

func (u *user) createChannel(ctx context.Context, channel string) error {
	_, err := u.send(ctx, nostr.KindCreateGroup, "", nostr.Tag{"h", channel}, nostr.Tag{"name", channel})
	return err
}

// saveWorkflow adds a workflow that posts text once for each of its steps.
func (u *user) saveWorkflow(ctx context.Context, channel, trigger, text string, steps int) (nostr.ID, error) {
	var source strings.Builder
	fmt.Fprintf(&source, "name: Test\ntrigger: {%s}\nsteps:\n", trigger)
	for i := range steps {
		fmt.Fprintf(&source, "  - {id: s%d, action: send_message, text: %q}\n", i, text)
	}
	return u.send(ctx, nostr.KindWorkflow, source.String(), nostr.Tag{"h", channel}, nostr.Tag{"d", uuid.NewString()})
}

func (u *user) upload(ctx context.Context, file []byte) (blossom.Descriptor, error) {
	return u.http.Upload(ctx, blossom.Upload, bytes.NewReader(file), int64(len(file)), sha256.Sum256(file))
}

// callGit posts body to a service of the user's repository, and returns the response.
func (u *user) callGit(ctx context.Context, service string, body io.Reader) (string, error) {
	repository := "http://" + u.host + gitrepo.Path(u.cfg.Key.PubKey(), u.home)
	token, err := u.cfg.Authorization(http.MethodGet, repository, nil)
	if err != nil {
		return "", err
	}
	req, err := http.NewRequestWithContext(ctx, http.MethodPost, repository+"/"+service, body)
	if err != nil {
		return "", err
	}
	req.Header.Set("Authorization", token)
	req.Header.Set("Content-Type", "application/x-"+service+"-request")
	resp, err := u.git.Do(req)
	if err != nil {
		return "", err
	}
	defer resp.Body.Close()
	response, err := io.ReadAll(resp.Body)
	if err == nil && resp.StatusCode != http.StatusOK {
		err = fmt.Errorf("%s: %s", resp.Status, response)
	}
	return string(response), err
}

// push creates a branch at tip, and returns git's report.
func (u *user) push(ctx context.Context, pack []byte, tip string) (string, error) {
	command := packet(fmt.Sprintf("%040d %s refs/heads/%s\x00report-status side-band-64k", 0, tip, uuid.NewString()))
	return u.callGit(ctx, "git-receive-pack", io.MultiReader(strings.NewReader(command+"0000"), bytes.NewReader(pack)))
}

// packet returns a pkt-line of Git's protocol.
func packet(payload string) string { return fmt.Sprintf("%04x%s", len(payload)+4, payload) }

func messagesIn(channel string, limit int) nostr.Filter {
	return nostr.Filter{
		Kinds: []nostr.Kind{nostr.KindChat}, Tags: []nostr.TagCondition{{Name: 'h', Values: []string{channel}}},
		Limit: &limit,
	}
}
