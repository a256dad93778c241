package main

import (
	"context"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"sync"
	"syscall"
	"time"

	"github.com/flotilla-log/flotilla/scripts/measure"
)

// profileFor is how many seconds a CPU profile covers.
const profileFor = 10

// profile has each broker profile its processor time, one file after the other, if that was asked for. The returned
// function ends that, waits for the last files, and adds one about the first broker's memory.
func (b *bench) profile(ctx context.Context, step string) (wait func()) {
	if b.profiles == "" {
		return func() {}
	}
	var wg sync.WaitGroup
	ended := make(chan struct{})
	for i := range brokers {
		wg.Go(func() {
			for n := 1; ; n++ {
				if err := b.save(ctx, i, fmt.Sprintf("%s-%d-%02d.pprof", step, i+1, n)); err != nil {
					fmt.Fprintf(b.out, "no profile of broker %d: %v\n", i+1, err)
					return
				}
				select {
				case <-ended:
					return
				default:
				}
			}
		})
	}
	return func() {
		close(ended)
		wg.Wait()
		if err := b.cluster.Profile(ctx, 0, "allocs", filepath.Join(b.profiles, step+"-1-memory.pprof")); err != nil {
			fmt.Fprintf(b.out, "no profile of the memory of broker 1: %v\n", err)
		}
	}
}

func (b *bench) save(ctx context.Context, i int, file string) error {
	if err := os.MkdirAll(b.profiles, 0o755); err != nil {
		return err
	}
	for {
		err := b.cluster.Profile(ctx, i, fmt.Sprint("profile?seconds=", profileFor), filepath.Join(b.profiles, file))
		if !errors.Is(err, syscall.ECONNREFUSED) {
			return err
		}
		if err := measure.Pause(ctx, 10*time.Millisecond); err != nil {
			return err
		}
	}
}
