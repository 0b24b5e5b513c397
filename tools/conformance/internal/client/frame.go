package client

import (
	"bytes"
	"encoding/json"
	"errors"
	"fmt"

	"github.com/apiary-relay/apiary/pkg/nostr"
)

// Labels of the frames that a relay sends.
const (
	LabelEvent  = "EVENT"
	LabelOK     = "OK"
	LabelEOSE   = "EOSE"
	LabelClosed = "CLOSED"
	LabelNotice = "NOTICE"
	LabelAuth   = "AUTH"
	LabelCount  = "COUNT"
	LabelNegMsg = "NEG-MSG"
	LabelNegErr = "NEG-ERR"
)

// Frame is a frame received from the relay. Label determines which fields are set.
type Frame struct {
	// Raw is the frame exactly as received.
	Raw []byte
	// Label is the first element, empty if it could not be read.
	Label string
	// Sub is the subscription or query ID of EVENT, EOSE, CLOSED, COUNT, NEG-MSG and NEG-ERR.
	Sub string
	// Event is the payload of an EVENT.
	Event *nostr.Event
	// ID is the event ID in OK.
	ID string
	// Accepted is the verdict of OK.
	Accepted bool
	// Message is the text of an OK, CLOSED, NOTICE or NEG-ERR, the challenge of an AUTH, or the
	// payload of a NEG-MSG.
	Message string
	// Hints are the NIP-67 hints of an EOSE.
	Hints []string
	// Count is the payload of a COUNT.
	Count CountResult
	// Malformed is the decoding error, if any. Fields decoded before the error are still set.
	Malformed error
}

// CountResult is the object of a COUNT frame (NIP-45).
type CountResult struct {
	Count       *int64 `json:"count"`
	Approximate bool   `json:"approximate"`
	HLL         string `json:"hll"`
}

// String returns an excerpt of the frame.
func (f *Frame) String() string { return Excerpt(f.Raw) }

// Excerpt truncates b for display.
func Excerpt(b []byte) string {
	const maxLen = 480
	if len(b) <= maxLen {
		return string(b)
	}
	return fmt.Sprintf("%s… (%d bytes)", bytes.ToValidUTF8(b[:maxLen], nil), len(b))
}

// decoders maps each label to a decoder for the remaining elements.
var decoders = map[string]func(*Frame, []json.RawMessage) error{
	LabelEvent: func(f *Frame, e []json.RawMessage) error {
		if err := decodeElements(e, &f.Sub, nil); err != nil {
			return err
		}
		var err error
		f.Event, err = DecodeEvent(e[1])
		return err
	},
	LabelOK:     func(f *Frame, e []json.RawMessage) error { return decodeElements(e, &f.ID, &f.Accepted, &f.Message) },
	LabelClosed: func(f *Frame, e []json.RawMessage) error { return decodeElements(e, &f.Sub, &f.Message) },
	LabelNotice: func(f *Frame, e []json.RawMessage) error { return decodeElements(e, &f.Message) },
	LabelAuth:   func(f *Frame, e []json.RawMessage) error { return decodeElements(e, &f.Message) },
	LabelCount: func(f *Frame, e []json.RawMessage) error {
		err := decodeElements(e, &f.Sub, &f.Count)
		if err == nil && f.Count.Count == nil {
			err = errors.New("the count is missing")
		}
		return err
	},
	LabelEOSE: func(f *Frame, e []json.RawMessage) error {
		if len(e) == 2 {
			return decodeElements(e, &f.Sub, &f.Hints)
		}
		return decodeElements(e, &f.Sub)
	},
	LabelNegMsg: func(f *Frame, e []json.RawMessage) error { return decodeElements(e, &f.Sub, &f.Message) },
	LabelNegErr: func(f *Frame, e []json.RawMessage) error {
		if len(e) > 2 { // NIP-77 allows a trailing maximum record count
			e = e[:2]
		}
		return decodeElements(e, &f.Sub, &f.Message)
	},
}

// decodeElements decodes each element into the corresponding dst, skipping nil entries.
func decodeElements(elements []json.RawMessage, dst ...any) error {
	if len(elements) != len(dst) {
		return fmt.Errorf("got %d elements after the label, want %d", len(elements), len(dst))
	}
	for i, d := range dst {
		if d == nil {
			continue
		}
		if string(elements[i]) == "null" {
			return fmt.Errorf("element %d is null", i+1)
		}
		if err := json.Unmarshal(elements[i], d); err != nil {
			return fmt.Errorf("element %d: %w", i+1, err)
		}
	}
	return nil
}

// Decode decodes a relay frame. Errors are reported in Frame.Malformed.
func Decode(raw []byte) Frame {
	f := Frame{Raw: raw}
	var elements []json.RawMessage
	if err := json.Unmarshal(raw, &elements); err != nil {
		f.Malformed = fmt.Errorf("not a JSON array: %w", err)
		return f
	}
	if len(elements) == 0 || json.Unmarshal(elements[0], &f.Label) != nil {
		f.Malformed = errors.New("no label")
		return f
	}
	decode, known := decoders[f.Label]
	if !known {
		f.Malformed = fmt.Errorf("unknown label %q", f.Label)
		return f
	}
	if err := decode(&f, elements[1:]); err != nil {
		f.Malformed = fmt.Errorf("%s: %w", f.Label, err)
	}
	return f
}

// DecodeEvent decodes an event object. It requires all seven fields but does not verify the ID or
// signature.
func DecodeEvent(raw []byte) (*nostr.Event, error) {
	var w struct {
		ID        *nostr.ID     `json:"id"`
		PubKey    *nostr.PubKey `json:"pubkey"`
		CreatedAt *int64        `json:"created_at"`
		Kind      *nostr.Kind   `json:"kind"`
		Tags      *[]nostr.Tag  `json:"tags"`
		Content   *string       `json:"content"`
		Sig       *string       `json:"sig"`
	}
	if err := json.Unmarshal(raw, &w); err != nil {
		return nil, fmt.Errorf("event: %w", err)
	}
	if w.ID == nil || w.PubKey == nil || w.CreatedAt == nil || w.Kind == nil || w.Tags == nil ||
		w.Content == nil || w.Sig == nil {
		return nil, errors.New("event: a field is missing")
	}
	sig, err := nostr.ParseSig(*w.Sig)
	if err != nil {
		return nil, fmt.Errorf("event: sig: %w", err)
	}
	return &nostr.Event{
		ID: *w.ID, PubKey: *w.PubKey, CreatedAt: *w.CreatedAt, Kind: *w.Kind,
		Tags: *w.Tags, Content: *w.Content, Sig: sig,
	}, nil
}
