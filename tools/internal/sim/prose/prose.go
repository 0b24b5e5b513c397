// Package prose composes the text of simulated messages, and knows what finds it.
package prose

import (
	"math/rand/v2"
	"strconv"
	"strings"
)

// VocabularySize is the number of different words.
const VocabularySize = 200_000

// commonWords are the most frequent words, in order. Made-up words follow them.
var commonWords = strings.Fields(`
the to i a and is it of in that we you for this on be with have not but can if so are was do will as at
just what there or my from me should an all like think up now one when would they no get about out need
by some has know then how see also more yes which our time here work good could new still thanks any only
make because use did got had want sure look does into too well your them after other same going been
than today way back first right why something before where change maybe those these let over go really
issue test again much take team lets next last working add very looks please update run check fix day
try week done two people code error data who might already server release meeting build user review find
customer problem branch call version question since plan set case thing tomorrow both each between point
deploy help page start running support file api idea part request service bug morning list used send
database project production link around without made message ticket design different create better
feature config number account access logs later while under able client great move open keep write read
staging merge changes agree report doc email setup down long big small old little every never always
until through during name type query cluster value instead probably actually pretty enough yet else once
deployed weekly month year hour minute second friday monday sprint demo draft notes budget contract price
network memory disk cache index table schema backup restore upgrade install script token password login
timeout latency retry queue worker job alert dashboard metric incident outage rollback patch commit diff
deployment deploying invoice vendor partner launch roadmap estimate deadline priority feedback interview
hiring office lunch coffee holiday vacation travel calendar agenda slides document spreadsheet template
browser mobile screen button layout color font image video audio upload download export import search
filter sort limit offset cursor session cookie header payload response status warning failure success
broken slow fast ready blocked waiting pending approved rejected closed fixed tested shipped reverted
legal security privacy policy audit license certificate domain proxy gateway region storage traffic load
`)

// phrases are sequences that real text has far more often than the frequencies of their words predict.
var phrases = strings.Split("it is,is in the,in the,of the,on the,to the,for the,i think,we need to,let me know,"+
	"as soon as,at the moment,take a look,looks good to me,thank you,i am not sure,do you have,going to be,"+
	"there is a,this is the,one of the,at the end of,by the way,in order to,would be great,can you please,"+
	"i will check,next week,last night,pull request,release notes,make sure that,it looks like,we should be,"+
	"on my side,out of office,as far as,a lot of,the same as,right now,so that we can,what do you think,"+
	"sounds good,not yet,any update on,i have a,for example,at least,in production,good morning,"+
	"from the,with the,if you want,have a look at,i do not,that would be,all of the,up to date,no problem,"+
	"it was", ",")

// Word returns a made-up word for each rank below 216,000. All have six letters, so none is a prefix of another.
func Word(rank int) string {
	var w []byte
	for n := rank * 7919 % 216_000; len(w) < 6; n /= 60 {
		w = append(w, "bdfgklmnprst"[n%12], "aeiou"[n/12%5])
	}
	return string(w)
}

// Writer composes text whose words follow Zipf's law.
type Writer struct {
	*rand.Rand
	ranks *rand.Zipf
}

// NewWriter returns a Writer whose text depends only on random.
func NewWriter(random *rand.Rand) Writer {
	return Writer{random, rand.NewZipf(random, 1.1, 2.5, VocabularySize-1)}
}

// Word returns a common or a made-up word.
func (w Writer) Word() string {
	rank := int(w.ranks.Uint64())
	if rank < len(commonWords) {
		return commonWords[rank]
	}
	return Word(rank)
}

// Text returns 16 words on average. One text in 50 is a long one, and one in 40 has a link.
func (w Writer) Text() string {
	words := 2 + int(11*w.ExpFloat64())
	if w.IntN(50) == 0 {
		words += 60 + w.IntN(120)
	}
	var b strings.Builder
	for startsSentence := true; words > 0; words-- {
		next := w.Word()
		if w.IntN(50) == 0 {
			next = phrases[w.IntN(len(phrases))]
		}
		if startsSentence {
			next = Capitalize(next)
		}
		b.WriteString(next)
		startsSentence = w.IntN(14) == 0 || words == 1
		if startsSentence {
			b.WriteByte("....?"[w.IntN(5)])
		}
		b.WriteByte(' ')
	}
	if w.IntN(40) == 0 {
		b.WriteString("https://wiki.example/pages/" + strconv.Itoa(w.IntN(100_000)))
	}
	return strings.TrimSpace(b.String())
}

// Capitalize returns an ASCII word with its first letter in upper case.
func Capitalize(word string) string { return strings.ToUpper(word[:1]) + word[1:] }
