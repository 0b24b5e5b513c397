package media

import (
	"context"
	"crypto/rand"
	"errors"
	"io"
	"strings"
	"time"

	"github.com/apiary-relay/apiary/pkg/clusterstatus"
)

// probeDir holds the temporary objects of probeObjectStore.
const probeDir = "healthcheck"

// checkObjectStore reports a wrong bucket or credentials without writing anything.
func (s *Service) checkObjectStore(ctx context.Context) error {
	for _, err := range s.catalog.Objects.List(ctx, probeDir) {
		return err
	}
	return nil
}

// probeObjectStore is a clusterstatus.Probe that writes, reads and deletes an object.
func (s *Service) probeObjectStore(ctx context.Context) ([]*clusterstatus.Finding, error) {
	if err := s.checkObjectStore(ctx); err != nil {
		return nil, err
	}
	if err := s.roundTrip(ctx, probeDir+"/"+rand.Text()); err != nil {
		return []*clusterstatus.Finding{clusterstatus.Error(err.Error(),
			"Allow s3:PutObject, s3:GetObject and s3:DeleteObject on the bucket, or make the data directory writable.",
		)}, nil
	}
	return nil, nil
}

func (s *Service) roundTrip(ctx context.Context, key string) (err error) {
	objects := s.catalog.Objects
	if err := objects.Put(ctx, key, strings.NewReader(key), int64(len(key))); err != nil {
		return err
	}
	defer func() {
		ctx, cancel := context.WithTimeout(context.WithoutCancel(ctx), 2*time.Second)
		defer cancel()
		err = errors.Join(err, objects.Delete(ctx, key))
	}()
	object, err := objects.Open(ctx, key)
	if err != nil {
		return err
	}
	_, err = io.Copy(io.Discard, object)
	return errors.Join(err, object.Close())
}
