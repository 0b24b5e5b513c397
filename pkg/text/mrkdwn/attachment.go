package mrkdwn

import (
	"cmp"
	"encoding/hex"
	"math"
	"strings"

	"github.com/apiary-relay/apiary/pkg/text/jsonvalue"
	"github.com/apiary-relay/apiary/pkg/text/markdown"
)

// attachment parses a legacy attachment or a link preview. The result is a quote, after any pretext.
func (p *parser) attachment(a jsonvalue.Value) tree {
	pretext := p.mrkdwn(a.Text("pretext"))
	author := linked(p.label(a.Get("author_name")), a.Text("author_link"))
	source := join(dot, p.label(a.Get("service_name")), author)
	if a.Text("author_subname") != a.Text("author_name") {
		source = join(dot, source, p.label(a.Get("author_subname")))
	}
	content := join("\n",
		styled(markdown.Strong, linked(p.label(a.Get("title")), a.Text("title_link"))),
		p.mrkdwn(a.Text("text")),
		join("\n", each(a.List("fields"), p.attachmentField)...),
		p.blocks(a.List("blocks")),
		join("\n", each(a.List("files"), p.sharedFile)...),
		optionalLink("Image", a.Text("image_url")),
		join(dot, each(a.List("actions"), p.button)...),
	)
	if content == nil && pretext == nil {
		content = p.mrkdwn(a.Text("fallback"))
	}
	footer := join(dot, p.mrkdwn(a.Text("footer")), literal(formatTime(a.Text("ts"))))
	switch {
	case !a.Has("from_url"): // the thumbnail of a link preview only decorates it
		content = join("\n", content, optionalLink("Thumbnail", a.Text("thumb_url")))
	case !a.Has("title_link"):
		footer = join(dot, footer, optionalLink("Source", a.Text("from_url")))
	}
	body := join(" ", literal(colorSign(a.Text("color"))), join("\n", source, content, footer))
	return append(pretext, markdown.Quote(body))
}

func (p *parser) attachmentField(f jsonvalue.Value) tree {
	return join(": ", styled(markdown.Strong, p.label(f.Get("title"))), p.mrkdwn(f.Text("value")))
}

// sharedFile names a file of a forwarded message.
func (p *parser) sharedFile(f jsonvalue.Value) tree {
	return linked(literal(p.take(cmp.Or(f.Text("name"), f.Text("title")))), f.Text("permalink"))
}

// namedColors holds the names that Slack accepts for an attachment's color.
var namedColors = map[string]string{"good": "🟢", "warning": "🟡", "danger": "🔴"}

// hues holds the colored circles, each with the hue at which the next circle starts, in degrees.
var hues = []struct {
	end  float64
	sign string
}{{18, "🔴"}, {38, "🟠"}, {70, "🟡"}, {170, "🟢"}, {255, "🔵"}, {330, "🟣"}}

// colorSign returns the circle that is closest to an attachment's color, which is often the only sign
// of success or failure. It returns "" for gray, which is Slack's default, and for an invalid color.
func colorSign(color string) string {
	const minChroma = 32 // of 255
	digits := strings.TrimPrefix(color, "#")
	if len(digits) == len("rgb") {
		digits = string([]byte{digits[0], digits[0], digits[1], digits[1], digits[2], digits[2]})
	}
	rgb, err := hex.DecodeString(digits)
	if err != nil || len(rgb) < 3 {
		return namedColors[strings.ToLower(color)]
	}
	if max(rgb[0], rgb[1], rgb[2])-min(rgb[0], rgb[1], rgb[2]) < minChroma {
		return ""
	}
	red := float64(rgb[0])
	green := float64(rgb[1])
	blue := float64(rgb[2])
	hue := math.Mod(math.Atan2(math.Sqrt(3)*(green-blue), 2*red-green-blue)*180/math.Pi+360, 360)
	for _, h := range hues {
		if hue < h.end {
			return h.sign
		}
	}
	return hues[0].sign
}
