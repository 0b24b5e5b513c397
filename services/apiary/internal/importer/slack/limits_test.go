package slack

import (
	"fmt"
	"io"
	"net/http"
	"net/http/httptest"
	"os"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/apiary-relay/apiary/pkg/nostr"
	"github.com/apiary-relay/apiary/pkg/platform/safehttp"
)

func TestThreadSet_LimitsThreadsAndTheMessagesOfADay(t *testing.T) {
	threads := make(threadSet, maxThreads+1)
	for i := range timestamp(maxThreads - 1) {
		threads[i] = true
	}
	require.NoError(t, threads.add(&message{thread: maxThreads, item: item{number: maxDayMessages}}))
	require.ErrorContains(t, threads.add(&message{thread: maxThreads + 1}), "1000000 threads in a conversation")
	require.ErrorContains(t, threadSet{}.add(&message{item: item{number: maxDayMessages + 1}}), "messages in a day")
}

func TestWrite_LimitsPins(t *testing.T) {
	var messages, pins []string
	for i := range maxPins + 1 {
		messages = append(messages, fmt.Sprintf(`{"user":"U1","ts":"%d.000001","text":"a"}`, i+1))
		pins = append(pins, fmt.Sprintf(`{"id":"%d.000001"}`, i+1))
	}
	r := convertAll(t, zipOf(t, dayFile, "["+strings.Join(messages, ",")+"]",
		"channels.json", `[{"id":"C1","name":"general","members":["U1"],"pins":[`+strings.Join(pins, ",")+"]}]"))
	require.Equal(t, maxPins, events(t, r.Import, nostr.KindChannelPins)[0].Tags.Count("e"))
}

func TestWrite_KeepsADirectConversationPrivate(t *testing.T) {
	r := convertAll(t, zipOf(t, "channels.json", "[]", "groups.json", "[]",
		"dms.json", `[{"id":"D1","members":["U1","U2"]}]`, "D1/2020-01-01.json", dayA))
	metadata := events(t, r.Import, nostr.KindChannelMetadata)
	require.Subset(t, metadata[0].Tags, nostr.Tags{{"t", "dm"}, {"private"}})
}

func TestCheckComplete_LimitsTheLossesThatItNames(t *testing.T) {
	im := newConversion(t, dayA)
	for range maxLosses + 2 {
		im.Export.lose("a loss")
	}
	require.ErrorContains(t, im.CheckComplete(), strings.Repeat("a loss; ", maxLosses)+"and 2 more")
}

func TestDownload_SkipsAFileBeyondTheLimit(t *testing.T) {
	server := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, _ *http.Request) {
		w.(http.Flusher).Flush() // the length is unknown
		io.WriteString(w, "12345")
	}))
	defer server.Close()
	client, err := safehttp.New(safehttp.Config{Timeout: time.Minute, MaxResponseBytes: 4, Allow: []string{"127.0.0.1"}})
	require.NoError(t, err)
	to, err := os.CreateTemp(t.TempDir(), "")
	require.NoError(t, err)
	defer to.Close()
	_, err = (&Downloader{client}).try(t.Context(), file{url: server.URL}, to)
	require.ErrorIs(t, err, errTooLarge)
}

type transportFunc func(*http.Request) (*http.Response, error)

func (f transportFunc) RoundTrip(r *http.Request) (*http.Response, error) { return f(r) }

func TestDownload_LimitsTheWaitThatSlackRequests(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		busy := transportFunc(func(r *http.Request) (*http.Response, error) {
			header := http.Header{"Retry-After": {"86400"}}
			return &http.Response{StatusCode: http.StatusTooManyRequests, Header: header, Body: http.NoBody, Request: r}, nil
		})
		to, err := os.CreateTemp(t.TempDir(), "")
		require.NoError(t, err)
		defer to.Close()
		start := time.Now()
		err = (&Downloader{&http.Client{Transport: busy}}).download(t.Context(), file{url: "https://files.slack.com/a"}, to)
		require.ErrorIs(t, err, errBusy)
		require.Equal(t, (downloadTries-1)*maxRetryAfter*time.Second, time.Since(start))
	})
}
