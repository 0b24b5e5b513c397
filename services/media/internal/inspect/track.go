package inspect

import (
	"errors"
	"slices"
)

// keepTrack keeps a video or audio track and its samples. Cameras record their position in the
// other types: timed metadata, text and subtitles.
func (m *boxMask) keepTrack(track box) {
	media := m.find(track, "mdia")
	handler := m.handler(media)
	if !slices.Contains([]string{"vide", "soun", "pict", "auxv"}, handler) {
		m.blank(track)
		m.lostTrack = true
		return
	}
	m.hasContent = true
	m.keepParent(track)
	m.keepChunks(m.find(media, "minf", "stbl"), handler)
}

// refersToMedia reports whether a tref box links tracks that are kept, such as a video and its alpha
// plane, and not a video and its time code or chapters.
func (m *boxMask) refersToMedia(tref box) bool {
	for b := range m.children(tref) {
		if slices.Contains([]string{"auxl", "prem", "thmb", "vdep", "sbas", "fall"}, b.name) {
			return true
		}
	}
	return false
}

// keepChunks keeps the runs of samples that a sample table lists. It reads the tables as streams,
// because the uploader controls their size.
func (m *boxMask) keepChunks(table box, handler string) {
	offsetBox := m.find(table, "stco")
	offsetSize := 4
	if offsetBox.name == "" {
		offsetBox = m.find(table, "co64")
		offsetSize = 8
	}
	sizeBox := m.find(table, "stsz")
	if offsetBox.name == "" || sizeBox.name == "" {
		m.fail(errors.New("a track has an unsupported sample table"))
	}
	sizes, _, _ := m.open(sizeBox)
	packetSize := sizes.number(4) // 0 if the samples have individual sizes
	samplesLeft := sizes.number(4)
	samplesPerPacket := int64(1)
	if handler == "soun" && packetSize == 1 {
		packetSize, samplesPerPacket = m.audioPacket(m.find(table, "stsd"))
	}

	// Each run gives the number of samples per chunk, from its first chunk up to the next run.
	runs, _, _ := m.open(m.find(table, "stsc"))
	runsLeft := runs.number(4)
	nextRun := func() (firstChunk int64) {
		if runsLeft == 0 {
			return 0
		}
		runsLeft--
		return runs.number(4)
	}
	runStart := nextRun()
	var samplesPerChunk int64

	offsets, _, _ := m.open(offsetBox)
	chunks := offsets.number(4)
	for chunk := int64(1); chunk <= chunks && m.err == nil; chunk++ {
		if chunk == runStart {
			samplesPerChunk = runs.number(4)
			runs.skip(4)
			runStart = nextRun()
		}
		samples := min(samplesPerChunk, samplesLeft)
		samplesLeft -= samples
		size := (samples + samplesPerPacket - 1) / samplesPerPacket * packetSize
		for ; packetSize == 0 && samples > 0 && m.err == nil; samples-- {
			size += sizes.number(4)
		}
		m.keep(offsets.number(offsetSize), size)
	}
	if samplesLeft > 0 {
		m.fail(errors.New("a track's sample tables disagree"))
	}
}

// audioPacket returns the real unit of a QuickTime audio track that declares one-byte samples. See
// "Sound sample descriptions" in the QuickTime File Format specification.
func (m *boxMask) audioPacket(stsd box) (size, samples int64) {
	f, _, _ := m.open(stsd)
	f.skip(8) // entry count and size
	format := f.name()
	f.skip(8)
	version := f.number(2)
	f.skip(6)
	channels := f.number(2)
	bits := f.number(2)
	f.skip(8)
	switch {
	case version == 0 && slices.Contains([]string{"raw ", "twos", "sowt"}, format):
		size = channels * bits / 8
		samples = 1
	case version == 1:
		samples = f.number(4)
		f.skip(4)
		size = f.number(4)
	case version == 2:
		f.skip(28)
		size = f.number(4)
		samples = f.number(4)
	}
	if size == 0 || samples == 0 {
		m.fail(errors.New("an audio track has an unsupported format"))
		return 1, 1
	}
	return size, samples
}
