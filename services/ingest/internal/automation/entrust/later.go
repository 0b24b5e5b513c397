package entrust

import (
	"github.com/apiary-relay/apiary/pkg/nostr"
	"github.com/apiary-relay/apiary/pkg/nostr/nipsl"
)

// signScheduled signs the message in an instruction to send it later, which the session cannot do itself. Whoever
// reads that signature gains nothing, because a channel takes a message only from its author's own connection.
// The command's handler explains an instruction that is not valid.
func (d draft) signScheduled() error {
	if d.event.Kind != nostr.KindSendLater {
		return nil
	}
	in, _ := nipsl.Parse(d.event)
	message, _ := in.Message(d.event)
	if message == nil || message.Sig != (nostr.Sig{}) {
		return nil
	}
	if err := message.Sign(d.key); err != nil {
		return err
	}
	d.event.Content = string(message.AppendJSON(nil))
	return nil
}
