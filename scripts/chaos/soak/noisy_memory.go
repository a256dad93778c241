package main

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"time"

	"github.com/flotilla-log/flotilla/scripts/measure"
)

// noisyReplicas is the most replicas for which a broker promises to stay within noisyMemoryLimit.
const noisyReplicas = 500

// fillReplicas creates an idle topic that brings the brokers to noisyReplicas. Each has a replica of every partition.
func (s *soak) fillReplicas(ctx context.Context, dir string) error {
	page, err := s.saveDiagnostics(ctx, 0, dir, metricsPage)
	if err != nil {
		return err
	}
	missing := noisyReplicas - int32(parseScrape(string(page))["flotilla_replicas"])
	if missing <= 0 {
		return nil
	}
	s.logf("%d idle partitions bring each broker to %d replicas", missing, noisyReplicas)
	if err := s.createTopic(ctx, "idle-replicas", missing, nil); err != nil {
		return err
	}
	return s.recovered(ctx)
}

// memoryPeaks has the highest samples of each broker, in MiB.
type memoryPeaks struct{ resident, inCgroup [replicas]int64 }

func (s *soak) logPeaks(p *memoryPeaks) {
	if len(s.cgroups) == 0 {
		s.logf("peak MiB of the brokers: %v resident, without cgroups", p.resident)
		return
	}
	s.logf("peak MiB of the brokers: %v resident, %v of anonymous pages and sockets in their cgroups",
		p.resident, p.inCgroup)
}

// watchMemory samples the brokers for the time of the run. A kill leaves no evidence, so it also saves their profiles
// once a minute.
func (s *soak) watchMemory(ctx context.Context, o options) error {
	var peaks memoryPeaks
	defer s.logPeaks(&peaks)
	profiler := newWorkload(ctx, "profiles", s.cluster, o.seed)
	defer profiler.wg.Wait()
	defer profiler.cancel()
	for _, i := range s.members {
		profiler.loop(time.Minute, func(int) error {
			_, _ = s.saveDiagnostics(profiler.ctx, i, o.logDir(), heapPage, metricsPage) // or else the last ones stay
			return nil
		})
	}
	logged := time.Now()
	for end := time.Now().Add(o.time); time.Now().Before(end); {
		if err := s.sampleMemory(ctx, &peaks, o.logDir()); err != nil {
			return err
		}
		if time.Since(logged) >= time.Minute {
			s.logPeaks(&peaks)
			logged = time.Now()
		}
		if err := measure.Pause(ctx, retryPause); err != nil {
			return err
		}
	}
	return nil
}

func (s *soak) sampleMemory(ctx context.Context, peaks *memoryPeaks, dir string) error {
	for _, i := range s.members {
		usage, err := s.procs.Usage(i)
		if err != nil {
			return err
		}
		peaks.resident[i] = max(peaks.resident[i], usage.RSS/mebibyte)
		if len(s.cgroups) > 0 {
			peaks.inCgroup[i] = max(peaks.inCgroup[i], s.cgroups[i].Usage()/mebibyte)
		} else if usage.RSS > noisyMemoryLimit {
			// This forces no collection, so the heap profile still shows what was in use at the last one.
			_, err := s.saveDiagnostics(ctx, i, dir, heapPage, metricsPage, goroutinePage)
			return errors.Join(fmt.Errorf("broker %d exceeds its memory limit with %d MiB", i+1, peaks.resident[i]), err)
		}
	}
	return nil
}

// saveDiagnostics is savePages with retries.
func (s *soak) saveDiagnostics(ctx context.Context, i int, dir string, pages ...diagnosticPage) ([]byte, error) {
	if err := os.MkdirAll(dir, 0o700); err != nil {
		return nil, err
	}
	web := s.metricsClient()
	defer web.CloseIdleConnections()
	var last []byte
	err := eventually(ctx, func(ctx context.Context) (err error) {
		last, err = s.savePages(ctx, web, i, filepath.Join(dir, brokerName(i)), pages...)
		return err
	})
	return last, err
}

var reportedMemoryMetric = regexp.MustCompile(`^flotilla_memory_(disconnects_total|budget_bytes)`)

// reportMemory shows each broker's budget, and how many clients it has disconnected to stay within its memory limit.
func (s *soak) reportMemory(ctx context.Context, dir string) error {
	for _, i := range s.members {
		page, err := s.saveDiagnostics(ctx, i, filepath.Join(dir, "end"), metricsPage)
		if err != nil {
			return err
		}
		values := parseScrape(string(page))
		for _, name := range slices.Sorted(maps.Keys(values)) {
			if reportedMemoryMetric.MatchString(name) {
				s.logf("%s: %s %.0f", brokerName(i), name, values[name])
			}
		}
	}
	return nil
}
