package api

import (
	"errors"
	"fmt"
	"slices"
	"strings"
	"time"
	"unicode"
	"unicode/utf8"
	"uuid"

	"github.com/apiary-relay/apiary/pkg/api/errcode"
	"github.com/apiary-relay/apiary/pkg/nostr"
	"github.com/apiary-relay/apiary/pkg/nostr/blossom"
)

// Operations on bots. A bot belongs to the community, so nobody's departure stops it. Its tokens post in the
// channels that it was added to, and read no messages. A session needs a recent sign-in for every change.
var (
	// CreateBot creates a bot, which is in no channel and has no token.
	CreateBot = define[BotRequest, Bot](Route{
		Pattern: "POST /api/bots", Service: Ingest, Caller: Moderator, MaxBody: 1 << 10,
	})
	// ListBots lists the community's bots by name. Only owners and admins get their tokens and channels, and guests
	// get no bots.
	ListBots = define[Empty, BotList](Route{Pattern: "GET /api/bots", Service: Ingest, Caller: Member})
	// DeleteBot deletes a bot's key and tokens, and removes it from its channels. Its messages stay. Its webhooks and
	// workflows stop until they are moved to another bot.
	DeleteBot = define[BotRef, Empty](Route{Pattern: "DELETE /api/bots/{bot}", Service: Ingest, Caller: Moderator})
	// CreateBotToken creates a token for a bot. The secret in the response cannot be retrieved later. RevokeToken
	// revokes the token. Revoking the calling session suspends it.
	CreateBotToken = define[BotTokenRequest, BotToken](Route{
		Pattern: "POST /api/bots/{bot}/tokens", Service: Ingest, Caller: Moderator, MaxBody: 1 << 10,
	})
	// KeepBotToken records the calling session as the maker of a bot's token, which resumes a suspended token.
	KeepBotToken = define[BotTokenRef, Empty](Route{
		Pattern: "PUT /api/bots/{bot}/tokens/{id}", Service: Ingest, Caller: Moderator,
	})
	// MoveWebhook makes a webhook post as a bot, adds the bot to its channel, and resumes the webhook if it has
	// stopped. Its URL and threads stay. The caller must be an owner or admin of the channel.
	MoveWebhook = define[WebhookMove, Empty](Route{
		Pattern: "PUT /api/webhooks/{id}/bot", Service: Ingest, Caller: Member, MaxBody: 1 << 10,
	})
	// MoveWorkflow is like MoveWebhook for a workflow, and also edits a bot's workflow. Moving another person's
	// workflow deletes its stored secrets, and cancels its unfinished runs.
	MoveWorkflow = define[WorkflowMove, MovedWorkflow](Route{
		Pattern: "PUT /workflows/{id}/bot", Service: Ingest, Caller: Member, MaxBody: 256 << 10, RateLimit: StoredEvents,
	})
)

// Routes of the sending half of Slack's Web API. They take a bot's token, and respond as Slack does.
var (
	// CallSlack calls a method, such as chat.postMessage, with arguments in the query, a form or JSON.
	CallSlack = slackRoute("POST " + SlackPath + "{method}")
	// CallSlackWithGet is CallSlack for the clients that send some methods with GET.
	CallSlackWithGet = slackRoute("GET " + SlackPath + "{method}")
	// UploadSlackFile receives a file at a URL from files.getUploadURLExternal, as the body or in a multipart form.
	UploadSlackFile = defineRaw[Stream, Stream](Route{
		Pattern: "POST " + SlackUploadPath + "{secret}", Service: Gateway, Caller: SecretHolder, Produces: "text/plain",
	})
	// OpenSlackUpload returns for whom an unused upload URL stores its file.
	OpenSlackUpload = define[SlackUpload, SlackUploader](Route{
		Pattern: "POST /internal/slack-uploads/open", Service: Ingest, Caller: Internal, MaxBody: 4 << 10,
	})
	// FinishSlackUpload records the file that an upload URL has received.
	FinishSlackUpload = define[SlackUpload, Empty](Route{
		Pattern: "POST /internal/slack-uploads/finish", Service: Ingest, Caller: Internal, MaxBody: 16 << 10,
	})
)

func slackRoute(pattern string) *Route {
	return defineRaw[Stream, Stream](Route{
		Pattern: pattern, Service: Ingest, Caller: Member, Scopes: []string{ScopeBot}, MaxBody: 512 << 10,
		RateLimit: StoredEvents, Consumes: "application/json", Produces: "application/json",
	})
}

// Paths of Slack's Web API.
const (
	// SlackPath is the path of the base URL to give Slack's libraries.
	SlackPath = "/slack/api/"
	// SlackUploadPath starts the path of an upload URL.
	SlackUploadPath = "/slack/upload/"
)

// SlackFailureHeader has the name of the error in a refusal of Slack's Web API, whose status is 200.
const SlackFailureHeader = "X-Slack-Failure"

// SlackUnsupported explains the error unknown_method.
const SlackUnsupported = "this method is not supported: a bot only sends, and has no events, Socket Mode, modals or " +
	"buttons; to act on messages and commands, use a workflow or an agent"

// Scopes of a bot's token. No other credential has them, and a bot's token has no others.
const (
	// ScopeBot is in every bot's token. It allows posting, attaching files, reacting, pinning, setting a topic and
	// opening conversations, and changing what that token has posted.
	ScopeBot = "bot"
	// ScopeChatWritePublic allows posting and reacting without being a member, in the open channels that allow it.
	ScopeChatWritePublic = "chat:write.public"
	// ScopeChannelsWrite allows creating channels, archiving those, and adding people.
	ScopeChannelsWrite = "channels:write"
	// ScopeUsersLookup allows finding a person by email address.
	ScopeUsersLookup = "users:lookup"
)

// Limits of bots.
const (
	// MaxBots is the maximum number of bots in a community.
	MaxBots = 200
	// MaxBotNameLength is the maximum length of a bot's name, in characters.
	MaxBotNameLength = 64
	// maxBotTokenTTL limits a lifetime that the caller chooses.
	maxBotTokenTTL = 10 * MaxTokenTTL
)

// IsBot reports whether g belongs to a bot's token.
func (g *Grant) IsBot() bool { return g != nil && slices.Contains(g.Scopes, ScopeBot) }

// BotRequest describes a bot to create.
type BotRequest struct {
	// Name is shown as the author of the bot's messages. No member or other bot may have it.
	Name string `json:"name"`
}

// Validate excludes control and format characters, with which a name could hide the badge that follows it.
func (r *BotRequest) Validate() error {
	if r.Name == "" || r.Name != strings.TrimSpace(r.Name) || utf8.RuneCountInString(r.Name) > MaxBotNameLength ||
		strings.ContainsFunc(r.Name, func(r rune) bool { return !unicode.IsGraphic(r) }) {
		return errcode.NameInvalid.Errorf(
			"name must have 1 to %d printable characters, without spaces at its ends", MaxBotNameLength)
	}
	return nil
}

// Bot describes a bot.
type Bot struct {
	PubKey nostr.PubKey `json:"pubkey"`
	Name   string       `json:"name"`
	// Tokens is sorted oldest first.
	Tokens []BotToken `json:"tokens"`
	// Channels holds the bot's channels that the caller can see, by name, and HiddenChannels counts the others.
	// Neither has conversations.
	Channels       []BotChannel `json:"channels,omitempty"`
	HiddenChannels int          `json:"hidden_channels,omitzero"`
}

// BotChannel is a channel that a bot is in.
type BotChannel struct {
	ID   string `json:"id"`
	Name string `json:"name"`
}

// BotList lists bots.
type BotList struct {
	Bots []Bot `json:"bots"`
}

// BotRef selects a bot.
type BotRef struct {
	Bot nostr.PubKey `json:"-" path:"bot"`
}

// BotTokenRequest describes a bot's token to create.
type BotTokenRequest struct {
	BotRef
	// Name describes the token's purpose. It need not be unique.
	Name string `json:"name"`
	// Scopes can have chat:write.public, channels:write and users:lookup. The token always gets the scope bot.
	Scopes []string `json:"scopes,omitempty"`
	// TTLSeconds is the token's lifetime. Without it, the token does not expire.
	TTLSeconds int64 `json:"ttl_secs,omitempty"`
}

// Validate returns an error that describes the first invalid field.
func (r *BotTokenRequest) Validate() error {
	for _, scope := range r.Scopes {
		if !slices.Contains([]string{ScopeBot, ScopeChatWritePublic, ScopeChannelsWrite, ScopeUsersLookup}, scope) {
			return fmt.Errorf("a bot's token cannot have the scope %q; use %s, %s or %s",
				scope, ScopeChatWritePublic, ScopeChannelsWrite, ScopeUsersLookup)
		}
	}
	if r.TTLSeconds < 0 || r.TTLSeconds > int64(maxBotTokenTTL/time.Second) {
		return errors.New("lifetime must be between 1 second and 10 years; omit it for a token that does not expire")
	}
	return CheckTokenName(r.Name)
}

// BotToken describes a bot's token. Times are in Unix seconds.
type BotToken struct {
	ID string `json:"id"`
	// Secret is the credential. The relay returns it only when it creates the token.
	Secret string   `json:"token,omitempty"`
	Name   string   `json:"name"`
	Scopes []string `json:"scopes"`
	// IssuedBy is the person who received the secret. It is absent if that person has been erased.
	IssuedBy nostr.PubKey `json:"issued_by,omitzero"`
	// IssuerLeft is true if that person has lost access. They may still know the secret, so replace the token.
	IssuerLeft bool `json:"issuer_left"`
	// Suspended is true if the session that made the token was revoked. The token is then refused until it is kept.
	Suspended bool  `json:"suspended"`
	CreatedAt int64 `json:"created_at"`
	// ExpiresAt is absent if the token does not expire.
	ExpiresAt int64 `json:"expires_at,omitempty"`
	// LastUsedAt is accurate to a minute. It is absent if the token was never used.
	LastUsedAt int64 `json:"last_used_at,omitempty"`
	// LastProblem says why the latest request that failed was refused, or what its message lost. It has no name or
	// text of a private channel. A later success does not clear it.
	LastProblem   string `json:"last_problem,omitempty"`
	LastProblemAt int64  `json:"last_problem_at,omitzero"`
}

// BotTokenRef selects a bot's token.
type BotTokenRef struct {
	BotRef
	ID string `json:"-" path:"id"`
}

// WebhookMove selects a webhook and the bot that takes it over.
type WebhookMove struct {
	ID  uuid.UUID    `json:"-" path:"id"`
	Bot nostr.PubKey `json:"bot"`
}

// WorkflowMove selects a workflow and the bot that takes it over, or already has it.
type WorkflowMove struct {
	ID  uuid.UUID    `json:"-" path:"id"`
	Bot nostr.PubKey `json:"bot"`
	// Source replaces the workflow's YAML, unless it is empty.
	Source string `json:"source,omitempty"`
	// Revision, if set, is the ID of the definition that the caller has read. The move fails if that was replaced.
	Revision nostr.ID `json:"revision,omitzero"`
	// RotateSecrets replaces the secret of the workflow's URL and the key that signs its requests.
	RotateSecrets bool `json:"rotate_secrets,omitempty"`
}

// MovedWorkflow is the result of MoveWorkflow. A secret is present only if the call has generated it.
type MovedWorkflow struct {
	// Revision is the ID of the bot's definition, a kind 30620 event.
	Revision      nostr.ID `json:"revision"`
	WebhookSecret string   `json:"webhook_secret,omitempty"`
	SigningSecret string   `json:"signing_secret,omitempty"`
	Warning       string   `json:"warning,omitempty"`
}

// SlackUpload selects an upload URL.
type SlackUpload struct {
	Secret string              `json:"secret"`
	File   *blossom.Descriptor `json:"file,omitempty"`
}

// SlackUploader is the bot and the token that asked for an upload URL.
type SlackUploader struct {
	Bot        nostr.PubKey `json:"bot"`
	Credential string       `json:"credential"`
}
