package server_test

import (
	"bytes"
	"image"
	"image/color"
	"image/draw"
	"image/png"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"
)

func TestThumbnail_KeepsTransparency(t *testing.T) {
	alice := newFixture(t).user(closedHost, "alice")
	upload := func(background color.Color) response {
		logo := image.NewNRGBA(image.Rect(0, 0, 640, 640))
		draw.Draw(logo, logo.Rect, image.NewUniform(background), image.Point{}, draw.Src)
		draw.Draw(logo, image.Rect(200, 200, 440, 440), image.White, image.Point{}, draw.Src)
		var file bytes.Buffer
		require.NoError(t, png.Encode(&file, logo))
		alice.put(file.String()).is(200)
		return alice.thumbnail(file.String()).is(200)
	}
	require.Equal(t, "image/jpeg", upload(color.Black).header.Get("Content-Type"))

	got := upload(color.Transparent)
	require.Equal(t, "image/png", got.header.Get("Content-Type"))
	thumbnail, err := png.Decode(strings.NewReader(got.body))
	require.NoError(t, err)
	require.Equal(t, color.NRGBA{}, thumbnail.At(0, 0))
	require.Equal(t, color.NRGBA{R: 255, G: 255, B: 255, A: 255}, thumbnail.At(160, 160))
}
