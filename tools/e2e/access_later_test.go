package e2e_test

import (
	"strconv"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/apiary-relay/apiary/pkg/nostr"
	"github.com/apiary-relay/apiary/pkg/testkit/nostrtest"
)

// pendingSend has the author schedule a message for tomorrow.
func (mx *accessMatrix) pendingSend() scopedEvent {
	mx.Helper()
	due := time.Now().Unix() + 86400
	message := mx.clients["author"].Sign(nostrtest.Kind(nostr.KindChat), nostrtest.Channel(mx.open),
		nostrtest.Content(searchWord), nostrtest.CreatedAt(due))
	return scopedEvent{Event: mx.clients["author"].MustPublish(nostrtest.Kind(nostr.KindSendLater),
		nostrtest.Content(string(nostrtest.Raw(message))), nostrtest.Tag("d", newSendID()),
		nostrtest.Tag("generation", "1"), nostrtest.Tag("not_before", strconv.FormatInt(due, 10)))}
}

// failSend stops the send of pendingSend, which keeps its instruction, and returns its status.
func (mx *accessMatrix) failSend() scopedEvent {
	mx.Helper()
	statuses := mx.clients["author"].Subscribe(kindAddressedTo(nostr.KindSendLaterStatus, user(mx.T, "author")))
	defer statuses.Close()
	author := nostrtest.PubKey(user(mx.T, "author"))
	_, err := mx.c.DB().Exec(mx.Context(), `UPDATE ingest.scheduled_sends SET release_at = 0 WHERE pubkey = $1`, author[:])
	require.NoError(mx, err)
	return scopedEvent{Event: statuses.Next()}
}
