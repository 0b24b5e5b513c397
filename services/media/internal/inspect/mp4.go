package inspect

import (
	"errors"
	"io"
	"math"
	"strings"

	"github.com/abema/go-mp4"
)

// maxHeaderBox limits the size of the MP4 boxes that are read into memory.
const maxHeaderBox = 4 << 10

// movie collects the properties of an MP4 file (ISO/IEC 14496-12).
type movie struct {
	file  *io.SectionReader
	boxes int

	header            mp4.Mvhd
	track, video      mp4.Tkhd // the current track, and the first video track
	hasAudio, hasData bool

	parts  []io.Reader // the file up to offset copied, without its metadata
	copied int64
}

// parseMP4 validates the box structure and completes info. It returns the parts of a copy in which
// the metadata boxes are blank. Removing them would invalidate the sample offsets.
func parseMP4(file *io.SectionReader, info *Info) ([]io.Reader, error) {
	m := &movie{file: rewind(file)}
	if err := m.walk("", 0, file.Size()); err != nil {
		return nil, err
	}
	switch {
	case m.header.Timescale == 0:
		return nil, errors.New("MP4 has no valid movie header")
	case !m.hasData:
		return nil, errors.New("MP4 has no media data")
	case m.video.Width == 0 && !m.hasAudio:
		return nil, errors.New("MP4 has no video or audio track")
	}
	info.Width = int(m.video.GetWidthInt())
	info.Height = int(m.video.GetHeightInt())
	if m.video.Matrix[0] == 0 && m.video.Matrix[1] != 0 { // rotated by 90 or 270 degrees
		info.Width, info.Height = info.Height, info.Width
	}
	// A fragmented file may declare an unknown duration as zero or all ones.
	if d := m.header.GetDuration(); d != math.MaxUint32 && d != math.MaxUint64 {
		info.Duration = math.Round(float64(d)/float64(m.header.Timescale)*1000) / 1000
	}
	return append(m.parts, io.NewSectionReader(file, m.copied, file.Size()-m.copied)), nil
}

// walk visits the boxes between two offsets. Unlike mp4.Probe, it never loads the sample tables,
// whose size the uploader controls.
func (m *movie) walk(parent string, offset, end int64) error {
	for end-offset >= mp4.SmallHeaderSize {
		m.boxes++
		if m.boxes > maxBlocks {
			return errTooManyBlocks
		}
		if _, err := m.file.Seek(offset, io.SeekStart); err != nil {
			return err
		}
		box, err := mp4.ReadBoxInfo(m.file)
		if err != nil {
			return err
		}
		if box.Size < box.HeaderSize || box.Size > uint64(end-offset) {
			return io.ErrUnexpectedEOF
		}
		if err := m.visit(parent, box); err != nil {
			return err
		}
		offset += int64(box.Size)
	}
	return nil
}

func (m *movie) visit(parent string, box *mp4.BoxInfo) error {
	name := box.Type.String()
	start := int64(box.Offset)
	payload := int64(box.Offset + box.HeaderSize)
	end := int64(box.Offset + box.Size)
	if name == "udta" || name == "meta" || name == "uuid" || name == "free" || name == "skip" {
		m.parts = append(m.parts,
			io.NewSectionReader(m.file, m.copied, start+4-m.copied), // up to the box's type
			strings.NewReader("free"),
			io.NewSectionReader(m.file, start+8, payload-start-8), // optional 64-bit size
			io.LimitReader(zeros{}, end-payload))
		m.copied = end
	}
	switch path := parent + "/" + name; path {
	case "/moov", "/moov/trak", "/moov/trak/mdia":
		return m.walk(path, payload, end)
	case "/mdat":
		m.hasData = true
	case "/moov/mvhd":
		return m.decode(box, &m.header)
	case "/moov/trak/tkhd":
		return m.decode(box, &m.track)
	case "/moov/trak/mdia/hdlr":
		var handler mp4.Hdlr
		if err := m.decode(box, &handler); err != nil {
			return err
		}
		m.hasAudio = m.hasAudio || string(handler.HandlerType[:]) == "soun"
		if string(handler.HandlerType[:]) == "vide" && m.video.Width == 0 {
			m.video = m.track
		}
	}
	return nil
}

func (m *movie) decode(box *mp4.BoxInfo, dst mp4.IBox) error {
	if box.Size > maxHeaderBox {
		return errors.New("MP4 header box is too large")
	}
	// The library reads byte by byte, so each byte counts against the work limit.
	m.boxes += int(box.Size)
	_, err := mp4.Unmarshal(m.file, box.Size-box.HeaderSize, dst, box.Context)
	return err
}

type zeros struct{}

func (zeros) Read(p []byte) (int, error) {
	clear(p)
	return len(p), nil
}
