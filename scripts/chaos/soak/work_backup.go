package main

import (
	"context"
	"errors"
	"time"

	"github.com/flotilla-log/flotilla/client"
)

func init() { register("backup", backups) }

// backups takes a backup of what all workloads write, deletes the older ones, and then verifies it.
func backups(_ context.Context, w *workload) error {
	verified := w.counter("verified backups")
	w.send(5*time.Second, func(int) error {
		ctx, cancel := context.WithTimeout(w.ctx, patience)
		defer cancel()
		taken, err := w.admin.CreateBackup(ctx, client.BackupOptions{})
		if err != nil {
			return err
		}
		all, err := w.admin.ListBackups(ctx)
		w.note(err)
		for _, b := range all {
			if b.ID != taken.ID {
				w.note(w.admin.DeleteBackup(ctx, b.ID))
			}
		}
		if _, err = w.admin.VerifyBackup(ctx, taken.ID); err == nil {
			verified.Add(1)
		} else if errors.Is(err, client.CodeInvalidRequest) {
			w.violation("%v", err)
		}
		return err
	})
	return nil
}
