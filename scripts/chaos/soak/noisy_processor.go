package main

import (
	"context"
	"errors"
	"fmt"
	"io"
	"net/http"
	"slices"
	"strconv"
	"strings"
	"sync"
	"time"

	"github.com/flotilla-log/flotilla/client"
	"github.com/flotilla-log/flotilla/scripts/measure"
)

// Before the noisy tenant begins, a busy tenant saturates the processors while a small one measures its latency.
// Neither may see an error. Latency and throughput depend on the machine, so they are only reported.

const (
	busyName, smallName = "busy", "small"
	probeEvery          = 10 * time.Millisecond
	// The start of a flood is reported separately, because brokers need that time to find the busy tenant's share.
	floodStart, floodPhase = 3 * time.Second, 6 * time.Second
	// aloneAfter is how long brokers take to notice that the small tenant has stopped.
	aloneAfter = 6500 * time.Millisecond
)

// saturate alternates between phases without and with each flood.
func (s *soak) saturate(ctx context.Context, o options) error {
	small, busy := newWorkload(ctx, smallName, s.cluster, o.seed), newWorkload(ctx, busyName, s.cluster, o.seed)
	defer small.wg.Wait()
	defer small.cancel()
	defer busy.cancel()
	for _, w := range []*workload{small, busy} {
		if _, err := w.createTenantWithTopic(ctx, floodTopic, floodPartitions); err != nil {
			return err
		}
	}
	probe, err := floodKafka(small, 0)
	if err != nil {
		return err
	}
	small.p99(probe, time.Second) // connects to all brokers
	s.undisturbed.Store(true)
	defer s.undisturbed.Store(false)
	for _, name := range o.floods {
		if err := s.compare(small, probe, name); err != nil {
			return fmt.Errorf("the %s flood: %w", name, err)
		}
	}
	return s.checkThrottling(small)
}

func (s *soak) compare(small *workload, probe func(context.Context) error, name string) error {
	without := small.p99(probe, floodPhase)
	busy := newWorkload(small.ctx, busyName, s.cluster, small.seed)
	defer busy.cancel()
	sent := busy.counter("sent")
	if err := floods[name].start(busy, sent); err != nil {
		return err
	}
	atStart := small.p99(probe, floodStart)
	var with float64
	beside := sent.rateDuring(func() { with = small.p99(probe, floodPhase) })
	_ = measure.Pause(busy.ctx, aloneAfter)
	alone := sent.rateDuring(func() { _ = measure.Pause(busy.ctx, floodPhase) })
	s.logf("%s flood: %.0f messages/s alone, and %.0f beside another tenant (%.2f times)",
		name, alone, beside, beside/alone)
	s.logf("  that tenant's p99 goes from %.1f to %.1f ms (%.1f times; %.1f ms at first)",
		without, with, with/without, atStart)
	return errors.Join(busy.awaitProgress(small.ctx), busy.finish(small.ctx))
}

// rateDuring returns the increase per second while f runs.
func (c *counter) rateDuring(f func()) float64 {
	before, began := c.Load(), time.Now()
	f()
	return float64(c.Load()-before) / time.Since(began).Seconds()
}

func (f flood) start(w *workload, sent *counter) error {
	var connections []func(context.Context) error
	for i := range f.connections {
		send, err := f.dial(w, i%replicas)
		if err != nil {
			return err
		}
		connections = append(connections, send)
	}
	for _, send := range slices.Repeat(connections, f.senders) {
		w.send(0, func(int) error {
			err := send(w.ctx)
			if err == nil {
				sent.Add(1)
			}
			return err
		})
	}
	return nil
}

// p99 calls probe at a fixed rate, without waiting for earlier calls. The result is in milliseconds.
func (w *workload) p99(probe func(context.Context) error, phase time.Duration) float64 {
	took, began := make([]time.Duration, phase/probeEvery), time.Now()
	var calls sync.WaitGroup
	for i := range took {
		due := began.Add(time.Duration(i) * probeEvery)
		_ = measure.Pause(w.ctx, time.Until(due))
		calls.Go(func() {
			w.note(attempt(w.ctx, probe))
			took[i] = time.Since(due)
		})
	}
	calls.Wait()
	slices.Sort(took)
	return took[len(took)*99/100].Seconds() * 1000
}

// checkThrottling fails if a broker has throttled the small tenant.
func (s *soak) checkThrottling(w *workload) error {
	sums, err := w.sumMetrics()
	if err != nil {
		return err
	}
	throttled := func(tenant string) float64 {
		return sums[fmt.Sprintf("flotilla_tenant_cpu_throttled_seconds_total{tenant=%q}", tenant)]
	}
	s.logf("the brokers throttled the busy tenant for %.1f s and the default one for %.1f s; batching pauses: %.1f s",
		throttled(busyName), throttled("default"), sums["flotilla_batching_pause_seconds_total"])
	if seconds := throttled(smallName); seconds > 0 {
		return fmt.Errorf("the small tenant was throttled for %.1f s", seconds)
	}
	return nil
}

// sumMetrics adds up each series over all brokers.
func (w *workload) sumMetrics() (map[string]float64, error) {
	operator, err := client.LoadTLS(w.tlsDir("client", "admin"))
	if err != nil {
		return nil, err
	}
	web, sums := w.webClient(operator), map[string]float64{}
	for _, i := range w.members {
		resp, err := openWeb(w.ctx, web, http.MethodGet, w.procs.MetricsAddr(i)+"/metrics", "", http.Header{})
		if err != nil {
			return nil, err
		}
		text, err := io.ReadAll(resp.Body)
		if err := errors.Join(err, resp.Body.Close()); err != nil {
			return nil, err
		}
		for line := range strings.SplitSeq(string(text), "\n") {
			series, number, _ := strings.Cut(line, " ")
			if value, err := strconv.ParseFloat(number, 64); err == nil {
				sums[series] += value
			}
		}
	}
	return sums, nil
}
