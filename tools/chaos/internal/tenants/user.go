package tenants

import (
	"bytes"
	"context"
	"fmt"
	"io"
	"net"
	"net/http"
	"strings"
	"uuid"

	"github.com/apiary-relay/apiary/pkg/model/gitrepo"
	"github.com/apiary-relay/apiary/pkg/nostr"
	"github.com/apiary-relay/apiary/pkg/nostr/client"
	"github.com/apiary-relay/apiary/tools/chaos/internal/bystander"
)

// user is a member of the community at host.
type user struct {
	*bystander.User
	host string
}

// connect logs in to a community with cfg.Key, from the given loopback address.
func connect(ctx context.Context, cfg client.Config, host string, from net.IP) (*user, error) {
	dialer := &net.Dialer{LocalAddr: &net.TCPAddr{IP: from}}
	cfg.URL = "ws://" + host
	cfg.DialContext = dialer.DialContext
	member, err := bystander.Connect(ctx, cfg)
	return &user{User: member, host: host}, err
}

func (u *user) say(ctx context.Context, channel, text string) error {
	_, err := u.Say(ctx, channel, text)
	return err
}

// saveWorkflow adds a workflow that posts text once for each of its steps.
func (u *user) saveWorkflow(ctx context.Context, channel, trigger, text string, steps int) (nostr.ID, error) {
	var source strings.Builder
	fmt.Fprintf(&source, "name: Test\ntrigger: {%s}\nsteps:\n", trigger)
	for i := range steps {
		fmt.Fprintf(&source, "  - {id: s%d, action: send_message, text: %q}\n", i, text)
	}
	id := uuid.New().String()
	return u.Publish(ctx, nostr.KindWorkflow, source.String(), nostr.Tag{"h", channel}, nostr.Tag{"d", id})
}

// callGit posts body to a service of the user's repository, and returns the response.
func (u *user) callGit(ctx context.Context, service string, body io.Reader) (string, error) {
	repository := "http://" + u.host + gitrepo.Path(u.Config.Key.PubKey(), u.Home)
	token, err := u.Config.Authorization(http.MethodGet, repository, nil)
	if err != nil {
		return "", err
	}
	req, err := http.NewRequestWithContext(ctx, http.MethodPost, repository+"/"+service, body)
	if err != nil {
		return "", err
	}
	req.Header.Set("Authorization", token)
	req.Header.Set("Content-Type", "application/x-"+service+"-request")
	resp, err := u.HTTP.Unauthenticated().Do(req)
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
	command := packet(fmt.Sprintf("%040d %s refs/heads/%s\x00report-status side-band-64k", 0, tip, uuid.New().String()))
	return u.callGit(ctx, "git-receive-pack", io.MultiReader(strings.NewReader(command+"0000"), bytes.NewReader(pack)))
}

// packet returns a pkt-line of Git's protocol.
func packet(payload string) string { return fmt.Sprintf("%04x%s", len(payload)+4, payload) }
