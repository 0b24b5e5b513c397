package notify

import (
	"encoding/json"
	"log/slog"
	"slices"
	"strings"
	"testing"
	"testing/synctest"
	"time"
	"unicode"
	"unicode/utf8"

	"github.com/stretchr/testify/require"
	"go.opentelemetry.io/otel/metric/noop"

	"github.com/apiary-relay/apiary/pkg/api"
	"github.com/apiary-relay/apiary/pkg/model/tenant"
	"github.com/apiary-relay/apiary/pkg/nostr"
	"github.com/apiary-relay/apiary/pkg/platform/limit"
	"github.com/apiary-relay/apiary/services/workflow/internal/mailer"
)

func TestBudgets_ChargeOnlyTheAuthorOfAFlood(t *testing.T) {
	b := newBudgets(nil)
	now := time.Now()
	flood := budget{community: 1, quotaOwner: nostr.PubKey{1}, bulk: true}
	announcements := 0
	for ; b.charge(flood, now); announcements++ {
		var delay time.Duration
		for range maxRecipients {
			delay = b.spend(flood, now)
		}
		require.Equal(t, announcements > 0, delay > time.Second, "only the first announcement goes out at once")
	}
	require.Equal(t, 3, announcements)
	for _, key := range []budget{
		{1, flood.quotaOwner, false, false}, {1, nostr.PubKey{2}, true, false}, {2, flood.quotaOwner, true, false},
	} {
		require.True(t, b.charge(key, now), key)
		require.Zero(t, b.spend(key, now), key)
	}
	require.True(t, b.charge(flood, now.Add(time.Hour)))
}

func TestRouter_BoundsTheJobsBetweenTwoUsers(t *testing.T) {
	s, err := New(Config{}, Deps{Log: slog.New(slog.DiscardHandler), Meter: noop.Meter{}})
	require.NoError(t, err)
	deliver := func(quotaOwner, user nostr.PubKey, messages int) (jobs int) {
		r := &router{Service: s, community: 1}
		to := &recipient{subscriber: subscriber{PubKey: user[:], Devices: make([]string, api.MaxDevices)}, Reasons: mentioned}
		for range messages {
			r.deliver(t.Context(), subject{}, to, budget{community: 1, quotaOwner: quotaOwner})
		}
		return len(r.inserts)
	}
	flooder, user, other := nostr.PubKey{1}, nostr.PubKey{2}, nostr.PubKey{3}
	require.Less(t, deliver(flooder, user, authorBurst), 3000)
	require.Equal(t, api.MaxDevices, deliver(other, user, 1))
	require.Equal(t, api.MaxDevices, deliver(flooder, other, 1))
}

// fillSlots takes push slots for different users until one is refused.
func fillSlots(s *limit.Shares, community tenant.ID, host string, isMember bool) (releases []func()) {
	for {
		job := pushArgs{Community: community, User: nostr.PubKey{byte(len(releases))}, NonMember: !isMember}
		slot, refusal := s.TryAcquire(pushQuotaOwner(job, host), 1)
		if refusal != nil {
			return releases
		}
		releases = append(releases, slot.Release)
	}
}

func TestSlots_LeaveRoomBesideAProviderThatHangs(t *testing.T) {
	s := limit.NewShares(nil, "", sendPolicy)
	hanging := fillSlots(s, 1, "a", true)
	require.Len(t, hanging, maxHostSends)
	require.Empty(t, fillSlots(s, 2, "a", true))
	require.Len(t, fillSlots(s, 2, "b", true), maxSends-maxHostSends)
	require.Empty(t, fillSlots(s, 3, "c", true), "routing needs the remaining workers")
	hanging[0]()
	require.Len(t, fillSlots(s, 3, "c", true), 1)
}

func TestSlots_LeaveRoomForMembers(t *testing.T) {
	s := limit.NewShares(nil, "", sendPolicy)
	require.NotEmpty(t, fillSlots(s, 1, "a", false))
	require.Empty(t, fillSlots(s, 1, "b", false))
	require.NotEmpty(t, fillSlots(s, 1, "b", true))
}

func TestPushSlot_LetsOnlyAnAnnouncementWait(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		s := &Service{sends: limit.NewShares(nil, "", sendPolicy)}
		releases := fillSlots(s.sends, 1, "a", true)
		acquire := func(why reasons) error {
			_, err := s.pushSlot(t.Context(), pushArgs{Community: 1, User: nostr.PubKey{255}, Reasons: why}, "a")
			return err
		}
		require.ErrorIs(t, acquire(inAudience), errBusy)
		time.AfterFunc(announcementWait/2, releases[0])
		require.ErrorIs(t, acquire(mentioned), errBusy)
		require.NoError(t, acquire(inAudience))
	})
}

func TestParseRetryAfter(t *testing.T) {
	now := time.Date(2030, 1, 1, 0, 0, 0, 0, time.UTC)
	for value, want := range map[string]time.Duration{
		"120": 2 * time.Minute, "Tue, 01 Jan 2030 01:00:00 GMT": time.Hour, "4000000000": maxAge,
		"": 0, "-1": 0, "soon": 0, "Mon, 01 Jan 2001 00:00:00 GMT": 0,
	} {
		require.Equal(t, want, parseRetryAfter(value, now), value)
	}
}

func TestPreferences_SilentFollowsTheTimeZone(t *testing.T) {
	var p api.Preferences
	night := api.QuietHours{Start: "22:00", End: "07:00", TimeZone: "Europe/Berlin"}
	require.NoError(t, p.Apply(api.PreferencesChange{QuietHours: &night}, time.Now()))
	for utc, want := range map[string]bool{
		"2030-01-01 20:59:00": false, "2030-01-01 21:00:00": true, "2030-01-02 05:59:00": true, "2030-01-02 06:00:00": false,
		"2030-07-01 20:00:00": true, "2030-07-02 05:00:00": false,
	} {
		now, err := time.Parse(time.DateTime, utc)
		require.NoError(t, err)
		require.Equal(t, want, p.Silent(now), utc)
	}
}

func TestPreferences_RejectInvalidChanges(t *testing.T) {
	for _, change := range []string{
		`{"channels":{"a b":"all"}}`, `{"channels":{"a":"some"}}`, `{"keywords":["x"]}`, `{"keywords":["a\u0000b"]}`,
		`{"paused_until":99999999999}`, `{"quiet_hours":{"start":"7:00","end":"09:00","time_zone":"UTC"}}`,
		`{"quiet_hours":{"start":"07:00","end":"09:00"}}`,
		`{"quiet_hours":{"start":"07:00","end":"07:00","time_zone":"UTC"}}`,
	} {
		var c api.PreferencesChange
		require.NoError(t, json.Unmarshal([]byte(change), &c))
		require.Error(t, new(api.Preferences).Apply(c, time.Now()), change)
	}
}

func TestHasKeyword_MatchesWholeWords(t *testing.T) {
	for text, want := range map[string]bool{
		"an outage.": true, "outages, then an outage": true, "use c++20": true, "服务故障了": true,
		"outages": false, "éoutage": false, "abc++": false, "": false,
	} {
		require.Equal(t, want, api.HasKeyword(text, []string{"outage", "c++", "故障"}), text)
	}
}

func FuzzTerms_IncludeThoseOfAMatchingKeyword(f *testing.F) {
	for _, keyword := range []string{"c++", "故障", "café", "сбой", "on call", "🔥🔥", ":)"} {
		f.Add("use c++20: 服务故障了, «сбой» au café—on call🔥🔥 :)", keyword)
	}
	f.Fuzz(func(t *testing.T, text, keyword string) {
		if keyword != "" && utf8.ValidString(keyword) && api.HasKeyword(text, []string{keyword}) {
			require.Contains(t, slices.AppendSeq([]string{""}, api.Terms(text)), api.KeywordTerm(keyword))
		}
	})
}

func TestHasKeyword_GivesUpOnAKeywordThatFillsTheText(t *testing.T) {
	flood := strings.Repeat("a", 10_000) + " aa outage"
	require.False(t, api.HasKeyword(flood, []string{"aa"}))
	require.True(t, api.HasKeyword(flood, []string{"aa", "outage"}))
	require.True(t, api.HasKeyword(strings.Repeat("said ", 100)+"ai", []string{"ai"}))
}

func TestMailer_RejectsUnsafeSettings(t *testing.T) {
	for _, url := range []string{
		"smtp+plain://me:hunter2@mail", "http://me:hunter2@mail", "mail:25",
		"smtp://me:hunter2@mail:0", "smtp://me:hunter2/@m", "smtp://mail?helo=a%0d%0aDATA", "smtp://mail?tls=no",
	} {
		_, err := mailer.New(url, "a@example.com")
		require.Error(t, err, url)
		require.NotContains(t, err.Error(), "hunter2")
	}
	_, err := mailer.New("smtps://mail", "")
	require.ErrorContains(t, err, "smtp-from")
}

func FuzzOneLine(f *testing.F) {
	f.Add(" a\r\n\u2028b\x00\u202e \xff" + strings.Repeat("é", 20))
	f.Fuzz(func(t *testing.T, text string) {
		line := oneLine(text, 10)
		require.True(t, utf8.ValidString(line))
		require.LessOrEqual(t, utf8.RuneCountInString(line), 10)
		require.False(t, strings.ContainsFunc(line, func(r rune) bool {
			return unicode.In(r, unicode.Cc, unicode.Zl, unicode.Zp, unicode.Bidi_Control)
		}))
	})
}

func TestWithoutMarkup_KeepsCodeAsTyped(t *testing.T) {
	for text, want := range map[string]string{
		"**Ship** `a**b` ~~now~~, see [this](https://example.com)": "Ship a**b now, see this",
		"```go\nx := 1\n```": "\nx := 1\n",
		`__init__.py C:\temp\*.log 2 ** 8 ** 2 list[0](arg)`: `__init__.py C:\temp\*.log 2 ** 8 ** 2 list[0](arg)`,
	} {
		require.Equal(t, want, withoutMarkup(text))
	}
}
