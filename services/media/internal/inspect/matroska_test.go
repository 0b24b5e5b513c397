package inspect

import (
	"math/rand/v2"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"
)

func newElement(id string, payload ...string) string {
	data := strings.Join(payload, "")
	return id + "\x01\x00\x00\x00" + words(len(data)) + data
}

func newMatroskaTrack(trackType string) string {
	return newElement("\x16\x54\xae\x6b", newElement("\xae", newElement("\xd7", "\x01"), newElement("\x83", trackType)))
}

func newMatroskaTag(name, value string, nested ...string) string {
	return newElement("\x67\xc8", newElement("\x45\xa3", name), newElement("\x44\x87", value), strings.Join(nested, ""))
}

func newMatroskaTags(tags ...string) string {
	return newElement("\x12\x54\xc3\x67", newElement("\x73\x73", newElement("\x63\xc0"), strings.Join(tags, "")))
}

// newWebM returns a file whose segment has no size, as a recorder writes it.
func newWebM(elements ...string) string {
	return "\x1a\x45\xdf\xa3\x87\x42\x82\x84webm" + "\x18\x53\x80\x67\x01\xff\xff\xff\xff\xff\xff\xff" +
		newElement("\x15\x49\xa9\x66", newElement("\x2a\xd7\xb1", "\x0f\x42\x40")) + strings.Join(elements, "")
}

var (
	videoTrack    = newMatroskaTrack("\x01")
	closedCluster = newElement("\x1f\x43\xb6\x75", newElement("\xa3", "PIXELS"))
	openCluster   = "\x1f\x43\xb6\x75\xff" + newElement("\xe7", "\x00") + newElement("\xa3", "PIXELS")
)

func TestStrip_LeavesARecordingWithoutLocationUnchanged(t *testing.T) {
	tags := newMatroskaTags(newMatroskaTag("ENCODER", "Lavf"), newMatroskaTag("DURATION", "00:00:01"))
	for name, data := range map[string]string{
		"only a header": newWebM(),
		"of a browser":  newWebM(videoTrack, strings.Repeat(openCluster, 3)),
		"of FFmpeg":     newWebM(newElement("\xec", "\x00\x00"), videoTrack, tags, closedCluster),
		"interrupted":   strings.TrimSuffix(newWebM(newMatroskaTrack("\x02"), openCluster), "ELS"),
	} {
		stripped, err := detectAndStrip(t, data)
		require.NoError(t, err, name)
		require.Equal(t, data, stripped, name)
	}
}

func TestStrip_RemovesTheLocationFromARecording(t *testing.T) {
	location := newMatroskaTag("LOCATION", "SECRET")
	for name, element := range map[string]string{
		"tag":        newMatroskaTags(newMatroskaTag("ENCODER", "Lavf"), location),
		"nested tag": newMatroskaTags(newMatroskaTag("ENCODER", "Lavf", location)),
		"attachment": newElement("\x19\x41\xa4\x69", "SECRET"),
		"padding":    newElement("\xec", "SECRET"),
	} {
		data := newWebM(videoTrack, openCluster, element, closedCluster)
		stripped, err := detectAndStrip(t, data)
		require.NoError(t, err, name)
		require.NotContains(t, stripped, "SECRET", name)
		require.Equal(t, strings.LastIndex(data, "PIXELS"), strings.LastIndex(stripped, "PIXELS"), name)
		again, err := detectAndStrip(t, stripped)
		require.NoError(t, err, name)
		require.Equal(t, stripped, again, name)
	}
}

func TestStrip_RefusesARecordingThatCanHideALocation(t *testing.T) {
	for want, data := range map[string]string{
		"data track": newWebM(newMatroskaTrack("\x11"), closedCluster),
		"damaged":    newWebM(videoTrack, closedCluster, "\x00SECRET"),
	} {
		_, err := detectAndStrip(t, data)
		require.ErrorContains(t, err, want)
	}
}

func TestStrip_SurvivesADamagedRecording(t *testing.T) {
	random := rand.New(rand.NewPCG(1, 2))
	whole := newWebM(videoTrack, openCluster, newMatroskaTags(newMatroskaTag("LOCATION", "SECRET")), closedCluster)
	for range 2000 {
		data := []byte(whole[:1+random.IntN(len(whole))])
		data[random.IntN(len(data))] = byte(random.Uint32())
		requireSaneStrip(t, data, "video/webm")
	}
}

func TestMayHavePosition_IsFalseForDrawingsAndText(t *testing.T) {
	for data, want := range map[string]bool{
		"  0\nSECTION\n  2\nENTITIES\n  0\nENDSEC\n  0\nEOF\n": false,
		"P2\n3 2\n255\n":                   false,
		"AC1032\x00\x00\x00\x00\x00\x00":   false,
		"/* XPM */\nstatic char *a[] = {":  false,
		"8BPS\x00\x01\x00\x00\x00\x00":     true, // Photoshop keeps a photo's EXIF
		"RIFF\x00\x00\x00\x00AVI LIST\x00": true,
	} {
		info, err := Detect(section([]byte(data)))
		require.NoError(t, err)
		require.Equal(t, want, MayHavePosition(section([]byte(data)), info.Type), info.Type)
	}
}
