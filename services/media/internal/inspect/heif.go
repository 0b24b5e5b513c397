package inspect

import (
	"errors"
	"fmt"
	"slices"
	"strings"
)

// Item and property types of HEIF (ISO/IEC 23008-12) and AVIF.
var (
	imageItems = strings.Fields("hvc1 hvt1 lhv1 av01 avc1 vvc1 grid iovl iden tmap")
	// An item that is in neither list could be part of the picture, so it cannot be removed.
	metadataItems = []string{"Exif", "mime", "uri ", "free"}

	imageProperties = strings.Fields(`hvcC lhvC av1C avcC vvcC oinf tols lsel a1op a1lx ispe pixi pasp colr auxC
		irot imir clap iscl rloc clli mdcv cclv amve reve ndwt`)
)

// metaChildren returns meta without its version and flags.
func metaChildren(meta box) box {
	meta.payload = min(meta.payload+4, meta.end)
	return meta
}

// hasImages distinguishes the meta box of an image from that of a movie, whose layout varies.
func (m *boxMask) hasImages(meta box) bool {
	probe := source{file: m.file}
	found := probe.handler(metaChildren(meta)) == "pict"
	return m.charge(probe.work) && found
}

// keepImages keeps the image items of a meta box. The orientation is a property, so it needs no EXIF.
func (m *boxMask) keepImages(meta box) {
	meta = metaChildren(meta)
	m.keepHeader(meta)
	images := map[int64]string{}
	for b := range m.children(meta) {
		switch b.name {
		case "hdlr", "dinf", "pitm", "iloc", "iref", "grpl":
			m.keepBox(b)
		case "idat":
			m.keepHeader(b)
		case "iinf":
			m.keepItemTypes(b, images)
		case "iprp":
			m.keepProperties(b)
		default:
			m.blank(b)
		}
	}
	m.keepItemData(m.find(meta, "iloc"), m.find(meta, "idat"), images)
}

// widthFrom returns the size of a field that grows from 2 to 4 bytes in the given version.
func widthFrom(version, wide int64) int {
	if version >= wide {
		return 4
	}
	return 2
}

// keepItemTypes adds the types of the image items to images, by ID. It gives the other items a type
// that readers ignore, because some reject an EXIF item that consists of zeros.
func (m *boxMask) keepItemTypes(iinf box, images map[int64]string) {
	_, version, _ := m.open(iinf)
	iinf.payload += int64(4 + widthFrom(version, 1))
	m.keepHeader(iinf)
	for b := range m.children(iinf) {
		f, version, _ := m.open(b)
		idSize := widthFrom(version, 3)
		id := f.number(idSize)
		f.skip(2)
		itemType := f.name()
		switch {
		case b.name != "infe" || version < 2:
			m.fail(errors.New("an item has an unsupported description"))
		case slices.Contains(imageItems, itemType):
			images[id] = itemType
		case slices.Contains(metadataItems, itemType):
			itemType = "free"
		default:
			m.fail(fmt.Errorf("an item has the unsupported type %q", itemType))
		}
		typeOffset := b.payload + int64(4+idSize+2)
		m.keep(b.start, typeOffset-b.start)
		m.put(typeOffset, itemType)
	}
}

func (m *boxMask) keepProperties(iprp box) {
	m.keepHeader(iprp)
	removed := map[int64]bool{} // by index, starting at 1
	var index int64
	var associations []box
	for b := range m.children(iprp) {
		switch b.name {
		case "ipco":
			m.keepHeader(b)
			for property := range m.children(b) {
				index++
				if slices.Contains(imageProperties, property.name) {
					m.keepBox(property)
				} else {
					m.blank(property)
					removed[index] = true
				}
			}
		case "ipma":
			m.keepBox(b)
			associations = append(associations, b)
		default:
			m.blank(b)
		}
	}
	for _, b := range associations {
		m.checkEssential(b, removed)
	}
}

// checkEssential fails if an item cannot be displayed without a property that was removed.
func (m *boxMask) checkEssential(ipma box, removed map[int64]bool) {
	f, version, flags := m.open(ipma)
	size := 1 + int(flags&1)
	essential := int64(1) << (8*size - 1)
	for items := f.number(4); items > 0 && m.charge(blockCost); items-- {
		f.skip(widthFrom(version, 1))
		for range f.number(1) {
			if n := f.number(size); n&essential != 0 && removed[n&^essential] {
				m.fail(errors.New("an image has an unsupported essential property"))
			}
		}
	}
}

// keepItemData keeps the extents of the given items.
func (m *boxMask) keepItemData(iloc, idat box, images map[int64]string) {
	const ( // construction methods
		inFile = 0
		inIDAT = 1
	)
	f, version, _ := m.open(iloc)
	widths := int(f.number(2))
	offsetSize := widths >> 12
	lengthSize := widths >> 8 & 15
	baseSize := widths >> 4 & 15
	indexSize := 0
	if version > 0 {
		indexSize = widths & 15
	}
	if max(offsetSize, lengthSize, baseSize) > 8 {
		m.fail(errors.New("the item locations are malformed"))
	}
	for items := f.number(widthFrom(version, 2)); items > 0 && m.charge(1); items-- {
		itemType := images[f.number(widthFrom(version, 2))]
		method := int64(inFile)
		if version > 0 {
			method = f.number(2) & 15
		}
		f.skip(2)
		base := f.number(baseSize)
		if method == inIDAT {
			base += idat.payload
		}
		for extents := f.number(2); extents > 0 && m.charge(1); extents-- {
			f.skip(indexSize)
			offset := f.number(offsetSize)
			length := f.number(lengthSize)
			switch {
			case itemType == "", itemType == "iden": // metadata, or an item that has no data
			case method > inIDAT, length == 0:
				m.fail(errors.New("an image has an unsupported location"))
			default:
				m.keep(base+offset, length)
				m.hasContent = true
			}
		}
	}
}
