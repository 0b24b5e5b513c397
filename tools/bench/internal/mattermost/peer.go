package mattermost

import (
	"bytes"
	"context"
	"crypto/rand"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"maps"
	"net/http"
	"slices"
	"strconv"
	"strings"
)

// outbound lists, by section, the settings with which Mattermost contacts other hosts unasked.
var outbound = map[string][]string{
	"LogSettings":          {"EnableDiagnostics"},
	"ServiceSettings":      {"EnableSecurityFixAlert"},
	"AnnouncementSettings": {"AdminNoticesEnabled", "UserNoticesEnabled"},
	"EmailSettings":        {"SendPushNotifications", "SendEmailNotifications"},
	"PluginSettings":       {"Enable"},
}

type object = map[string]any

// peer is a running Mattermost.
type peer struct {
	link *link
	// password is that of all accounts.
	password string

	team string
	// accounts are by person.
	accounts []account
	channels [channels]string
}

type account struct{ id, token string }

func newPeer(addr string) *peer { return &peer{link: &link{addr: addr}, password: rand.Text() + "a1!"} }

func (p *peer) userID(person int) string { return p.accounts[person].id }

// browser makes one account's HTTP requests, or anonymous ones. It is safe for concurrent use.
type browser struct {
	account
	base string
	http *http.Client
}

func (p *peer) newBrowser(a account) *browser {
	client := &http.Client{Transport: p.link.transport()}
	return &browser{account: a, base: "http://" + p.link.addr + "/api/v4", http: client}
}

func (b *browser) close() { b.http.CloseIdleConnections() }

func (b *browser) header() http.Header {
	if b.token == "" {
		return http.Header{}
	}
	return http.Header{"Authorization": {"Bearer " + b.token}}
}

// exchange sends body as JSON, and decodes the response into result. Both can be nil.
func (b *browser) exchange(ctx context.Context, method, path string, body, result any) (_ http.Header, err error) {
	var data []byte
	if body != nil {
		if data, err = json.Marshal(body); err != nil {
			return nil, err
		}
	}
	req, err := http.NewRequestWithContext(ctx, method, b.base+path, bytes.NewReader(data))
	if err != nil {
		return nil, err
	}
	req.Header = b.header()
	req.Header.Set("Content-Type", "application/json")
	resp, err := b.http.Do(req)
	if err != nil {
		return nil, err
	}
	defer resp.Body.Close()
	data, err = io.ReadAll(resp.Body)
	switch {
	case resp.StatusCode >= http.StatusMultipleChoices:
		err = fmt.Errorf("%s: %.300s", resp.Status, data)
	case err == nil && result != nil:
		err = json.Unmarshal(data, result)
	}
	if err != nil {
		return nil, fmt.Errorf("%s %s: %w", method, path, err)
	}
	return resp.Header, nil
}

func (b *browser) call(ctx context.Context, method, path string, body, result any) error {
	_, err := b.exchange(ctx, method, path, body, result)
	return err
}

// create posts an object, and returns its ID.
func (b *browser) create(ctx context.Context, path string, body object) (string, error) {
	var created struct{ ID string }
	err := b.call(ctx, http.MethodPost, path, body, &created)
	return created.ID, err
}

// get and send return requests whose results do not matter.
func (b *browser) get(path string) func(context.Context) error {
	return b.send(http.MethodGet, path, nil)
}

func (b *browser) send(method, path string, body any) func(context.Context) error {
	return func(ctx context.Context) error { return b.call(ctx, method, path, body, nil) }
}

// checkFresh returns the server's version. It refuses a server that sends telemetry, or that anybody uses.
func (p *peer) checkFresh(ctx context.Context) (version string, _ error) {
	anonymous := p.newBrowser(account{})
	defer anonymous.close()
	var config map[string]string
	switch err := anonymous.call(ctx, http.MethodGet, "/config/client?format=old", nil, &config); {
	case err != nil:
		return "", fmt.Errorf("read Mattermost's settings: %w", err)
	case config["EnableDiagnostics"] != "false":
		return "", errors.New("the server's telemetry is on; set Mattermost's LogSettings.EnableDiagnostics to false")
	case config["NoAccounts"] != "true":
		return "", errors.New("the server has accounts; start Mattermost with an empty database")
	}
	return config["Version"], nil
}

// checkSettings covers the settings that only an administrator can read.
func checkSettings(ctx context.Context, admin *browser) error {
	var config map[string]object
	if err := admin.call(ctx, http.MethodGet, "/config", nil, &config); err != nil {
		return err
	}
	var on []string
	for _, section := range slices.Sorted(maps.Keys(outbound)) {
		for _, name := range outbound[section] {
			if enabled, ok := config[section][name].(bool); enabled || !ok {
				on = append(on, section+"."+name)
			}
		}
	}
	if len(on) > 0 {
		return fmt.Errorf("the server can contact other hosts; set %s to false, and empty its database",
			strings.Join(on, ", "))
	}
	return nil
}

// signUp creates an account as the given one, and logs it in.
func (p *peer) signUp(ctx context.Context, creator *browser, person int) (a account, err error) {
	name := userName(person)
	a.id, err = creator.create(ctx, "/users", object{
		"username": name, "email": name + "@example.com", "password": p.password,
		"first_name": "Person", "last_name": strconv.Itoa(person),
	})
	if err != nil {
		return a, err
	}
	anonymous := p.newBrowser(account{})
	defer anonymous.close()
	login := object{"login_id": name, "password": p.password}
	header, err := anonymous.exchange(ctx, http.MethodPost, "/users/login", login, nil)
	a.token = header.Get("Token")
	return a, err
}

func (p *peer) populate(ctx context.Context, c *company) (err error) {
	admin := p.newBrowser(account{})
	defer admin.close()
	// The first account becomes the administrator.
	if admin.account, err = p.signUp(ctx, admin, c.people); err != nil {
		return err
	}
	if err := checkSettings(ctx, admin); err != nil {
		return err
	}
	if err := p.createTeam(ctx, admin); err != nil {
		return err
	}
	p.accounts = make([]account, c.people)
	err = forEach(ctx, c.people, 4, func(ctx context.Context, person int) (err error) {
		if p.accounts[person], err = p.signUp(ctx, admin, person); err != nil {
			return err
		}
		_, err = admin.create(ctx, "/teams/"+p.team+"/members", object{"team_id": p.team, "user_id": p.userID(person)})
		return err
	})
	if err != nil {
		return err
	}
	return forEach(ctx, channels, 4, func(ctx context.Context, channel int) (err error) {
		p.channels[channel], err = p.createChannel(ctx, channel, c.members[channel])
		return err
	})
}

// createTeam archives one of the two channels that the members of a team join automatically.
func (p *peer) createTeam(ctx context.Context, admin *browser) (err error) {
	p.team, err = admin.create(ctx, "/teams", object{"name": "company", "display_name": "Company", "type": "I"})
	if err != nil {
		return err
	}
	id, err := p.findChannel(ctx, admin, "off-topic")
	if err != nil {
		return err
	}
	return admin.call(ctx, http.MethodDelete, "/channels/"+id, nil, nil)
}

func (p *peer) findChannel(ctx context.Context, b *browser, name string) (string, error) {
	var found struct{ ID string }
	err := b.call(ctx, http.MethodGet, "/teams/"+p.team+"/channels/name/"+name, nil, &found)
	return found.ID, err
}

func (p *peer) createChannel(ctx context.Context, channel int, members []int) (string, error) {
	creator := p.newBrowser(p.accounts[members[0]])
	defer creator.close()
	if channel == everyone {
		return p.findChannel(ctx, creator, "town-square")
	}
	visibility := "O"
	if isPrivate(channel) {
		visibility = "P"
	}
	name := channelName(channel)
	id, err := creator.create(ctx, "/channels",
		object{"team_id": p.team, "name": name, "display_name": name, "type": visibility})
	if err != nil || len(members) == 1 {
		return id, err
	}
	var others []string
	for _, person := range members[1:] {
		others = append(others, p.userID(person))
	}
	return id, creator.call(ctx, http.MethodPost, "/channels/"+id+"/members", object{"user_ids": others}, nil)
}
