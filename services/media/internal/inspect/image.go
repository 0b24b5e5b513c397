package inspect

import (
	"bytes"
	"context"
	"fmt"
	"image"
	_ "image/gif" // register the decoder
	"image/jpeg"
	"image/png"
	"io"
	"strings"

	"github.com/bbrks/go-blurhash"
	"golang.org/x/image/draw"
	_ "golang.org/x/image/webp" // register the decoder
)

const (
	// maxViewablePixels protects clients from decompression bombs. It is over twice the size of the
	// largest phone photos, and such an image needs 2 GiB to display.
	maxViewablePixels = 1 << 29
	// thumbnailSize is the maximum width and height of a thumbnail.
	thumbnailSize = 320
	// blurhashSize is the maximum width and height of the image that a blurhash is computed from.
	blurhashSize = 32
)

func (in *Inspector) inspectImage(ctx context.Context, file *io.SectionReader, info *Info) ([]byte, error) {
	header, _, err := image.DecodeConfig(rewind(file))
	pixels := int64(header.Width) * int64(header.Height)
	if err != nil || pixels == 0 {
		return nil, nil // the file is stored without a preview
	}
	if pixels > maxViewablePixels {
		return nil, fmt.Errorf("%w: it has %d pixels, the limit is %d", ErrTooLarge, pixels, maxViewablePixels)
	}
	c, err := parseContainer(file, info.Type)
	info.Width, info.Height = c.orientation.size(header.Width, header.Height)
	if err != nil {
		return nil, nil // the file is stored without a preview
	}

	if err := in.decoders.Acquire(ctx, 1); err != nil {
		return nil, err
	}
	defer in.decoders.Release(1)
	var encoded io.Reader = rewind(file)
	if info.Type == typeJPEG {
		// Like libjpeg, complete a slightly short final scan with zeros.
		encoded = io.MultiReader(io.LimitReader(encoded, c.start), io.LimitReader(zeros{}, 1<<10),
			strings.NewReader(jpegEnd))
	}
	p, err := in.render(ctx, encoded, c.orientation, decoderCPU)
	info.Blurhash = p.Blurhash
	return withProfile(p.Thumbnail, c.rgbProfile(info.Type)), err
}

// preview is empty if an image has none.
type preview struct {
	Thumbnail []byte `json:"thumbnail"` // JPEG, or PNG if it has transparency
	Blurhash  string `json:"blurhash"`
}

// render decodes an image without any limit.
func render(encoded io.Reader, o orientation) preview {
	decoded, _, err := image.Decode(encoded)
	if err != nil {
		return preview{} // browsers display more than Go decodes, such as animated WebP
	}
	// The fast first pass bounds the cost of the second, which removes the aliasing.
	small := shrink(shrink(decoded, 4*thumbnailSize, draw.ApproxBiLinear), thumbnailSize, draw.BiLinear)
	small = o.apply(small)
	hash, err := blurhash.Encode(4, 3, onWhite(shrink(small, blurhashSize, draw.BiLinear)))
	if err != nil {
		return preview{}
	}
	var thumbnail bytes.Buffer
	if isOpaque(decoded) {
		err = jpeg.Encode(&thumbnail, small, nil)
	} else {
		err = png.Encode(&thumbnail, small) // on any background, some logo would vanish
	}
	if err != nil {
		return preview{}
	}
	return preview{Thumbnail: thumbnail.Bytes(), Blurhash: hash}
}

func isOpaque(img image.Image) bool {
	o, ok := img.(interface{ Opaque() bool })
	return ok && o.Opaque()
}

// onWhite returns src on a white background, because a blurhash has no transparency.
func onWhite(src *image.RGBA) *image.RGBA {
	dst := image.NewRGBA(src.Rect)
	draw.Draw(dst, dst.Rect, image.White, image.Point{}, draw.Src)
	draw.Draw(dst, dst.Rect, src, src.Rect.Min, draw.Over)
	return dst
}

// shrink scales src down to fit a square of the given size.
func shrink(src image.Image, size int, scaler draw.Scaler) *image.RGBA {
	w := src.Bounds().Dx()
	h := src.Bounds().Dy()
	longest := max(w, h, size)
	dst := image.NewRGBA(image.Rect(0, 0, max(w*size/longest, 1), max(h*size/longest, 1)))
	scaler.Scale(dst, dst.Rect, src, src.Bounds(), draw.Src, nil)
	return dst
}
