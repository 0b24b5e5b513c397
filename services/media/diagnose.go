package media

import (
	"context"
	"crypto/rand"
	"errors"
	"fmt"
	"io"
	"log/slog"
	"strings"
	"syscall"
	"time"

	"github.com/apiary-relay/apiary/pkg/platform/clusterstatus"
	"github.com/apiary-relay/apiary/pkg/platform/datadir"
	"github.com/apiary-relay/apiary/pkg/platform/fault"
	"github.com/apiary-relay/apiary/pkg/platform/objstore/collector"
)

// probeDir holds the temporary objects of probeObjectStore.
const probeDir = "healthcheck"

const diskRemedy = `Free disk space or enlarge the volume. "apiary objects" shows what deleted files still take. ` +
	"To limit growth, set quotas and a retention period."

// watchDisk records the free space of the data directory, which in the all-in-one also holds
// Postgres. It logs a warning when the space becomes low.
func (s *Service) watchDisk(ctx context.Context) error {
	space, err := datadir.ReadSpace(s.dataDir)
	if err != nil {
		return err
	}
	s.diskFree.Record(ctx, space.Free)
	s.diskSize.Record(ctx, space.Total)
	if space.Low() && !s.diskLow {
		s.log.LogAttrs(ctx, slog.LevelWarn, "the disk is almost full; free space or enlarge the volume",
			slog.String("path", s.dataDir), slog.Int64("free_bytes", space.Free))
	}
	s.diskLow = space.Low()
	return nil
}

// probeDisk is a clusterstatus.Probe that warns before the data directory's disk is full.
func (s *Service) probeDisk(context.Context) ([]*clusterstatus.Finding, error) {
	space, err := datadir.ReadSpace(s.dataDir)
	if err != nil || !space.Low() {
		return nil, err
	}
	problem := fmt.Sprintf("the disk of %s has only %d MiB free", s.dataDir, space.Free>>20)
	return []*clusterstatus.Finding{clusterstatus.Warning(problem, diskRemedy)}, nil
}

// watchStore looks for another database that uses the object store, and reports one.
func (s *Service) watchStore(ctx context.Context) error {
	err := s.watcher.Step(ctx)
	if err != nil && !collector.IsRefusal(err) {
		return err
	}
	wasShared := s.isShared
	s.isShared = errors.Is(err, collector.ErrShared)
	if !s.isShared {
		s.shared.Record(ctx, 0)
		return nil
	}
	s.shared.Record(ctx, 1)
	if !wasShared {
		s.log.LogAttrs(ctx, slog.LevelWarn, "another database has used the object store, so deletion is off",
			slog.String("fix", collector.SharedRemedy))
	}
	return nil
}

// probeOwner is a clusterstatus.Probe that reports another database that uses the object store.
func (s *Service) probeOwner(ctx context.Context) ([]*clusterstatus.Finding, error) {
	err := s.catalog.Collector().CheckShared(ctx)
	if errors.Is(err, collector.ErrShared) {
		return []*clusterstatus.Finding{clusterstatus.Error(fault.Message(err), collector.SharedRemedy)}, nil
	}
	return nil, err
}

// probeDeletion is a clusterstatus.Probe that reports objects that should have been deleted a day ago. The
// problem has no count, so that the findings of all replicas can be merged.
func (s *Service) probeDeletion(ctx context.Context) ([]*clusterstatus.Finding, error) {
	totals, err := s.catalog.Totals(ctx)
	if err != nil || totals.Overdue == 0 {
		return nil, err
	}
	return []*clusterstatus.Finding{clusterstatus.Warning(
		"deleted files should have left the object store more than a day ago",
		"End any backup, restore or move that hangs. Otherwise, see the checks store-owner, object-store and clock, "+
			`and search media's log for the job "garbage".`)}, nil
}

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
	err := s.roundTrip(ctx, probeDir+"/"+rand.Text())
	if errors.Is(err, syscall.ENOSPC) {
		return []*clusterstatus.Finding{clusterstatus.Error(err.Error(), diskRemedy)}, nil
	}
	if err != nil {
		return []*clusterstatus.Finding{clusterstatus.Error(err.Error(),
			"Allow s3:PutObject, s3:GetObject and s3:DeleteObject on the bucket, or make the data directory writable.",
		)}, nil
	}
	return nil, nil
}

const damageRemedy = `Run "apiary objects" to list them. If you have changed --media.s3.bucket or --data, ` +
	`copy "media/blobs" from the old data directory. Otherwise recover them from a backup.`

// probeSample returns a clusterstatus.Probe that reports problem if hasDamage finds a damaged object. The
// problem has no count, so that the findings of all replicas can be merged.
func probeSample(hasDamage func(context.Context) (bool, error), problem string) clusterstatus.Probe {
	return func(ctx context.Context) ([]*clusterstatus.Finding, error) {
		damaged, err := hasDamage(ctx)
		if !damaged {
			return nil, err
		}
		return []*clusterstatus.Finding{clusterstatus.Error(problem, damageRemedy)}, nil
	}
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
