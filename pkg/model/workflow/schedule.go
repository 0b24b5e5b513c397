package workflow

import (
	"cmp"
	"errors"
	"math/bits"
	"regexp"
	"strconv"
	"strings"
	"time"
	_ "time/tzdata" // container images have no time zone database

	"github.com/robfig/cron/v3"
)

// allHours is the bit set of a cron hour field that matches every hour.
const allHours = 1<<24 - 1

var cronParser = cron.NewParser(cron.SecondOptional | cron.Minute | cron.Hour | cron.Dom | cron.Month | cron.Dow)

// Schedule is a cron expression in a time zone, or a fixed interval.
type Schedule struct {
	cron     *cron.SpecSchedule
	location *time.Location
	interval time.Duration
}

func parseSchedule(m *mapping) *Schedule {
	s := &Schedule{
		cron:     field(m, "cron", nil, parseCron),
		location: field(m, "timezone", time.UTC, parseTimeZone),
		interval: m.duration("interval", 0),
	}
	m.check("interval", s.interval >= time.Minute, "must be at least 60s")
	m.check("on", (s.cron == nil) != (s.interval == 0), "a schedule needs exactly one of cron and interval")
	m.check("timezone", s.cron != nil, "applies only to cron")
	return s
}

// cronMacros are the abbreviations in crontab(5).
var cronMacros = map[string]string{
	"@hourly": "0 * * * *", "@daily": "0 0 * * *", "@midnight": "0 0 * * *", "@weekly": "0 0 * * 0",
	"@monthly": "0 0 1 * *", "@yearly": "0 0 1 1 *", "@annually": "0 0 1 1 *",
}

// untilSunday matches a range of days that ends with Sunday. Its groups are the first day and the step.
var untilSunday = regexp.MustCompile(`(?i)^([0-6]|mon|tue|wed|thu|fri|sat)-(?:7|sun)(/\d+)?$`)

// sundayAsZero rewrites a day of week field for the cron library, whose week ends with Saturday.
func sundayAsZero(field string) string {
	items := strings.Split(field, ",")
	for i, item := range items {
		if item == "7" {
			items[i] = "0"
		}
		match := untilSunday.FindStringSubmatch(item)
		if match == nil {
			continue
		}
		items[i] = match[1] + "-6" + match[2]
		first, err := cronParser.Parse("* * * * " + match[1])
		step, _ := strconv.Atoi(cmp.Or(strings.TrimPrefix(match[2], "/"), "1"))
		if err == nil && step > 0 && (7-bits.TrailingZeros64(first.(*cron.SpecSchedule).Dow))%step == 0 {
			items[i] += ",0"
		}
	}
	return strings.Join(items, ",")
}

// parseCron accepts a macro or five fields, with an optional leading second and a trailing year of "*".
func parseCron(text string) (*cron.SpecSchedule, error) {
	fields := strings.Fields(cmp.Or(cronMacros[text], text))
	if len(fields) == 7 && fields[6] == "*" {
		fields = fields[:6]
	}
	if len(fields) < 5 || len(fields) > 6 || strings.Contains(text, "=") {
		return nil, errors.New("must have five fields: minute, hour, day of month, month and day of week")
	}
	fields[len(fields)-1] = sundayAsZero(fields[len(fields)-1])
	schedule, err := cronParser.Parse(strings.Join(fields, " "))
	if err != nil {
		return nil, err
	}
	spec := schedule.(*cron.SpecSchedule)
	switch {
	case bits.OnesCount64(spec.Second) != 1:
		return nil, errors.New("must fire at most once per minute")
	case spec.Minute == 0 || spec.Hour == 0 || spec.Next(time.Unix(0, 0).UTC()).IsZero():
		return nil, errors.New("never fires")
	}
	return spec, nil
}

func parseTimeZone(name string) (*time.Location, error) {
	location, err := time.LoadLocation(name)
	if err != nil || location == time.Local {
		return nil, errors.New("must be an IANA time zone such as Europe/Berlin")
	}
	return location, nil
}

// Next returns the first scheduled instant after t. Intervals are aligned to the Unix epoch.
//
// When daylight saving time changes, a time of day that occurs twice fires once, and one that does
// not occur fires at the moment of the change. A schedule that matches every hour follows elapsed
// time instead.
func (s *Schedule) Next(t time.Time) time.Time {
	if s.cron == nil {
		seconds := int64(s.interval.Seconds())
		return time.Unix((t.Unix()/seconds+1)*seconds, 0)
	}
	t = t.In(s.location)
	if s.cron.Hour&allHours == allHours {
		return s.cron.Next(t)
	}
	// Search in UTC, where each wall clock time occurs exactly once.
	for wall := s.cron.Next(withLocation(t, time.UTC)); !wall.IsZero(); wall = s.cron.Next(wall) {
		next := withLocation(wall, s.location)
		zoneStart, zoneEnd := next.ZoneBounds()
		switch withLocation(next, time.UTC).Compare(wall) { // nonzero if the clock skips wall
		case -1:
			next = zoneEnd
		case 1:
			next = zoneStart
		}
		if next.After(t) {
			return next
		}
	}
	return time.Time{}
}

// withLocation returns the time in location that has the same wall clock reading as t.
func withLocation(t time.Time, location *time.Location) time.Time {
	return time.Date(t.Year(), t.Month(), t.Day(), t.Hour(), t.Minute(), t.Second(), 0, location)
}
