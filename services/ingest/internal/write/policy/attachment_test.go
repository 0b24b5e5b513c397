package policy

import (
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/apiary-relay/apiary/pkg/model/tenant"
	"github.com/apiary-relay/apiary/pkg/nostr"
	"github.com/apiary-relay/apiary/pkg/nostr/blossom"
)

func TestAuthorizeAttachments(t *testing.T) {
	video, poster, foreign := blossom.Hash{1}, blossom.Hash{2}, blossom.Hash{3}
	hashes := strings.NewReplacer("VIDEO", video.String(), "POSTER", poster.String(), "FOREIGN", foreign.String())
	st := &State{
		Hosts: map[string]tenant.ID{"ours.test": 1, "theirs.test": 2},
		Blobs: map[BlobKey]Blob{
			{EventKey{Community: 1}, video}:   {Type: "video/mp4", Size: 10, Duration: 1.5, Readable: true},
			{EventKey{Community: 1}, poster}:  {Type: "image/png", Size: 5, HasThumbnail: true, Readable: true},
			{EventKey{Community: 2}, foreign}: {Type: "video/mp4", Size: 10, Readable: true},
		},
	}
	const valid = "url https://ours.test/media/VIDEO.mp4,m video/mp4,x VIDEO,size 10,duration 1.55,alt text"
	for _, tc := range []struct{ old, replacement, wantErr string }{
		{"", "", ""},
		{"https://ours.test", "", ""},
		{"/media/VIDEO.mp4", ":8443/VIDEO", ""},
		{"/media/VIDEO.mp4", "/relay/media/VIDEO.mp4", ""},
		{"alt text", "image /media/POSTER.png,ox unknown,filename a b.mp4", ""},
		{valid, "url /POSTER.png,m image/png,x POSTER,size 5,thumb /POSTER.thumb.jpg", ""},
		{valid, "url /POSTER.png,m image/png,x POSTER,size 5,thumb /POSTER.thumb.webp", ""},
		{valid, "url /POSTER.png,m image/png,x POSTER,size 5,thumb /POSTER.webp", "thumb must be"},
		{"ours.test", "theirs.test", "url must refer"},
		{"ours.test", "ours.test@evil.test", "url must refer"},
		{"https://ours.test", "//evil.test", "url must refer"},
		{"https", "javascript", "url must refer"},
		{"VIDEO", "FOREIGN", "url must refer"},
		{".mp4", ".m4v", ""},
		{"x VIDEO", "x POSTER", "does not match x"},
		{"video/mp4", "audio/mp4", ""},
		{"size 10", "size 11", "stored size"},
		{"size 10,", "", "must include"},
		{"1.55", "2", "stored duration"},
		{"1.55", "NaN", "positive number"},
		{"alt text", "size 10", "repeated"},
		{"alt text", "filename ../x", "path separators"},
		{"alt text", "thumb /media/POSTER.thumb.jpg", "thumb must be"},
		{"alt text", "image /media/VIDEO.mp4", "image must be"},
	} {
		tag := strings.Split("imeta,"+hashes.Replace(strings.ReplaceAll(valid, tc.old, tc.replacement)), ",")
		ve := &ValidatedEvent{
			Submission: Submission{Community: 1}, Channel: "general",
			Event: &nostr.Event{Kind: nostr.KindChat, Tags: nostr.Tags{tag}},
		}
		require.True(t, ve.parseAttachments().Accepted())
		v := authorizeAttachments(ve, st)
		require.Equal(t, tc.wantErr == "", v.Accepted(), "%s: %s", tag, v.Message)
		require.Contains(t, v.Message, tc.wantErr)
		require.True(t, authorizeAttachments(ve, &State{AnyAttachments: map[tenant.ID]bool{1: true}}).Accepted())
	}
}
