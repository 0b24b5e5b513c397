package e2e_test

import (
	"time"

	"github.com/stretchr/testify/require"

	"github.com/apiary-relay/apiary/pkg/api"
	"github.com/apiary-relay/apiary/pkg/sdk"
)

// remind gives Sam a reminder, makes it due, and waits until its notifications are queued.
func (f *notifyFixture) remind() sdk.Saved {
	f.Helper()
	saved, err := f.sam.Save(f.Context(), f.say("the secret plan").ID, "a secret note", time.Now().Add(time.Hour))
	require.NoError(f, err)
	f.await(`WITH r AS (UPDATE ingest.reminders SET due_at = 1 WHERE community_id = ` + ofCommunity + `) SELECT true`)
	f.await(`SELECT NOT EXISTS (SELECT FROM ingest.reminders WHERE community_id = ` + ofCommunity + `)`)
	f.c.Settle(f, f.host)
	return saved
}

func (f *notifyFixture) finish(saved sdk.Saved) {
	f.Helper()
	require.NoError(f, errOf(f.sam.FinishSaved(f.Context(), saved.ID)))
}

func testPushReminders(f *notifyFixture) {
	const text = "Reminder: Something that you saved is due."
	others := newDevice(f.T)
	f.must(api.AddDevice.Call(f.Context(), f.owner, others.subscription))
	f.setLevel(hall, api.LevelNone)
	f.remind()
	f.requirePushes(text)
	require.Empty(f, others.take())

	// A push waits while the user is active, and is checked again when it is sent.
	for _, step := range []struct {
		meanwhile func(sdk.Saved)
		want      []string
	}{
		{func(sdk.Saved) {}, []string{text}},
		{f.finish, nil},
		{func(sdk.Saved) { f.report(true) }, nil},
		{func(sdk.Saved) { f.c.RemoveMember(f, f.host, user(f.T, "sam")) }, nil},
	} {
		f.report(true)
		step.meanwhile(f.remind())
		f.skipAhead("push")
		f.requirePushes(step.want...)
	}
}

func testEmailReminders(f *emailFixture) {
	f.must(api.VerifyEmail.Call(f.Context(), f.sam, api.EmailVerification{Code: f.requestCode("sam@example.com")}))
	f.remind()
	digest := f.one("digest")
	require.Equal(f, "Reminder from "+f.host, digest.Get("Subject"))
	require.Contains(f, digest.body, "http://"+f.host+"/#/saved")
	require.NotContains(f, digest.body, "secret")

	f.remind()
	f.mention("hello")
	require.Regexp(f, `(?s)/#/saved.*> hello`, f.one("digest").body)

	f.finish(f.remind())
	require.Empty(f, f.deliver("digest"))
}
