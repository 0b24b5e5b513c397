package admin_test

import (
	"strconv"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/apiary-relay/apiary/pkg/nostr"
	"github.com/apiary-relay/apiary/pkg/testkit/nostrtest"
	"github.com/apiary-relay/apiary/services/ingest/internal/admin/moderation"
	"github.com/apiary-relay/apiary/services/ingest/internal/storetest"
)

func TestParse_ModerationCommands(t *testing.T) {
	bob, report := nostrtest.PubKey("bob"), nostr.ID{31: 1}
	p, about := nostrtest.Tag("p", bob.String()), nostrtest.Tag("report", report.String())
	tag := nostrtest.Tag
	in := func(d time.Duration) (int64, nostrtest.Option) {
		at := nostrtest.Epoch + int64(d/time.Second)
		return at, tag("expiration", strconv.FormatInt(at, 10))
	}
	hour, inAnHour := in(time.Hour)
	year, inAYear := in(365 * 24 * time.Hour)
	_, later := in(365*24*time.Hour + time.Second)
	for _, c := range []struct {
		name string
		kind nostr.Kind
		opts []nostrtest.Option
		want any
		msg  string
	}{
		{"ban", 9040, []nostrtest.Option{p}, &moderation.Sanction{Target: bob}, ""},
		{
			"temporary ban", 9040,
			[]nostrtest.Option{p, inAnHour, tag("reason", "rude")},
			&moderation.Sanction{Target: bob, Reason: "rude", Until: hour}, "",
		},
		{"ban without target", 9040, nil, nil, "missing or invalid p tag"},
		{
			"reason too long", 9040,
			[]nostrtest.Option{p, tag("reason", strings.Repeat("x", 1025))},
			nil,
			"reason must be text of at most 1024 bytes",
		},
		{
			"reason with NUL", 9040,
			[]nostrtest.Option{p, tag("reason", "\x00")},
			nil,
			"reason must be text of at most 1024 bytes",
		},
		{
			"channel invite expiration out of range", 9009, []nostrtest.Option{
				nostrtest.Channel("hall"), tag("code", "12345678"), tag("expiration", "9223372036854775807"),
			}, nil, "expiration is too far in the future",
		},
		{
			"ban expiration out of range", 9040,
			[]nostrtest.Option{p, tag("expiration", "253402300800")},
			nil,
			"expiration is too far in the future",
		},
		{"expired ban", 9040, []nostrtest.Option{p, tag("expiration", "1")}, nil, "event has expired"},
		{
			"stale ban", 9040,
			[]nostrtest.Option{p, nostrtest.CreatedAt(nostrtest.Epoch - 901)},
			nil,
			"event timestamp too far from server time (maximum 900 seconds ahead or behind)",
		},
		{"unban", 9041, []nostrtest.Option{p}, &moderation.Sanction{Target: bob}, ""},
		{"timeout", 9042, []nostrtest.Option{p, inAYear}, &moderation.Sanction{Target: bob, Until: year}, ""},
		{"timeout without expiration", 9042, []nostrtest.Option{p}, nil, "missing expiration tag"},
		{"timeout too long", 9042, []nostrtest.Option{p, later}, nil, "a timeout lasts at most 365 days"},
		{"untimeout", 9043, []nostrtest.Option{p}, &moderation.Sanction{Target: bob}, ""},
		{
			"resolve with delete", 9044,
			[]nostrtest.Option{about, tag("status", "resolved"), tag("action", "delete")},
			&moderation.ResolveReport{
				Report: report, Status: moderation.ReportResolved, Action: moderation.ReportDelete,
			}, "",
		},
		{"resolve with timeout", 9044, []nostrtest.Option{
			about, inAnHour, tag("status", "resolved"), tag("action", "timeout"),
		}, &moderation.ResolveReport{
			Report: report, Status: moderation.ReportResolved, Action: moderation.ReportTimeout, Until: hour,
		}, ""},
		{
			"escalate", 9044,
			[]nostrtest.Option{about, tag("status", "resolved"), tag("action", "escalate")},
			&moderation.ResolveReport{
				Report: report, Status: moderation.ReportEscalated, Action: moderation.ReportEscalate,
			}, "",
		},
		{
			"resolve with timeout but no expiration", 9044,
			[]nostrtest.Option{about, tag("status", "resolved"), tag("action", "timeout")},
			&moderation.ResolveReport{Report: report, Status: moderation.ReportResolved, Action: moderation.ReportTimeout}, "",
		},
		{
			"resolve with too long a reason", 9044,
			[]nostrtest.Option{about, tag("reason", strings.Repeat("x", 1025))},
			nil,
			"reason must be text of at most 1024 bytes",
		},
		{"resolve without report", 9044, []nostrtest.Option{p}, nil, "missing or invalid report tag"},
		{
			"invalid status", 9044,
			[]nostrtest.Option{about, tag("status", "escalated")},
			nil,
			"status must be resolved or dismissed",
		},
		{
			"missing action", 9044,
			[]nostrtest.Option{about, tag("status", "resolved")},
			nil,
			"action must be delete, kick, ban, timeout, dismiss or escalate",
		},
		{
			"dismissed with ban", 9044, []nostrtest.Option{
				about, tag("status", "dismissed"), tag("action", "ban"),
			}, nil, "status dismissed requires action dismiss",
		},
	} {
		t.Run(c.name, func(t *testing.T) {
			ev := nostrtest.Event(t, "alice", append([]nostrtest.Option{nostrtest.Kind(c.kind)}, c.opts...)...)
			got, v := storetest.Check(ev)
			require.Equal(t, c.msg, v.Message)
			if c.want != nil {
				require.Equal(t, c.want, got.Command.Payload)
				require.True(t, got.Command.AllowTimedOut)
				require.True(t, got.AffectsCommunity())
			}
		})
	}
}
