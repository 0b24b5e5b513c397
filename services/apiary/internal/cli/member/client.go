// Package member implements the commands that act with a member's key or API token. They add flags
// and terminal output to package sdk.
package member

import (
	"context"
	"math"
	"strings"

	"github.com/apiary-relay/apiary/pkg/nostr"
	"github.com/apiary-relay/apiary/pkg/nostr/kind"
	"github.com/apiary-relay/apiary/pkg/nostr/nip19"
	"github.com/apiary-relay/apiary/pkg/sdk"
	"github.com/apiary-relay/apiary/pkg/sdk/lookup"
	"github.com/apiary-relay/apiary/services/apiary/internal/command"
)

// Client are the subcommands of "apiary client".
type Client struct {
	History historyCmd    `cmd:"" group:"Read messages" help:"Print a channel's latest messages, with edits and reactions applied."`
	Thread  threadCmd     `cmd:"" group:"Read messages" help:"Print the thread that contains a message."`
	Unread  unreadCmd     `cmd:"" group:"Read messages" help:"Count your unread messages and mentions."`
	Read    readCmd       `cmd:"" group:"Read messages" help:"Print the unread messages of a channel or thread, and mark them read."`
	Mark    markCommands  `cmd:"" group:"Read messages" help:"Mark messages read or unread."`
	Search  searchCmd     `cmd:"" group:"Read messages" help:"Search messages, best match first."`
	Feed    feedCmd       `cmd:"" group:"Read messages" help:"Print your mentions and the items that need your action."`
	Saved   savedCommands `cmd:"" group:"Read messages" help:"Save messages for later, with or without a reminder."`

	Send   sendCmd        `cmd:"" group:"Write messages" help:"Send a message to a channel and print its ID."`
	Reply  replyCmd       `cmd:"" group:"Write messages" help:"Reply to a message in its thread."`
	React  reactCmd       `cmd:"" group:"Write messages" help:"React to an event."`
	Edit   editCmd        `cmd:"" group:"Write messages" help:"Edit one of your channel messages."`
	Delete deleteCmd      `cmd:"" group:"Write messages" help:"Delete one of your events, or any event in a channel you administer."`
	Pin    pinCommands    `cmd:"" group:"Write messages" help:"Read and change a channel's pinned events."`
	Canvas canvasCommands `cmd:"" group:"Write messages" help:"Read and write a channel's shared document."`
	Report reportCmd      `cmd:"" group:"Write messages" help:"Report an event to the moderators."`

	Upload   uploadCmd     `cmd:"" group:"Files" help:"Upload a file and print its URL."`
	Download downloadCmd   `cmd:"" group:"Files" help:"Download a file and verify its hash."`
	Media    mediaCommands `cmd:"" group:"Files" help:"Manage uploaded files."`
	Emoji    emojiCommands `cmd:"" group:"Files" help:"Manage the community's custom emoji."`

	Channel channelCommands `cmd:"" group:"Channels and conversations" help:"Manage channels and their members."`
	DM      dmCommands      `cmd:"" group:"Channels and conversations" name:"dm" help:"Manage direct message conversations."`
	Huddle  huddleCommands  `cmd:"" group:"Channels and conversations" help:"List, start and end huddles (voice rooms)."`

	Whoami   whoamiCmd        `cmd:"" group:"Your account" help:"Print your public key, in hex and as npub."`
	Keygen   keygenCmd        `cmd:"" group:"Your account" help:"Create the key file that --key names, unless it exists, and print its public key."`
	Profile  profileCommands  `cmd:"" group:"Your account" help:"Read, search and edit user profiles."`
	Status   statusCommands   `cmd:"" group:"Your account" help:"Read and set a status, such as \"On vacation\"."`
	Presence presenceCommands `cmd:"" group:"Your account" help:"Read and set online status."`
	Notify   notifyCommands   `cmd:"" group:"Your account" name:"notifications" help:"Manage your notification preferences, devices and email address."`
	Token    tokenCmd         `cmd:"" group:"Your account" help:"Manage API tokens and sessions."`
	Join     joinCmd          `cmd:"" group:"Your account" help:"Join the community with an invite link or code."`
	Leave    leaveCmd         `cmd:"" group:"Your account" help:"Leave the community."`

	Invite    inviteCmd        `cmd:"" group:"Members and moderation" help:"Create an invite link for the community. To list or revoke links, use invites."`
	Invites   invitesCommands  `cmd:"" group:"Members and moderation" help:"List and revoke the invites of the community or a channel."`
	Role      roleCmd          `cmd:"" group:"Members and moderation" help:"Change a member's role in the community."`
	Identity  identityCommands `cmd:"" group:"Members and moderation" help:"Replace lost keys, and assign imported authors to members."`
	Offboard  offboardCmd      `cmd:"" group:"Members and moderation" help:"Ban a person who is leaving, and revoke all that acts for them. Shows the consequences first."`
	Ban       banCmd           `cmd:"" group:"Members and moderation" help:"Ban a user from the community."`
	Unban     unbanCmd         `cmd:"" group:"Members and moderation" help:"Lift a ban. After 30 days of a permanent ban, the role and channels do not return."`
	Timeout   timeoutCmd       `cmd:"" group:"Members and moderation" help:"Temporarily prevent a user from posting."`
	Untimeout untimeoutCmd     `cmd:"" group:"Members and moderation" help:"Lift a timeout."`
	Resolve   resolveCmd       `cmd:"" group:"Members and moderation" help:"Resolve a report."`

	Listen    listenCmd    `cmd:"" group:"Nostr events and keys" help:"Print events as they arrive."`
	Publish   publishCmd   `cmd:"" group:"Nostr events and keys" help:"Publish an event and print its ID."`
	Query     queryCmd     `cmd:"" group:"Nostr events and keys" help:"Print stored messages or other events, oldest first."`
	Graph     graphCmd     `cmd:"" group:"Nostr events and keys" help:"Traverse follows, mentions or event references."`
	Ping      pingCmd      `cmd:"" group:"Nostr events and keys" help:"Publish an event and measure its delivery to a second connection."`
	Sign      signCmd      `cmd:"" group:"Nostr events and keys" help:"Print a signed event without publishing it."`
	Attest    attestCmd    `cmd:"" group:"Nostr events and keys" help:"Print an attestation that another key is your agent (NIP-OA)."`
	Revoke    revokeCmd    `cmd:"" group:"Nostr events and keys" help:"Permanently revoke the key of one of your agents in this community. For a token or a session, use token revoke."`
	Authorize authorizeCmd `cmd:"" group:"Nostr events and keys" help:"Print a signed Authorization header for use with curl (NIP-98)."`
}

type whoamiCmd struct {
	command.ClientFlags `embed:""`
}

func (c *whoamiCmd) Run(_ context.Context, env command.Env) error {
	cfg, err := c.Config(env)
	if err != nil {
		return err
	}
	return printPubKey(env, cfg.PubKey())
}

type keygenCmd struct {
	command.KeyFlag `embed:""`
}

func (c *keygenCmd) Run(_ context.Context, env command.Env) error {
	key, err := c.LoadOrCreate(env)
	if err != nil {
		return err
	}
	return printPubKey(env, key.PubKey())
}

// printPubKey prints a key in hex and as npub (NIP-19).
func printPubKey(env command.Env, key nostr.PubKey) error {
	npub, err := nip19.Ref{Type: nip19.PubKey, PubKey: key}.Encode()
	if err != nil {
		return err
	}
	return env.Print(command.Fields{"pubkey": key, "npub": npub}, "%s\n%s", key, npub)
}

// filterFlags select and format events. An event must satisfy every filter flag that is set.
type filterFlags struct {
	Channel command.Channel   `help:"Match events in this channel." env:"-" placeholder:"CHANNEL"`
	Kind    []int             `help:"Match any of these event kinds." env:"-" placeholder:"N"`
	Author  []command.User    `help:"Match any of these authors, by name or public key." env:"-" placeholder:"USER"`
	ID      []command.EventID `name:"id" help:"Match any of these event IDs: 8 or more hex digits, note or nevent." env:"-" placeholder:"ID"`
	Tag     []string          `help:"Match a single-letter tag or buzz-channel. Repeat a name to match any of several values. A value may be an npub, note, nevent or naddr." env:"-" placeholder:"NAME=VALUE" sep:"none"`
	idsFlag `embed:""`
}

func (f *filterFlags) filter() (nostr.Filter, error) {
	var filter nostr.Filter
	for _, kind := range f.Kind {
		if kind < 0 || kind > math.MaxUint16 {
			return filter, command.Usagef("--kind %d is out of range (0 to 65535)", kind)
		}
		filter.Kinds = append(filter.Kinds, nostr.Kind(kind))
	}
	filter.Authors = command.UserKeys(f.Author)
	for _, event := range f.ID {
		filter.IDs = append(filter.IDs, event.ID)
	}
	if f.Channel.ID != "" {
		filter.Tags = []nostr.TagCondition{{Name: 'h', Values: []string{f.Channel.ID}}}
	}
	for _, text := range f.Tag {
		if err := addCondition(&filter, text); err != nil {
			return filter, err
		}
	}
	return filter, nil
}

// addCondition adds a --tag value to the filter. Values with the same tag name are alternatives.
func addCondition(filter *nostr.Filter, text string) error {
	tag, err := parseTag(text)
	if err != nil {
		return err
	}
	code, ok := nostr.TagCode(tag.Key())
	if len(tag) != 2 || !ok {
		return command.Usagef("--tag %q: expected NAME=VALUE, where NAME is one letter or %s", text, nostr.BuzzChannelTag)
	}
	for i := range filter.Tags {
		if c := &filter.Tags[i]; c.Name == code {
			c.Values = append(c.Values, tag[1])
			return nil
		}
	}
	filter.Tags = append(filter.Tags, nostr.TagCondition{Name: code, Values: []string{tag[1]}})
	return nil
}

type listenCmd struct {
	command.ClientFlags `embed:""`
	filterFlags         `embed:""`
	History             int `help:"Number of stored events to print first." default:"0" env:"-"`
}

func (c *listenCmd) Run(ctx context.Context, env command.Env) error {
	filter, err := c.filter()
	if err != nil {
		return err
	}
	_, _, isLink := lookup.InviteLink(c.Relay)
	switch {
	case c.History < 0:
		return command.Usagef("--history must not be negative")
	case strings.HasPrefix(c.Relay, "http") && !isLink:
		return command.Usagef("listen requires a ws:// or wss:// URL in --relay")
	}
	status := "listening on " + c.Location()
	opts := sdk.SubscribeOptions{History: c.History, OnReady: func(bool) {
		env.Notef("%s", status)
		status = "listening again"
	}}
	return c.With(ctx, env, "listen", func(ctx context.Context, relay *sdk.Client) error {
		out := newEventPrinter(env, relay, c.ShowIDs)
		for event, err := range relay.Subscribe(ctx, filter, opts) {
			if err == nil {
				err = out.print(ctx, event)
			}
			if err != nil {
				return err
			}
		}
		return nil
	})
}

type queryCmd struct {
	command.RequestFlags `embed:""`
	filterFlags          `embed:""`
	Search               string `help:"Full-text search terms (NIP-50)." env:"-" placeholder:"TEXT"`
	All                  bool   `help:"Include every event kind. By default only messages are shown, unless --kind, --id or --search is set." env:"-"`
	Limit                int    `help:"Maximum number of events to print." default:"20" env:"-"`
}

// messageKinds are the kinds that query shows by default.
var messageKinds = append(kind.Messages(), nostr.KindText, nostr.KindArticle, nostr.KindMessageEdit)

func (c *queryCmd) queryFilter() (nostr.Filter, error) {
	filter, err := c.filter()
	if err != nil {
		return filter, err
	}
	if c.Limit < 1 {
		return filter, command.Usagef("--limit must be at least 1")
	}
	filter.Limit = new(c.Limit + 1) // see command.Limit
	filter.Search = c.Search
	if !c.All && len(c.Kind) == 0 && len(c.ID) == 0 && c.Search == "" {
		filter.Kinds = messageKinds
	}
	return filter, nil
}

func (c *queryCmd) Run(ctx context.Context, env command.Env) error {
	filter, err := c.queryFilter()
	if err != nil {
		return err
	}
	return c.Do(ctx, env, "query", func(ctx context.Context, relay *sdk.Client) error {
		events, err := sdk.Collect(relay.Events(ctx, filter))
		if err != nil {
			return err
		}
		if len(events) == 0 {
			env.Notef("no matching events are visible to this key")
		}
		events = command.Limit(env, events, c.Limit)
		if !env.JSON { // JSON keeps the relay's order, which is newest first
			sdk.SortChronologically(events)
		}
		return newEventPrinter(env, relay, c.ShowIDs).print(ctx, events...)
	})
}
