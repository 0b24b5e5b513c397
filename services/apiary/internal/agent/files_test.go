package agent

import (
	"bytes"
	"slices"
	"strings"
	"testing"

	"github.com/coder/acp-go-sdk"
	"github.com/stretchr/testify/require"

	"github.com/apiary-relay/apiary/pkg/nostr"
	"github.com/apiary-relay/apiary/pkg/sdk"
)

func TestReadFile_LimitsSize(t *testing.T) {
	t.Parallel()
	data := make([]byte, maxFileBytes+1)
	_, err := readFile(bytes.NewReader(data[1:]))
	require.NoError(t, err)
	_, err = readFile(bytes.NewReader(data))
	require.ErrorIs(t, err, errFileTooLarge)
}

func TestReceiveFiles_LimitsTheirNumber(t *testing.T) {
	t.Parallel()
	tags := slices.Repeat(nostr.Tags{{"imeta", "filename unhashed.txt"}}, maxFiles+1)
	_, failures := receiveFiles(t.Context(), nil, nil, acp.PromptCapabilities{}, tags)
	require.Equal(t, maxFiles, strings.Count(failures, "unhashed.txt"))
	require.Contains(t, failures, "Only 10 of the 11 attachments")
}

func TestFilesAfter_OmitsWhatAnEditHasRemoved(t *testing.T) {
	t.Parallel()
	event := func(tags ...nostr.Tag) *sdk.Event { return &sdk.Event{Event: &nostr.Event{Tags: tags}} }
	first := nostr.Tag{"imeta", "filename first.txt"}
	second := nostr.Tag{"imeta", "filename second.txt"}
	for edit, want := range map[*sdk.Event][]nostr.Tag{
		nil: {first}, event(): {first}, event(second): {second}, event(nostr.Tag{"attachments", "none"}): nil,
	} {
		require.Equal(t, want, slices.Collect(filesAfter(*event(first), edit).All("imeta")))
	}
}
