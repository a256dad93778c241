package main

import (
	"context"
	"errors"
	"fmt"
	"os"
	"path/filepath"

	"github.com/flotilla-log/flotilla/client"
)

// recoverQuorum loses the disks of all brokers but one, and continues by the steps of the manual. As in trial_moves.go,
// the readers stop first and leave unread messages. They must get those, and the new ones behind the gap in the
// offsets. Only what was acknowledged in the last seconds before the loss may be missing.
func (s *soak) recoverQuorum(ctx context.Context) error {
	survivor := s.members[s.trial.seed/replicas%replicas] // seed%replicas is the broker of the other release
	lost := without(s.members, survivor)
	if err := s.stopReaders(ctx); err != nil {
		return err
	}
	rewind := s.markLedgers()
	if err := s.stopFlows(ctx); err != nil {
		return err
	}
	rewind()
	if err := eventually(ctx, s.healthy); err != nil {
		return fmt.Errorf("before the loss: %w", err)
	}
	s.logf("  recovering from broker %d", survivor+1)
	s.kill(lost...)
	request := client.RecoverRequest{Execute: true}
	for _, i := range lost {
		request.Lost = append(request.Lost, int32(i+1))
		if err := emptyDir(s.procs.Dir(i)); err != nil {
			return err
		}
	}
	err := eventuallyPatient(ctx, func(ctx context.Context) error {
		_, err := s.admin.Recover(ctx, request)
		return err
	})
	if err != nil {
		return fmt.Errorf("recovering: %w", err)
	}
	if err := s.start(ctx, lost...); err != nil {
		return fmt.Errorf("the replacements: %w", err)
	}
	if err := errors.Join(s.resumeFlows(), s.resumeRetention(ctx)); err != nil {
		return err
	}
	return eventually(ctx, s.healthy)
}

// emptyDir keeps the directory itself, which can be the mount point of a volume.
func emptyDir(dir string) error {
	entries, err := os.ReadDir(dir)
	for _, e := range entries {
		err = errors.Join(err, os.RemoveAll(filepath.Join(dir, e.Name())))
	}
	return err
}
