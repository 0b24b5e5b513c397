package policy

import (
	"strings"

	"github.com/apiary-relay/apiary/pkg/nostr"
	"github.com/apiary-relay/apiary/pkg/nostr/blossom"
	"github.com/apiary-relay/apiary/pkg/nostr/kind"
)

// Mention is the way in which an event refers to a file.
type Mention uint8

const (
	// Linked is a URL anywhere in the event. It shares a file only if the author uploaded it, so that
	// pasting a link to a private file does not publish it.
	Linked Mention = iota + 1
	// Attached is an imeta tag of a channel message. It shares any file that the author can read.
	Attached
)

// MentionedFiles returns the files whose URLs occur in ev, each as Linked, or nil if there are
// none. It omits events that must not share files: reposts, which repeat someone else's text, and
// kinds that not every reader of their channel or community receives.
func MentionedFiles(ev *nostr.Event) map[blossom.Hash]Mention {
	rules := kind.Of(ev.Kind)
	if rules.Readers != kind.Public || ev.Kind == nostr.KindRepost || ev.Kind == nostr.KindGenericRepost {
		return nil
	}
	files := addLinks(nil, ev.Content)
	for _, tag := range ev.Tags {
		// Using a custom emoji (NIP-30) in a private channel must not hide it from other channels. Using one in a
		// status must not publish a private file, at which another member has pointed the emoji's name.
		if tag.Key() == "emoji" && (rules.Scope != kind.Global || ev.Kind == nostr.KindUserStatus) {
			continue
		}
		for _, value := range tag {
			files = addLinks(files, value)
		}
	}
	return files
}

// addLinks adds each hash that follows a slash in text. It allocates files if necessary.
func addLinks(files map[blossom.Hash]Mention, text string) map[blossom.Hash]Mention {
	const digits = 2 * len(blossom.Hash{})
	for {
		_, text, _ = strings.Cut(text, "/")
		if len(text) < digits {
			return files
		}
		if hash, err := blossom.ParseHash(text[:digits]); err == nil {
			if files == nil {
				files = map[blossom.Hash]Mention{}
			}
			files[hash] = Linked
		}
	}
}

// parseFiles sets ve.Files. It must run after parseAttachments.
func (ve *ValidatedEvent) parseFiles() {
	ve.Files = MentionedFiles(ve.Event)
	for _, a := range ve.Attachments {
		for _, link := range a.Links {
			if ve.Files[link.Hash] == Linked {
				ve.Files[link.Hash] = Attached
			}
		}
	}
}

// FileReader returns the key whose access to files applies to ve, or false if ve has only the access
// of an anonymous reader.
//
// It is never the user behind a workflow, whose messages can contain text that others chose. Nor is
// it the author of a forwarded channel event: the sender could have captured the event in a private
// channel, and then created an open channel with the same ID.
func (ve *ValidatedEvent) FileReader() (nostr.PubKey, bool) {
	if ve.Import == nil && ve.Forwarded && ve.Channel != "" {
		return nostr.PubKey{}, false
	}
	if by := kind.BylineOf(ve.Event); by.Mark == kind.AssistantTag { // it attaches only what its person can
		return by.Person, true
	}
	return ve.Event.PubKey, true
}

// SharedFiles returns the files that the readers of an accepted event may download.
func (ve *ValidatedEvent) SharedFiles(st *State) []blossom.Hash {
	var shared []blossom.Hash
	for hash, mention := range ve.Files {
		blob, stored := st.Blobs[BlobKey{ve.Key(), hash}]
		// Only an import may attach a file before it is uploaded. A client could otherwise claim a
		// hash, and wait for someone to upload the file for a private channel.
		awaited := !stored && ve.Import != nil
		if blob.Uploaded || mention == Attached && (blob.Readable || awaited) {
			shared = append(shared, hash)
		}
	}
	return shared
}

// ConfinesFiles reports whether the files that ve shares become channel files, which the hash alone
// no longer opens. A command does not confine a channel's picture, because the picture stays in use
// after the command has expired.
func (ve *ValidatedEvent) ConfinesFiles() bool { return ve.Channel != "" && !kind.IsCommand(ve.Event) }
