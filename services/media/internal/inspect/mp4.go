package inspect

import (
	"io"
	"math"

	"github.com/abema/go-mp4"
)

// maxHeaderBox limits the size of the MP4 boxes that are read into memory.
const maxHeaderBox = 4 << 10

// inspectMP4 sets the duration and the size of the first video track, as far as it can read them.
// Unlike mp4.Probe, it never loads the sample tables, whose size the uploader controls.
func inspectMP4(file *io.SectionReader, info *Info) {
	s := &source{file: file}
	decode := func(b box, dst mp4.IBox) bool {
		size := min(b.end-b.payload, maxHeaderBox)
		_, err := mp4.Unmarshal(io.NewSectionReader(file, b.payload, size), uint64(size), dst, mp4.Context{})
		return b.name != "" && err == nil
	}
	movie := s.find(s.root(), "moov")
	var header mp4.Mvhd
	if !decode(s.find(movie, "mvhd"), &header) || header.Timescale == 0 {
		return
	}
	// A fragmented file may declare an unknown duration as zero or all ones.
	if d := header.GetDuration(); d != math.MaxUint32 && d != math.MaxUint64 {
		info.Duration = math.Round(float64(d)/float64(header.Timescale)*1000) / 1000
	}
	for b := range s.children(movie) {
		if b.name != "trak" || s.handler(s.find(b, "mdia")) != "vide" {
			continue
		}
		var track mp4.Tkhd
		if decode(s.find(b, "tkhd"), &track) {
			info.Width = int(track.GetWidthInt())
			info.Height = int(track.GetHeightInt())
		}
		if track.Matrix[0] == 0 && track.Matrix[1] != 0 { // rotated by 90 or 270 degrees
			info.Width, info.Height = info.Height, info.Width
		}
		return
	}
}
