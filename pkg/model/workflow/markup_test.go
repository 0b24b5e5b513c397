package workflow_test

import (
	"encoding/xml"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"
	"pgregory.net/rapid"
)

func TestRender_ValuesStayTextInMarkup(t *testing.T) {
	body := strings.ReplaceAll(`<r a="$"><b>$</b><c><![CDATA[]]$$>]]></c><d>$</d></r>`, "$", "{{trigger.text}}")
	fragments := []string{"</b><x>", `"`, "'", "&", "&amp;", "]", ">", "]]>", "<![CDATA[", "<!--", "\n", " ", "é"}
	for _, contentType := range []string{"application/xml", "application/soap+XML; charset=utf-8"} {
		d := mustParse(t, withStep("action: call_webhook, url: 'https://a.test', body: '"+body+"', "+
			"headers: {content-type: '"+contentType+"'}"))
		rapid.Check(t, func(t *rapid.T) {
			text := strings.Join(rapid.SliceOfN(rapid.SampledFrom(fragments), 1, 8).Draw(t, "text"), "")
			args, err := render(d, text)
			require.NoError(t, err)
			var got struct {
				A string `xml:"a,attr"`
				B string `xml:"b"`
				C string `xml:"c"`
				D string `xml:"d"`
			}
			require.NoError(t, xml.Unmarshal([]byte(args.Request.Body), &got), args.Request.Body)
			require.Equal(t, []string{text, text, "]]" + text + text + ">", text}, []string{got.A, got.B, got.C, got.D})
		})
	}
}

func TestRender_EscapesHTMLUnlessAValueIsTheWholeBody(t *testing.T) {
	for body, want := range map[string]string{
		"[1] <p>{{trigger.text}}</p>":  "[1] <p>&lt;b&gt;&#39;</p>",
		"<![CDATA[{{trigger.text}}]]>": "<![CDATA[&lt;b&gt;&#39;]]>", // HTML has no such sections
		"{{trigger.text}}":             "<b>'",
	} {
		d := mustParse(t, withStep("action: call_webhook, url: 'https://a.test', body: '"+body+"', "+
			"headers: {content-type: text/html}"))
		args, err := render(d, "<b>'")
		require.NoError(t, err)
		require.Equal(t, want, args.Request.Body)
	}
}
