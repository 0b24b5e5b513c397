// Package nipsl has the formats and limits of messages that the relay sends later (Buzz's NIP-SL).
//
// A send is one such message. Its author's instruction (kind 30360) holds the signed message, and the relay's status
// (kind 30361) says how the send has ended.
package nipsl

import (
	"encoding/json/jsontext"
	"encoding/json/v2"
	"errors"
	"regexp"
	"strconv"

	"github.com/apiary-relay/apiary/pkg/nostr"
	"github.com/apiary-relay/apiary/pkg/nostr/wire"
)

// Extension is the name in a relay's supported_extensions (NIP-11).
const Extension = "nip-sl"

// The relay's limits. Times are in seconds.
const (
	// MaxDelay is how far ahead a message can be due.
	MaxDelay = 120 * day
	// MaxLag is how far in the past it can be due when it is scheduled.
	MaxLag = 60
	// MaxPending limits an author's pending sends, and also the instructions that remain of ended ones.
	MaxPending = 100
	// ReleaseWindow is how late the relay still posts a message.
	ReleaseWindow = 15 * 60
	// TextRetention is how long the instruction of a send that has failed or was missed remains.
	TextRetention = 7 * day
	// StatusRetention is how long a status or a cancellation remains.
	StatusRetention = 30 * day

	day = 24 * 60 * 60
)

// Clients match these texts.
var (
	ErrMalformed = errors.New("malformed instruction")
	ErrNotBefore = errors.New("malformed not_before")
)

var (
	idForm         = regexp.MustCompile(`^[0-9a-f]{32}$`)
	generationForm = regexp.MustCompile(`^[1-9][0-9]{0,14}$`)
)

// Instruction is what the tags of a kind 30360 say.
type Instruction struct {
	// ID is the d tag.
	ID string
	// Generation starts at 1, and rises by 1 with each change.
	Generation int64
	// NotBefore is when the message is due, in Unix seconds, unless Cancel is set.
	NotBefore int64
	Cancel    bool
}

// Parse reads the tags of an instruction. Its error is ErrMalformed or ErrNotBefore.
func Parse(ev *nostr.Event) (Instruction, error) {
	notBefore, scheduled, err := ev.NotBefore()
	if err != nil {
		return Instruction{}, ErrNotBefore
	}
	values := map[string]string{}
	for _, tag := range ev.Tags {
		_, repeated := values[tag.Key()]
		switch tag.Key() {
		case "d", "generation", "not_before", "alt":
			if !repeated && len(tag) == 2 {
				values[tag.Key()] = tag.Value()
				continue
			}
		}
		return Instruction{}, ErrMalformed
	}
	if !idForm.MatchString(values["d"]) || !generationForm.MatchString(values["generation"]) ||
		scheduled == (ev.Content == "") {
		return Instruction{}, ErrMalformed
	}
	generation, _ := strconv.ParseInt(values["generation"], 10, 64) // its form fits
	return Instruction{ID: values["d"], Generation: generation, NotBefore: notBefore, Cancel: !scheduled}, nil
}

// Message returns the message in an instruction that is no cancellation. It does not verify the signature.
func (in Instruction) Message(ev *nostr.Event) (*nostr.Event, error) {
	const eventMembers = 7
	var members map[string]jsontext.Value
	if json.Unmarshal([]byte(ev.Content), &members) != nil || len(members) != eventMembers {
		return nil, errors.New("the content must be an event with exactly the seven members of NIP-01")
	}
	message, err := wire.DecodeEvent([]byte(ev.Content), wire.DefaultLimits())
	switch {
	case err != nil:
		return nil, err
	case message.PubKey != ev.PubKey:
		return nil, errors.New("it must have the same author as the instruction")
	case message.CreatedAt != in.NotBefore:
		return nil, errors.New("its created_at must equal not_before")
	case message.Kind != nostr.KindChat:
		return nil, errors.New("only kind 9 can be sent later")
	case message.Tags.Count("h") != 1:
		return nil, errors.New("it must have exactly one h tag")
	}
	return message, nil
}

// Descriptor is the member send_later of a relay's NIP-11 document.
type Descriptor struct {
	Version    int              `json:"v"`
	Accepting  bool             `json:"accepting"`
	Kinds      []nostr.Kind     `json:"kinds"`
	Limitation map[string]int64 `json:"limitation"`
}

// Describe returns the descriptor of a relay whose events have at most maxContent bytes of content.
func Describe(maxContent int) *Descriptor {
	return &Descriptor{Version: 1, Accepting: true, Kinds: []nostr.Kind{nostr.KindChat}, Limitation: map[string]int64{
		"max_not_before_delta": MaxDelay, "max_pending": MaxPending, "release_window": ReleaseWindow,
		"text_retention": TextRetention, "status_retention": StatusRetention, "max_content_len": int64(maxContent),
	}}
}
