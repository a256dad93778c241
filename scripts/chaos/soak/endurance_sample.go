package main

import (
	"context"
	"encoding/binary"
	"errors"
	"fmt"
	"io/fs"
	"net/http"
	"os"
	"path/filepath"
	"strings"
	"sync"
	"time"

	"github.com/flotilla-log/flotilla/broker/metadata/boltfile"
	"github.com/flotilla-log/flotilla/scripts/measure"
)

const (
	mebibyte     = 1 << 20
	controlEvery = 100 * time.Millisecond
)

// sampler measures the brokers. It appends each sample to samples.tsv in its directory, and keeps the profiles, metrics
// and file list of the last sample with each label.
type sampler struct {
	*cluster
	dir            string
	web            *http.Client
	table, scratch *os.File
	timings        timings
	began          time.Time
	previous       [replicas]scrape
	previousAt     [replicas]time.Time
}

func newSampler(c *cluster, dir string) (_ *sampler, err error) {
	s := &sampler{cluster: c, dir: dir, began: time.Now(), web: c.metricsClient()}
	if err := os.MkdirAll(dir, 0o700); err != nil {
		return nil, err
	}
	s.table, err = os.Create(filepath.Join(dir, "samples.tsv"))
	if err != nil {
		return nil, err
	}
	s.scratch, err = os.Create(c.procs.Dir(0) + ".control")
	if err != nil {
		return nil, errors.Join(err, s.table.Close())
	}
	return s, nil
}

func (s *sampler) close() error {
	s.web.CloseIdleConnections()
	return errors.Join(s.table.Close(), s.scratch.Close())
}

func brokerName(i int) string { return fmt.Sprint("broker-", i+1) }

// takeAfter pauses, and then takes a sample.
func (s *sampler) takeAfter(ctx context.Context, pause time.Duration, label string) (sample, error) {
	if err := measure.Pause(ctx, pause); err != nil {
		return nil, err
	}
	ctx, cancel := context.WithTimeout(ctx, patience)
	defer cancel()
	got := s.timings.takeMeans()
	for i := range replicas {
		prefix := filepath.Join(s.dir, brokerName(i)+"-"+label)
		if err := errors.Join(s.readProcess(ctx, i, prefix, got), s.readDisk(ctx, i, prefix, got)); err != nil {
			return nil, fmt.Errorf("sampling %s: %w", brokerName(i), err)
		}
	}
	if err := eventually(ctx, func(ctx context.Context) error { return s.readCluster(ctx, got) }); err != nil {
		return nil, fmt.Errorf("sampling the cluster: %w", err)
	}
	var rows strings.Builder
	seconds := time.Since(s.began).Seconds()
	for _, one := range got.sorted() {
		fmt.Fprintf(&rows, "%.0f\t%s\t%s\t%s\t%.2f\n", seconds, label, one.name, one.of, got[one])
	}
	_, err := s.table.WriteString(rows.String())
	return got, err
}

func (s *sampler) readCluster(ctx context.Context, got sample) error {
	topics, err := s.admin.ListTopics(ctx, false)
	if err != nil {
		return err
	}
	ids, err := s.admin.ListTransactions(ctx)
	got[series{topicCount, "cluster"}] = float64(len(topics))
	got[series{transactionCount, "cluster"}] = float64(len(ids))
	return err
}

func (s *sampler) readProcess(ctx context.Context, i int, prefix string, got sample) error {
	// A sync.Pool keeps its contents for one collection, so there are two.
	body, err := s.savePages(ctx, s.web, i, prefix, goroutinePage, collectedHeapPage, collectedHeapPage, metricsPage)
	if err != nil {
		return err
	}
	return s.readMetrics(i, parseScrape(string(body)), got)
}

func (s *sampler) readMetrics(i int, now scrape, got sample) (err error) {
	const appends = "flotilla_append_duration_seconds"
	value := func(name string) float64 {
		v, ok := now[name]
		if !ok {
			err = fmt.Errorf("the metric %s is missing", name)
		}
		return v
	}
	increase := func(name string) float64 { return value(name) - s.previous[i][name] }
	values := now.countSeries()
	values[liveHeap] = value("go_gc_heap_live_bytes") / mebibyte
	values[goroutines] = value("go_goroutines")
	values[descriptors] = value("process_open_fds")
	values[internalLogSize] = now.sum(`flotilla_topic_log_bytes{topic="__`) / mebibyte
	values[logSize] = value("flotilla_log_bytes")/mebibyte - values[internalLogSize]
	values[processorUse] = 100 * increase("process_cpu_seconds_total") / time.Since(s.previousAt[i]).Seconds()
	if count := increase(appends + "_count"); count > 0 {
		values[appendMean] = 1000 * increase(appends+"_sum") / count
		values[appendTail] = 1000 * now.p99Since(s.previous[i], appends)
	}
	for q, v := range values {
		got[series{q, brokerName(i)}] = v
	}
	got[series{groupCount, "cluster"}] += now.sum("flotilla_groups{")
	got[series{sessionCount, "cluster"}] += now.sum("flotilla_mqtt_sessions{")
	s.previous[i], s.previousAt[i] = now, time.Now()
	return err
}

func (s *sampler) readDisk(ctx context.Context, i int, prefix string, got sample) error {
	dir, broker := s.procs.Dir(i), brokerName(i)
	journal, err := os.Stat(filepath.Join(dir, "journal.log"))
	if err != nil {
		return err
	}
	got[series{journalSize, broker}] = float64(journal.Size()) / mebibyte
	var files []string
	err = fs.WalkDir(os.DirFS(dir), ".", func(path string, _ fs.DirEntry, err error) error {
		if errors.Is(err, fs.ErrNotExist) { // its topic has just been deleted
			return nil
		}
		if !strings.HasPrefix(path, "partitions/__") { // see internalLogSize
			files = append(files, path)
		}
		return err
	})
	if err != nil {
		return err
	}
	got[series{dataFiles, broker}] = float64(len(files))
	if err := os.WriteFile(prefix+".files", []byte(strings.Join(files, "\n")), 0o600); err != nil {
		return err
	}
	return eventually(ctx, func(context.Context) error { // a read that overlaps a write may be inconsistent
		log, err := boltfile.Read(filepath.Join(dir, "metadata", "raft.db"))
		if err != nil {
			return err
		}
		entries := log.Buckets["logs"]
		if len(entries) == 0 {
			return errors.New("the metadata log has no entries")
		}
		got[series{metadataEntries, broker}] = float64(len(entries))
		got[series{metadataWritten, broker}] = float64(binary.BigEndian.Uint64(entries[len(entries)-1].Key))
		return nil
	})
}

// timeControl measures what an append needs of the machine: a thread wakes up, and syncs a write to the brokers' disk.
func (s *sampler) timeControl(ctx context.Context) error {
	due := time.Now().Add(time.Millisecond)
	if err := measure.Pause(ctx, time.Millisecond); err != nil {
		return err
	}
	_, err := s.scratch.WriteAt([]byte{1}, 0)
	err = errors.Join(err, s.scratch.Sync())
	s.timings.add(control, time.Since(due))
	return err
}

// timings collects durations between two samples. It is safe for concurrent use.
type timings struct {
	mu    sync.Mutex
	taken map[series][]time.Duration
}

func (t *timings) add(s series, d time.Duration) {
	t.mu.Lock()
	defer t.mu.Unlock()
	if t.taken == nil {
		t.taken = map[series][]time.Duration{}
	}
	t.taken[s] = append(t.taken[s], d)
}

// takeMeans returns milliseconds, and starts the next interval.
func (t *timings) takeMeans() sample {
	t.mu.Lock()
	defer t.mu.Unlock()
	means := sample{}
	for s, all := range t.taken {
		for _, d := range all {
			means[s] += 1000 * d.Seconds() / float64(len(all))
		}
	}
	clear(t.taken)
	return means
}
