package corpus

import (
	"strconv"

	"github.com/apiary-relay/apiary/tools/internal/sim/prose"
)

// Text that the corpus puts in known places. No other message has these words.
const (
	// RareWord occurs once in Everyone, on the first day.
	RareWord = "quokka"
	// RarePhrase occurs once in Everyone, on the first day. Its words are the most common of all.
	RarePhrase = "in and to of the is a"
	// BotWord is in each message of Bot, and once in a message of Veteran on the first day.
	BotWord = "pipeline"
	// SecretWord is in each message of Secret, and once in Everyone on the first day.
	SecretWord = "payroll"
)

// report returns a message of the bot.
func (d *day) report() string {
	build := strconv.Itoa(d.IntN(1_000_000))
	outcome := "passed"
	if d.IntN(8) == 0 {
		outcome = "failed"
	}
	return "Build " + build + " of the " + prose.Word(1000+d.IntN(40)) + " " + BotWord + " " + outcome + " after " +
		strconv.Itoa(20+d.IntN(900)) + " seconds: " + d.Word() + " " + d.Word() + " " + d.Word() +
		" https://ci.example/builds/" + build
}
