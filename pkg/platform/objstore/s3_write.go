package objstore

import (
	"bytes"
	"context"
	"crypto/md5" //nolint:gosec // S3's most portable checksum, and not used for security
	"crypto/rand"
	"encoding/base64"
	"errors"
	"fmt"
	"io"
	"os"
	"time"

	"github.com/minio/minio-go/v7"
)

const (
	// maxBuffered is small, because the garbage collector lets several buffers pile up during a restore.
	maxBuffered = 16 << 20
	// partSize and maxParts allow streams of 625 GiB.
	partSize = 64 << 20
	maxParts = 10_000
	// abortTimeout limits the removal of a failed upload's parts.
	abortTimeout = 30 * time.Second
	// uploadMetadata names the random value by which an upload recognizes its object.
	uploadMetadata = "Upload"
)

var (
	errTooLong    = errors.New("the stream exceeds 625 GiB")
	errUnfinished = errors.New("the server has accepted the upload, but does not have the object")
)

// Put implements Store. It sends a single request, because an interrupted multipart upload would leave its parts in
// the bucket. The request has a checksum, which a bucket with Object Lock requires.
//
// The checksum and a retry read the data again. So unless r is an [io.ReaderAt], Put first copies it to memory or,
// above 16 MiB, to a temporary file.
func (s *S3) Put(ctx context.Context, key string, r io.Reader, size int64) error {
	if err := checkKey(key); err != nil {
		return err
	}
	data, release, err := rereadable(r, size)
	if err != nil {
		return s.wrap("write", key, err)
	}
	defer release()
	// Without TLS, the signature of an empty payload would be sent as a body of unknown length. A server can
	// answer and close the connection before that body ends, which fails the request.
	options := minio.PutObjectOptions{DisableMultipart: true, SendContentMd5: true, DisableContentSha256: size == 0}
	return s.wrap("write", key, s.retry(ctx, func(ctx context.Context) error {
		_, err := s.client.Client.PutObject(ctx, s.bucket, key, io.NewSectionReader(data, 0, size), size, options)
		return err
	}))
}

// rereadable returns the next size bytes of r in a form that can be read repeatedly, until release is called.
func rereadable(r io.Reader, size int64) (data io.ReaderAt, release func(), err error) {
	if data, ok := r.(io.ReaderAt); ok {
		return data, func() {}, nil
	}
	if size <= maxBuffered {
		buffer := make([]byte, size)
		_, err := io.ReadFull(r, buffer)
		return bytes.NewReader(buffer), func() {}, err
	}
	file, err := os.CreateTemp("", "apiary-object-")
	if err != nil {
		return nil, nil, fmt.Errorf("%w (set TMPDIR to a writable directory)", err)
	}
	release = func() { _ = file.Close() }
	// A file without a name leaves no private data behind, even if the process is killed.
	if err = os.Remove(file.Name()); err == nil {
		_, err = io.CopyN(file, r, size)
	}
	if err != nil {
		release()
		return nil, nil, fmt.Errorf("copy to a temporary file: %w", err)
	}
	return file, release, nil
}

// Stream stores what fill writes, up to 625 GiB, unless fill fails. It buffers 64 MiB. If the process
// is killed, the uploaded parts remain until a lifecycle rule of the bucket deletes them.
func (s *S3) Stream(ctx context.Context, key string, fill func(io.Writer) error) error {
	if err := checkKey(key); err != nil {
		return err
	}
	// The client's own streaming retries no part for long, and sends Google Cloud Storage a single request.
	u := &upload{ctx: ctx, store: s, key: key, mark: rand.Text(), buffer: make([]byte, 0, partSize)}
	if err := u.start(); err != nil {
		return err
	}
	err := fill(u)
	if err == nil {
		err = u.complete()
	}
	if err != nil {
		ctx, cancel := context.WithTimeout(context.WithoutCancel(ctx), abortTimeout)
		defer cancel()
		// After a failure, the parts remain as if the process had been killed.
		_ = s.retry(ctx, func(ctx context.Context) error { return s.client.AbortMultipartUpload(ctx, s.bucket, key, u.id) })
	}
	return err
}

// upload is a multipart upload.
type upload struct {
	ctx           context.Context
	store         *S3
	key, id, mark string
	buffer        []byte
	parts         []minio.CompletePart
	// err is the first failure, after which no request is sent.
	err error
}

func (u *upload) send(request func(context.Context) error) error {
	if u.err == nil {
		u.err = u.store.wrap("write", u.key, u.store.retry(u.ctx, request))
	}
	return u.err
}

func (u *upload) start() error {
	options := minio.PutObjectOptions{UserMetadata: map[string]string{uploadMetadata: u.mark}}
	return u.send(func(ctx context.Context) (err error) {
		u.id, err = u.store.client.NewMultipartUpload(ctx, u.store.bucket, u.key, options)
		return err
	})
}

// Write keeps a full buffer until more data arrives, so that the last part is not empty.
func (u *upload) Write(p []byte) (n int, err error) {
	for n < len(p) {
		if len(u.buffer) == partSize {
			if err := u.flush(); err != nil {
				return n, err
			}
		}
		next := p[n:min(len(p), n+partSize-len(u.buffer))]
		u.buffer = append(u.buffer, next...)
		n += len(next)
	}
	return n, nil
}

func (u *upload) flush() error {
	if len(u.parts) == maxParts {
		return u.store.wrap("write", u.key, errTooLong)
	}
	sum := md5.Sum(u.buffer) //nolint:gosec // see the import
	options := minio.PutObjectPartOptions{Md5Base64: base64.StdEncoding.EncodeToString(sum[:])}
	return u.send(func(ctx context.Context) error {
		part, err := u.store.client.PutObjectPart(ctx, u.store.bucket, u.key, u.id, len(u.parts)+1,
			bytes.NewReader(u.buffer), int64(len(u.buffer)), options)
		if err == nil {
			u.parts = append(u.parts, minio.CompletePart{PartNumber: part.PartNumber, ETag: part.ETag})
			u.buffer = u.buffer[:0]
		}
		return err
	})
}

func (u *upload) complete() error {
	if err := u.flush(); err != nil {
		return err
	}
	client := u.store.client
	return u.send(func(ctx context.Context) error {
		_, err := client.CompleteMultipartUpload(ctx, u.store.bucket, u.key, u.id, u.parts, minio.PutObjectOptions{})
		if err != nil && minio.ToErrorResponse(err).Code != minio.NoSuchUpload {
			return err
		}
		// An earlier request may have lost its response. If it has completed the upload, S3 knows no such upload. If
		// it is still running, some servers already report success. So the object decides, if it can be read.
		info, statErr := client.StatObject(ctx, u.store.bucket, u.key, minio.StatObjectOptions{})
		switch mark := info.UserMetadata[uploadMetadata]; {
		case mark == u.mark:
			return nil
		case statErr != nil && u.store.isTransient(statErr):
			return statErr
		case err == nil && (mark != "" || minio.ToErrorResponse(statErr).Code == minio.NoSuchKey):
			return errUnfinished
		}
		return err
	})
}
