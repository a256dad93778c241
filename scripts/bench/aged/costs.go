package main

import (
	"context"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"syscall"
	"time"

	"github.com/flotilla-log/flotilla/scripts/measure"
)

const mib = 1 << 20

// procValue reads the number after a key in one of a broker's files under /proc.
func (t *trial) procValue(broker int, file, key string) (value float64, _ error) {
	text, err := os.ReadFile(fmt.Sprintf("/proc/%d/%s", t.pids()[broker], file))
	if err != nil {
		return 0, err
	}
	_, rest, _ := strings.Cut(string(text), key+":")
	_, err = fmt.Sscan(rest, &value)
	return value, err
}

// notePeak records a broker's largest resident memory since its start or the last call.
func (t *trial) notePeak(broker int, when string) error {
	kib, err := t.procValue(broker, "status", "VmHWM")
	if err != nil {
		return err
	}
	if t.real.pid != 0 {
		t.note("Peak memory "+when+", MiB", kib/1024)
		return nil
	}
	t.noteAtMost("Peak memory "+when+", MiB", kib/1024, float64(t.limitMiB))
	const resetPeak = "5"
	return os.WriteFile(fmt.Sprintf("/proc/%d/clear_refs", t.pids()[broker]), []byte(resetPeak), 0)
}

// notePeaks records the largest resident memory that any broker has had since its start.
func (t *trial) notePeaks(when string) error {
	largest := 0.0
	for broker := range t.pids() {
		kib, err := t.procValue(broker, "status", "VmHWM")
		if err != nil {
			return err
		}
		largest = max(largest, kib/1024)
	}
	t.noteAtMost("Peak memory "+when+", MiB", largest, float64(t.limitMiB))
	return nil
}

// profile requests a profile of the first broker, and keeps it if -profiles is set.
func (t *trial) profile(ctx context.Context, page, name string) error {
	if t.profiles == "" {
		return t.cluster.Profile(ctx, 0, page, os.DevNull)
	}
	return t.cluster.Profile(ctx, 0, page, t.profileFile(name))
}

func (t *trial) profileFile(name string) string {
	return filepath.Join(t.profiles, strings.ReplaceAll(fmt.Sprintf("%s-%s-%s.pprof", t.row, t.column, name), " ", "-"))
}

// profiled runs a step. If -profiles is set, it keeps two profiles of each broker: of its CPU time for a period from
// the step's start, and of its allocations until the step's end.
func (t *trial) profiled(ctx context.Context, name string, period time.Duration, step func() error) error {
	if t.profiles == "" {
		return step()
	}
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	brokers := len(t.cluster.Addrs())
	save := func(page, kind string) error {
		return each(brokers, brokers, func(i int) error {
			return poll(ctx, 10*time.Millisecond, func() (bool, error) {
				err := t.cluster.Profile(ctx, i, page, t.profileFile(fmt.Sprintf("%s-%s-%d", name, kind, i+1)))
				if errors.Is(err, syscall.ECONNREFUSED) { // the step may be what starts the broker
					return false, nil
				}
				return true, err
			})
		})
	}
	cpu := make(chan error, 1)
	go func() { cpu <- save(fmt.Sprint("profile?seconds=", max(1, int(period.Seconds()))), "cpu") }()
	if err := step(); err != nil {
		return err
	}
	return errors.Join(<-cpu, save("allocs", "allocs"))
}

// noteHeld records the first broker's live heap and stacks, and its descriptors.
func (t *trial) noteHeld(ctx context.Context, when string) error {
	for range 2 { // a sync.Pool survives one collection
		if err := t.profile(ctx, "heap?gc=1", when); err != nil {
			return err
		}
	}
	m, err := t.cluster.Metrics(ctx, 0)
	if err != nil {
		return err
	}
	heap, stacks, files := m["go_memstats_heap_alloc_bytes"], m["go_memstats_stack_inuse_bytes"], m["process_open_fds"]
	if min(heap, stacks, files) == 0 {
		return errors.New("the broker does not report its heap, stacks and descriptors")
	}
	t.note("Live memory "+when+", MiB", (heap+stacks)/mib)
	t.note("Descriptors "+when, files)
	return nil
}

// noteIdle records the CPU time that the first broker takes while no client sends anything.
func (t *trial) noteIdle(ctx context.Context, seconds int) error {
	before, err := t.cluster.Usage(0)
	if err != nil {
		return err
	}
	if t.profiles == "" {
		err = measure.Pause(ctx, time.Duration(seconds)*time.Second)
	} else {
		err = t.profile(ctx, fmt.Sprint("profile?seconds=", seconds), "cpu")
	}
	if err != nil {
		return err
	}
	after, err := t.cluster.Usage(0)
	if err != nil {
		return err
	}
	t.note("Idle CPU, % of a core", 100*(after.CPU-before.CPU).Seconds()/float64(seconds))
	return nil
}

// noteCrash kills the first broker, and records what its start costs.
func (t *trial) noteCrash(ctx context.Context) error {
	if err := t.notePeak(0, "under load"); err != nil {
		return err
	}
	t.cluster.Kill(0)
	if err := t.timed("Start after SIGKILL", func() error { return t.start(ctx) }); err != nil {
		return err
	}
	read, err := t.procValue(0, "io", "rchar")
	if err != nil {
		return err
	}
	t.noteAim("Read by the start, MB", read/1e6, 2000)
	return t.notePeak(0, "of the start")
}
