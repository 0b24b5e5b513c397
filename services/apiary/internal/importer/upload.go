package importer

import (
	"bytes"
	"context"
	"errors"
	"io"
	"slices"

	"google.golang.org/grpc"
)

// errAnswered ends an upload that the server has already answered.
var errAnswered = errors.New("the server has responded")

// Upload is like Call for a client-streaming RPC. It sends header, and then a message from chunk for
// each part of what write produces. A retry calls write again.
func Upload[Req, Resp any](
	ctx context.Context, op string,
	method func(context.Context, ...grpc.CallOption) (grpc.ClientStreamingClient[Req, Resp], error),
	header *Req, chunk func([]byte) *Req, write func(io.Writer) error,
) (*Resp, error) {
	return Call(ctx, op, func(ctx context.Context, header *Req, opts ...grpc.CallOption) (*Resp, error) {
		stream, err := method(ctx, opts...)
		if err != nil {
			return nil, err
		}
		// If Send fails, CloseAndRecv returns the response or the reason.
		if stream.Send(header) == nil {
			err = write(chunkWriter(func(data []byte) error { return stream.Send(chunk(data)) }))
		}
		if err != nil && !errors.Is(err, errAnswered) {
			return nil, err
		}
		return stream.CloseAndRecv()
	}, header)
}

// chunkWriter sends what is written to it in messages of at most bufferBytes.
type chunkWriter func([]byte) error

func (send chunkWriter) Write(p []byte) (int, error) {
	for data := range slices.Chunk(p, bufferBytes) {
		if send(bytes.Clone(data)) != nil {
			return 0, errAnswered
		}
	}
	return len(p), nil
}
