package inspect

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"image"
	_ "image/gif" // register the decoder
	"image/jpeg"
	_ "image/png" // register the decoder
	"io"

	"github.com/bbrks/go-blurhash"
	"golang.org/x/image/draw"
	_ "golang.org/x/image/webp" // register the decoder
)

const (
	maxFrames = 2000
	// maxDecoders limits concurrent decoding. Pixels alone do not bound memory: a tiny WebP image can
	// need over 100 MB for its Huffman trees or data partitions.
	maxDecoders = 4
	// maxAnimationPixels limits the canvas size times the frame count. It protects clients; the
	// service decodes only the first frame.
	maxAnimationPixels = 1e9
	// thumbnailSize is the maximum width and height of a thumbnail.
	thumbnailSize = 320
	// blurhashSize is the maximum width and height of the image that a blurhash is computed from.
	blurhashSize = 32
)

func (in *Inspector) inspectImage(ctx context.Context, file *io.SectionReader, info *Info) ([]byte, error) {
	c, err := parseContainer(file, info.Type)
	if err != nil {
		return nil, invalid(err)
	}
	header, _, err := image.DecodeConfig(rewind(file))
	if err != nil {
		return nil, invalid(err)
	}
	pixels := int64(header.Width) * int64(header.Height)
	switch {
	case pixels == 0:
		return nil, invalid(errors.New("image is empty"))
	case pixels > in.maxPixels:
		return nil, invalid(fmt.Errorf("image has %d pixels, the limit is %d", pixels, in.maxPixels))
	case c.frames > maxFrames || c.frames*pixels > maxAnimationPixels:
		return nil, invalid(fmt.Errorf("animation has %d frames, the limit at this size is %d",
			c.frames, min(maxFrames, maxAnimationPixels/pixels)))
	}
	info.Width, info.Height = c.orientation.size(header.Width, header.Height)

	weight := max(pixels, in.maxPixels/maxDecoders)
	if err := in.decoding.Acquire(ctx, weight); err != nil {
		return nil, err
	}
	defer in.decoding.Release(weight)
	var encoded io.Reader = rewind(file)
	if info.Type == "image/jpeg" {
		// Like libjpeg, complete a slightly short final scan with zeros. c.start is the end marker.
		encoded = io.MultiReader(io.LimitReader(encoded, c.start), io.LimitReader(zeros{}, 1<<10),
			io.NewSectionReader(file, c.start, 2))
	}
	decoded, _, err := image.Decode(encoded)
	if err != nil {
		return nil, nil // browsers display more than Go decodes, such as animated WebP
	}
	// The fast first pass bounds the cost of the second, which removes the aliasing.
	small := shrink(shrink(decoded, 4*thumbnailSize, draw.ApproxBiLinear), thumbnailSize, draw.BiLinear)
	small = c.orientation.apply(small)
	if info.Blurhash, err = blurhash.Encode(4, 3, shrink(small, blurhashSize, draw.BiLinear)); err != nil {
		return nil, fmt.Errorf("compute blurhash: %w", err)
	}
	var thumbnail bytes.Buffer
	if err := jpeg.Encode(&thumbnail, small, nil); err != nil {
		return nil, fmt.Errorf("encode thumbnail: %w", err)
	}
	return thumbnail.Bytes(), nil
}

// shrink scales src down to fit a square of the given size, on a white background.
func shrink(src image.Image, size int, scaler draw.Scaler) *image.RGBA {
	w := src.Bounds().Dx()
	h := src.Bounds().Dy()
	longest := max(w, h, size)
	dst := image.NewRGBA(image.Rect(0, 0, max(w*size/longest, 1), max(h*size/longest, 1)))
	draw.Draw(dst, dst.Rect, image.White, image.Point{}, draw.Src)
	scaler.Scale(dst, dst.Rect, src, src.Bounds(), draw.Over, nil)
	return dst
}
