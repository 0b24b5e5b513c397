package apiary_test

import (
	"testing"

	"github.com/nats-io/nats.go"
	"github.com/nats-io/nkeys"
	"github.com/stretchr/testify/require"

	"github.com/apiary-relay/apiary/pkg/bus/subject"
	"github.com/apiary-relay/apiary/pkg/serviceauth"
	"github.com/apiary-relay/apiary/pkg/testkit/bustest"
	"github.com/apiary-relay/apiary/services/apiary"
)

func TestNATSUsers_RestrictSubjects(t *testing.T) {
	keys := serviceauth.NewKeyring(apiary.Callers()...)
	server := bustest.New(t, bustest.Listening(), bustest.Configured("authorization {\n"+apiary.NATSUsers(keys)+"}"))
	_, err := nats.Connect(server.URL())
	require.ErrorContains(t, err, "Authorization Violation")

	for _, tc := range []struct{ publish, subscribe, allowed string }{
		{publish: subject.Events(0), allowed: "ingest"},
		{publish: subject.Control(1), allowed: "ingest"},
		{publish: "$JS.API.CONSUMER.CREATE.EVENTS.name", allowed: "fanout"},
		{publish: "$JS.API.STREAM.MSG.GET.EVENTS"},
		{publish: "$JS.API.STREAM.DELETE.EVENTS"},
		{subscribe: subject.AllEvents},
		{subscribe: subject.Inbox("fanout") + ".>", allowed: "fanout"},
	} {
		for _, d := range apiary.Services(&apiary.Config{}) {
			pair, err := nkeys.FromRawSeed(nkeys.PrefixByteUser, serviceauth.Seed(keys[d.Name], "nats"))
			require.NoError(t, err)
			public, err := pair.PublicKey()
			require.NoError(t, err)
			conn, err := nats.Connect(server.URL(), nats.Nkey(public, pair.Sign),
				nats.ErrorHandler(func(*nats.Conn, *nats.Subscription, error) {}))
			require.NoError(t, err)
			if tc.publish != "" {
				err = conn.Publish(tc.publish, nil)
			} else {
				_, err = conn.SubscribeSync(tc.subscribe)
			}
			require.NoError(t, err)
			require.NoError(t, conn.Flush())
			require.Equal(t, d.Name == tc.allowed, conn.LastError() == nil, "%s: %+v", d.Name, tc)
			conn.Close()
		}
	}
}
