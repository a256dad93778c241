package main

import (
	"context"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"runtime/pprof"
	"sync"
)

// profileBytesPerSecond is the slowest read that a broker's profile covers to its end. The length of that profile is
// fixed when it begins, and an idle broker adds few samples.
const profileBytesPerSecond = 64 << 20

// profiledRead is read, with CPU profiles of the client and of each broker if the trial has a directory for them.
func (t *trial) profiledRead(ctx context.Context) error {
	if t.profiles == "" {
		return t.read(ctx)
	}
	if err := os.MkdirAll(t.profiles, 0o755); err != nil {
		return err
	}
	prefix := filepath.Join(t.profiles, "read-"+columnNames[t.column])
	file, err := os.Create(prefix + "-client.prof")
	if err != nil {
		return err
	}
	if err := pprof.StartCPUProfile(file); err != nil {
		return errors.Join(err, file.Close())
	}
	page := fmt.Sprint("profile?seconds=", 1+t.bytes/profileBytesPerSecond)
	errs := make([]error, brokers)
	var profiles sync.WaitGroup
	for i := range brokers {
		profiles.Go(func() { errs[i] = t.cluster.Profile(ctx, i, page, fmt.Sprintf("%s-broker-%d.prof", prefix, i+1)) })
	}
	err = t.read(ctx)
	pprof.StopCPUProfile()
	profiles.Wait()
	return errors.Join(err, file.Close(), errors.Join(errs...))
}
