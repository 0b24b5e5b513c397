package slack

import (
	"fmt"
	"maps"
	"slices"
	"strings"

	"github.com/apiary-relay/apiary/pkg/nostr"
	"github.com/apiary-relay/apiary/pkg/nostr/wire"
)

// maxLosses is the number of losses that an error describes.
const maxLosses = 5

// Reasons for the report.
const (
	reasonNotice         = "a notice from Slack, such as a join or a topic change"
	reasonHidden         = "deleted in Slack, or an earlier version of an edited message"
	reasonEmpty          = "it has no text and no files"
	reasonRemoved        = "an earlier import covers it, so it counts as removed here; --backfill adds it"
	reasonNoTimestamp    = "it has no valid ts"
	reasonSameTimestamp  = "another message has the same ts"
	reasonMalformed      = "it is not a valid JSON object"
	reasonTooLarge       = "it is larger than 4 MiB"
	reasonNoID           = "it has no valid ID"
	reasonTooManyMembers = "the channel has more than 40,000 members"
	reasonUnlisted       = "the export does not say who could read it"
	reasonCanvas         = "it has the comments on a canvas or a list"
	reasonUnsafe         = "its name is unsafe, or it is not a regular file"
	reasonRepeatedName   = "an earlier entry has the same name"
	reasonOutside        = "it is not in the folder that has users.json"
	reasonRenamed        = "its name is not of the form YYYY-MM-DD.json"
	reasonChecksum       = "it is damaged"
	reasonIncomplete     = "it is not a complete JSON array, and was read up to the error"
)

// losses records the causes for which a whole file, folder or channel lacks its messages.
type losses struct {
	first []string
	count int
}

func (l *losses) lose(format string, args ...any) {
	l.count++
	if len(l.first) < maxLosses {
		l.first = append(l.first, fmt.Sprintf(format, args...))
	}
}

// skipEntry reports an entry of the archive that cannot be read, or not to its end.
func (x *Export) skipEntry(name, reason string) {
	x.skip("entries", cleanName(name), reason)
	if mayHaveMessages(strings.ReplaceAll(name, `\`, "/")) {
		x.lose("entry %q: %s", cleanName(name), reason)
	}
}

// outcome counts the messages of one channel.
type outcome struct {
	name string
	// The counts are of kind 9 events.
	written, known, rejected int64
	// refusal is the relay's reason for not accepting the channel, if any.
	refusal string
	// days is as in Coverage.
	days map[string]timestamp
}

// ChannelRefused records that the relay did not accept the channel with the ID h, which Write wrote.
func (im *Import) ChannelRefused(h, reason string) {
	im.Skip("channels", h, reason)
	if o := im.outcomes[h]; o != nil {
		o.refusal = reason
	}
}

// EventRejected records that the relay did not accept an event that Write wrote.
func (im *Import) EventRejected(raw []byte) {
	ev, err := wire.DecodeEvent(raw, wire.Limits{})
	if err != nil || ev.Kind != nostr.KindChat {
		return
	}
	if h, _ := ev.Tags.First("h"); im.outcomes[h] != nil {
		im.outcomes[h].rejected++
	}
}

// CheckComplete returns an error if a file, folder or channel of the export ended up without its
// messages. Single messages that were skipped do not count, nor does a channel that was deleted here.
func (im *Import) CheckComplete() error {
	all := losses{slices.Clone(im.Export.first), im.Export.count}
	for _, h := range slices.Sorted(maps.Keys(im.outcomes)) {
		switch o := im.outcomes[h]; {
		case o.written == 0, o.rejected < o.written:
		case strings.Contains(o.refusal, "deleted here"), strings.Contains(o.refusal, "removed here"):
		case o.refusal != "":
			all.lose("the relay refused channel %q: %s", o.name, o.refusal)
		case o.known == 0:
			all.lose("the relay rejected every message of channel %q", o.name)
		}
	}
	if all.count == 0 {
		return nil
	}
	if all.count > maxLosses {
		all.first = append(all.first, fmt.Sprintf("and %d more", all.count-maxLosses))
	}
	return fmt.Errorf("messages are missing: %s", strings.Join(all.first, "; "))
}
