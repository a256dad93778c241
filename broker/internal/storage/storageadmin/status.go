package storageadmin

import (
	"context"
	"fmt"
	"strings"
	"time"

	"github.com/flotilla-log/flotilla/broker/calls"
	"github.com/flotilla-log/flotilla/broker/internal/base/panics"
	"github.com/flotilla-log/flotilla/broker/internal/base/peercall"
	"github.com/flotilla-log/flotilla/broker/internal/storage"
	"github.com/flotilla-log/flotilla/broker/metadata"
	"github.com/flotilla-log/flotilla/broker/metrics"
)

const reportTimeout = time.Second

// report is what one broker knows. The request names the topic whose partitions are wanted, if any.
type report struct {
	total      storage.Sizes
	partitions []partitionSizes
	problems   []string
}

type partitionSizes struct {
	partition int32
	storage.Sizes
}

var methodReport = calls.Method[string, report]{Number: peercall.StorageReport, Request: calls.String[string],
	Response: reportFields}

func reportFields(f *calls.Fields, r *report) {
	calls.Part(f, &r.total, sizesFields)
	calls.List(f, &r.partitions, func(f *calls.Fields, p *partitionSizes) {
		calls.Int(f, &p.partition)
		calls.Part(f, &p.Sizes, sizesFields)
	})
	calls.List(f, &r.problems, calls.String)
}

func sizesFields(f *calls.Fields, s *storage.Sizes) {
	calls.Int(f, &s.LocalBytes)
	calls.Int(f, &s.RemoteBytes)
	calls.Int(f, &s.BacklogBytes)
}

// oneLine shortens and cleans a text, which can come from the store.
func oneLine(text string) string {
	return fmt.Sprintf("%.500s", strings.ToValidUTF8(strings.Join(strings.Fields(text), " "), "?"))
}

func (a *Admin) report(topic string) (r report) {
	problem := func(format string, args ...any) {
		r.problems = append(r.problems, fmt.Sprintf("broker %d: %s", a.route.ID, oneLine(fmt.Sprintf(format, args...))))
	}
	if err := a.cfg.Fence.Problem(); err != nil {
		problem("object store: %v", err)
	}
	for _, p := range a.cfg.Tiered() {
		sizes := storage.Sizes{LocalBytes: p.LocalBytes, RemoteBytes: p.RemoteBytes, BacklogBytes: p.BacklogBytes}
		if r.total.Add(sizes); p.Topic == topic {
			r.partitions = append(r.partitions, partitionSizes{p.Partition, sizes})
		}
		if p.LastError != "" && r.problems == nil {
			problem("tiering of %s/%d: %s", p.Topic, p.Partition, p.LastError)
		}
	}
	if err := *a.scheduleErr.Load(); err != nil && a.route.Metadata.IsLeader() {
		problem("backup schedule: %v", err)
	}
	if text := a.compactionWarning(); text != "" {
		problem("%s", text)
	}
	return r
}

// reports asks the online brokers. It sends nothing in a cluster that does not use the store.
func (a *Admin) reports(ctx context.Context, topic string) []report {
	s := a.route.Metadata.Latest()
	if !s.ObjectStore.InUse() {
		return []report{a.report(topic)}
	}
	ctx, cancel := context.WithTimeout(ctx, reportTimeout)
	defer cancel()
	out := make([]report, len(s.Brokers))
	var g panics.Group
	g.SetLimit(16)
	for i, b := range s.SortedBrokers() {
		if b.AwaySinceMs != 0 {
			continue
		}
		g.Go(func() (err error) {
			if out[i], err = methodReport.Call(ctx, a.route.Peers, metadata.ServerAddress(b.ID), topic); err != nil {
				out[i].problems = []string{fmt.Sprintf("broker %d did not report its object store status", b.ID)}
			}
			return nil
		})
	}
	_ = g.Wait()
	return out
}

// DescribeStorage implements storage.Admin.
func (a *Admin) DescribeStorage(ctx context.Context, _ struct{}) (storage.Status, error) {
	o := &a.route.Metadata.Latest().ObjectStore
	status := storage.Status{InUse: o.InUse(), LastBackupMs: o.LastBackupMs}
	for _, r := range a.reports(ctx, "") {
		status.Add(r.total)
	}
	return status, nil
}

// DescribeTopicStorage implements storage.Admin.
func (a *Admin) DescribeTopicStorage(ctx context.Context, topic string) (storage.TopicStatus, error) {
	t, err := a.route.FindTopic(ctx, topic)
	if err != nil {
		return storage.TopicStatus{}, err
	}
	status := storage.TopicStatus{Partitions: map[int32]storage.Sizes{}, RetentionPaused: t.RetentionPaused()}
	for _, r := range a.reports(ctx, topic) {
		for _, p := range r.partitions {
			status.Partitions[p.partition] = p.Sizes
		}
	}
	return status, nil
}

// Warnings are for the cluster's status. Unlike Problems, they do not stop a rolling restart.
func (a *Admin) Warnings(ctx context.Context) (warnings []string) {
	for _, r := range a.reports(ctx, "") {
		warnings = append(warnings, r.problems...)
	}
	if v := a.versioning.Load(); v != nil && v.Warning() != "" {
		warnings = append(warnings, v.Warning()+" (--no-versioning-warning hides this)")
	}
	s := a.route.Metadata.Latest()
	paused := s.ExpiryPaused("")
	for range s.PausedTopics() {
		paused = true
		break
	}
	if paused {
		cause := "a restore"
		if s.Recovery != nil {
			cause = "a restore or recovery"
		}
		warnings = append(warnings, "retention is paused after "+cause+": see 'flotilla backup resume-retention'")
	}
	return warnings
}

// Metrics describes this broker.
func (a *Admin) Metrics() metrics.Storage {
	r := a.report("")
	return metrics.Storage{
		RemoteBytes: r.total.RemoteBytes, BacklogBytes: r.total.BacklogBytes, Failing: r.problems != nil,
		Fenced: a.cfg.Fence.Fenced(), BackupEvery: a.cfg.BackupEvery,
		LastBackupMs: a.route.Metadata.Latest().ObjectStore.LastBackupMs,
	}
}
