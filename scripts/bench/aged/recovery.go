package main

import (
	"context"
	"errors"
	"fmt"
	"os"

	"github.com/flotilla-log/flotilla/client"
)

// recovery loses two of three brokers with their disks, continues from the third, and replaces them. The survivor has
// had the time of the uploads to copy every record, so none may be missing.
func (t *trial) recovery(ctx context.Context) error {
	if err := t.notePeaks("before the kill"); err != nil {
		return err
	}
	lost, request := []int{1, 2}, client.RecoverRequest{Execute: true}
	for _, broker := range lost {
		t.cluster.Kill(broker)
		if err := os.RemoveAll(t.cluster.Dir(broker)); err != nil {
			return err
		}
		request.Lost = append(request.Lost, int32(broker+1))
	}
	err := t.timed("Recovery", func() error {
		return until(ctx, func() error {
			_, err := t.admin.Recover(ctx, request)
			return err
		})
	})
	if err != nil {
		return err
	}
	y, err := t.readArchive(ctx, t.cluster.KafkaAddrs()[:1], archive)
	if err != nil {
		return err
	}
	err = t.timed("Rebuild of two brokers", func() error {
		return errors.Join(t.cluster.StartSome(ctx, lost), until(ctx, func() error { return t.checkHealthy(ctx) }))
	})
	if err != nil {
		return err
	}
	return t.noteDelivered(ctx, y)
}

func (t *trial) checkHealthy(ctx context.Context) error {
	status, err := t.admin.Status(ctx)
	if err == nil && len(status.Problems) > 0 {
		err = fmt.Errorf("the cluster reports %d problems, such as %s", len(status.Problems), status.Problems[0])
	}
	return err
}
