package api

import (
	"errors"
	"iter"
	"regexp"
	"slices"
	"strings"
	"time"
	_ "time/tzdata" // container images have no time zone database
	"unicode"
	"unicode/utf8"

	"github.com/apiary-relay/apiary/pkg/api/errcode"
	"github.com/apiary-relay/apiary/pkg/nostr"
)

// Limits of Preferences.
const (
	// MaxChannelLevels is the maximum number of channels that have a level.
	MaxChannelLevels = 1000
	// MaxKeywords is the maximum number of keywords.
	MaxKeywords = 20
	// MaxKeywordLength is the maximum length of a keyword, in characters.
	MaxKeywordLength = 50
	// MaxPause is how far ahead PausedUntil may be.
	MaxPause = 366 * 24 * time.Hour
)

// NotificationLevel selects the messages of a channel that notify.
type NotificationLevel string

// Levels.
const (
	// LevelDefault is All in a conversation, and Mentions elsewhere.
	LevelDefault NotificationLevel = "default"
	// LevelAll adds every top-level message to Mentions.
	LevelAll NotificationLevel = "all"
	// LevelMentions covers mentions, keywords, approval requests and replies in followed threads.
	LevelMentions NotificationLevel = "mentions"
	// LevelNone mutes the channel.
	LevelNone NotificationLevel = "none"
)

// Preferences holds a user's choices for all of their devices and their email.
type Preferences struct {
	// Channels contains the notification levels that are not Default, by channel ID.
	Channels map[string]NotificationLevel `json:"channels"`
	// BeforeMute contains the levels that muted channels had before, unless those were Default. A client that
	// unmutes a channel sets that level again.
	BeforeMute map[string]NotificationLevel `json:"before_mute,omitempty"`
	// Keywords are in lowercase. They match whole words in the channels that the user has joined.
	Keywords   []string   `json:"keywords"`
	QuietHours QuietHours `json:"quiet_hours,omitzero"`
	// PausedUntil is the end of "do not disturb", in Unix seconds.
	PausedUntil int64 `json:"paused_until"`
	// UpdatedAt is when Channels last changed, in Unix seconds.
	UpdatedAt int64 `json:"updated_at"`
	// Language is the BCP 47 tag of the language of push notifications and email, such as zh-Hans. They are
	// in English if it is absent, or if the relay has no texts for exactly that tag.
	Language string `json:"language,omitempty"`
}

// QuietHours is a daily period without notifications. The zero value means none.
type QuietHours struct {
	// Start and End have the form 15:04. The period spans midnight if End is before Start.
	Start string `json:"start"`
	End   string `json:"end"`
	// TimeZone is an IANA name, such as Europe/Berlin.
	TimeZone string `json:"time_zone"`
}

// PreferencesChange updates Preferences. Absent fields and channels keep their values.
type PreferencesChange struct {
	Channels    map[string]NotificationLevel `json:"channels,omitempty"`
	Keywords    *[]string                    `json:"keywords,omitempty"`
	QuietHours  *QuietHours                  `json:"quiet_hours,omitempty"`
	PausedUntil *int64                       `json:"paused_until,omitempty"`
	// Language is a BCP 47 tag, or empty to remove it.
	Language *string `json:"language,omitempty"`
}

// validLanguage matches the form of a BCP 47 tag, and the empty string.
var validLanguage = regexp.MustCompile(`^([a-z]{2,3}(-[A-Za-z0-9]{1,8}){0,4})?$`)

// Apply validates c and applies it. After an error, p is partly changed and must be discarded.
func (p *Preferences) Apply(c PreferencesChange, now time.Time) (err error) {
	if err := p.setLevels(c.Channels, now); err != nil {
		return err
	}
	if c.Keywords != nil {
		if p.Keywords, err = normalizeKeywords(*c.Keywords); err != nil {
			return err
		}
	}
	if c.PausedUntil != nil {
		p.PausedUntil = *c.PausedUntil
		if p.PausedUntil < 0 || p.PausedUntil > now.Add(MaxPause).Unix() {
			return errcode.PauseTooLong.Errorf("paused_until must be in Unix seconds, and at most a year ahead")
		}
	}
	if c.Language != nil {
		p.Language = *c.Language
		if !validLanguage.MatchString(p.Language) {
			return errors.New("language must be a BCP 47 tag, such as en or zh-Hans")
		}
	}
	if c.QuietHours != nil {
		p.QuietHours = *c.QuietHours
		return p.QuietHours.validate()
	}
	return nil
}

func (p *Preferences) setLevels(levels map[string]NotificationLevel, now time.Time) error {
	if p.Channels == nil {
		p.Channels = map[string]NotificationLevel{}
	}
	for channel, level := range levels {
		if !nostr.ValidChannelID(channel) {
			return errors.New("the keys of channels must be channel IDs")
		}
		p.noteMute(channel, level)
		switch level {
		case LevelDefault:
			delete(p.Channels, channel)
		case LevelAll, LevelMentions, LevelNone:
			p.Channels[channel] = level
		default:
			return errors.New("a level must be all, mentions, none or default")
		}
		p.UpdatedAt = now.Unix()
	}
	if len(p.Channels) > MaxChannelLevels {
		return errcode.TooManyLevels.Errorf("at most %d channels can have a level; reset one first", MaxChannelLevels)
	}
	return nil
}

// noteMute updates BeforeMute for a channel that is about to get a level.
func (p *Preferences) noteMute(channel string, level NotificationLevel) {
	before, isSet := p.Channels[channel]
	if level != LevelNone {
		delete(p.BeforeMute, channel)
	} else if isSet && before != LevelNone {
		if p.BeforeMute == nil {
			p.BeforeMute = map[string]NotificationLevel{}
		}
		p.BeforeMute[channel] = before
	}
}

func normalizeKeywords(list []string) ([]string, error) {
	if len(list) > MaxKeywords {
		return nil, errcode.TooManyKeywords.Errorf("keywords must have at most %d elements", MaxKeywords)
	}
	keywords := []string{}
	for _, keyword := range list {
		keyword = strings.ToLower(strings.TrimSpace(keyword))
		length := utf8.RuneCountInString(keyword)
		if length < 2 || length > MaxKeywordLength || strings.ContainsFunc(keyword, unicode.IsControl) {
			return nil, errcode.KeywordInvalid.Errorf("a keyword must have 2 to %d printable characters", MaxKeywordLength)
		}
		if !slices.Contains(keywords, keyword) {
			keywords = append(keywords, keyword)
		}
	}
	return keywords, nil
}

const clockLayout = "15:04"

func (q QuietHours) validate() error {
	if q == (QuietHours{}) {
		return nil
	}
	for _, clock := range []string{q.Start, q.End} {
		if _, err := time.Parse(clockLayout, clock); err != nil || len(clock) != len(clockLayout) || q.Start == q.End {
			return errcode.QuietHoursInvalid.Errorf("quiet hours need different start and end times, such as 22:00 and 07:00")
		}
	}
	if _, err := time.LoadLocation(q.TimeZone); err != nil || q.TimeZone == "" || q.TimeZone == "Local" {
		return errcode.TimeZoneUnknown.Errorf("the time zone must be an IANA name, such as Europe/Berlin")
	}
	return nil
}

// Silent reports whether now is within "do not disturb" or the quiet hours.
func (p *Preferences) Silent(now time.Time) bool {
	if now.Unix() < p.PausedUntil {
		return true
	}
	q := p.QuietHours
	zone, err := time.LoadLocation(q.TimeZone)
	if err != nil {
		return false
	}
	clock := now.In(zone).Format(clockLayout)
	if q.End < q.Start {
		return clock >= q.Start || clock < q.End
	}
	return clock >= q.Start && clock < q.End
}

// maxNearMisses bounds the work per keyword. One member can choose both the keywords and the text.
const maxNearMisses = 200

// HasKeyword reports whether text, which must be in lowercase, has one of the keywords as a whole
// word. Scripts that do not separate words match anywhere. It gives up on a keyword after 200
// occurrences inside other words.
func HasKeyword(text string, keywords []string) bool {
	for _, keyword := range keywords {
		first, size := utf8.DecodeRuneInString(keyword)
		last, _ := utf8.DecodeLastRuneInString(keyword)
		from := 0
		for range maxNearMisses {
			i := strings.Index(text[from:], keyword)
			if i < 0 {
				break
			}
			from += i
			before, _ := utf8.DecodeLastRuneInString(text[:from])
			after, _ := utf8.DecodeRuneInString(text[from+len(keyword):])
			if !sameWord(before, first) && !sameWord(last, after) {
				return true
			}
			from += size
		}
	}
	return false
}

// Terms yields the words of text, and every other character that is neither ASCII nor a space. If
// HasKeyword finds a keyword in a text, the text's terms include all of the keyword's terms.
func Terms(text string) iter.Seq[string] {
	return func(yield func(string) bool) {
		for rest := text; rest != ""; {
			r, size := utf8.DecodeRuneInString(rest)
			term := ""
			if isWordRune(r) {
				size = len(rest) - len(strings.TrimLeftFunc(rest, isWordRune))
				term = rest[:size]
			} else if r > unicode.MaxASCII && !unicode.IsSpace(r) {
				term = string(r)
			}
			if term != "" && !yield(term) {
				return
			}
			rest = rest[size:]
		}
	}
}

// KeywordTerm returns the term under which a keyword is indexed: its longest, or "" if it has none.
func KeywordTerm(keyword string) (longest string) {
	for term := range Terms(keyword) {
		if len(term) > len(longest) {
			longest = term
		}
	}
	return longest
}

func sameWord(a, b rune) bool { return isWordRune(a) && isWordRune(b) }

func isWordRune(r rune) bool {
	return unicode.In(r, unicode.Letter, unicode.Number) &&
		!unicode.In(r, unicode.Han, unicode.Hiragana, unicode.Katakana, unicode.Hangul, unicode.Thai)
}
