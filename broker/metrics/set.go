package metrics

import (
	"regexp"
	"sync/atomic"
	"time"

	"github.com/prometheus/client_golang/prometheus"
	"github.com/prometheus/client_golang/prometheus/collectors"

	"github.com/flotilla-log/flotilla/broker/api"
	"github.com/flotilla-log/flotilla/broker/internal/base/panics"
)

// namespace begins every name but those of the Go runtime and the process.
const namespace = "flotilla"

// The listeners that requests and connections come from, as labels have them.
const (
	ListenerGRPC   = "grpc"
	ListenerKafka  = "kafka"
	ListenerSQS    = "sqs"
	ListenerPubSub = "pubsub"
	ListenerPeer   = "peer"
	// ListenerConsole are people with a browser.
	ListenerConsole = "console"
)

// The ways in which damage is found, as labels have them.
const (
	FoundAtOpen  = "open"  // recovery, when a replica is opened
	FoundInUse   = "use"   // by a read or write
	FoundByScrub = "scrub" // in the background
	FoundByPeers = "digest"
)

// Set is everything that a broker counts, and a registry of its own, so that several brokers in one process do not
// share it. All fields may be used by many goroutines at once.
type Set struct {
	// MemoryLimit is in bytes.
	MemoryLimit prometheus.Gauge
	memory      *memoryCollector

	registry *prometheus.Registry
	topics   topicMeters

	requests    *prometheus.HistogramVec // listener, api
	operations  *prometheus.CounterVec   // listener, operation
	errors      *prometheus.CounterVec   // listener, operation, code
	recovered   *prometheus.CounterVec   // task
	appendTime  prometheus.Histogram
	syncTime    prometheus.Histogram
	diskSync    prometheus.Histogram
	recordBytes counters
	zones       zoneBytes
	messages    messageCounters
	refusals    atomic.Int64 // operations that failed, but for what is ordinary
	history     history
	writers     writers

	// Exceeded counts uses that were more than a quota allows, by the limit's name.
	Exceeded *prometheus.CounterVec
	// BatchingPauses counts the seconds for which producers were asked to pause, so that their batches grow.
	BatchingPauses prometheus.Counter

	// AuditLost are events that are not in the audit log, or not in its topic.
	AuditLost prometheus.Counter

	// Elections are leaderships that began on this broker.
	Elections prometheus.Counter
	// Rebalances are new generations of groups coordinated here.
	Rebalances prometheus.Counter
	// PartitionsAdded counts the partitions that this broker has added automatically, as the controller.
	PartitionsAdded prometheus.Counter
	// ReclaimedBytes counts the acknowledged messages that were deleted because this broker was low on disk space.
	ReclaimedBytes prometheus.Counter
	// SchemaRejected counts the records that failed schema validation.
	SchemaRejected prometheus.Counter
	// Damage counts damage found, by how (FoundAtOpen and so on).
	Damage *prometheus.CounterVec
	// Quarantines are replicas whose files were set aside; Rebuilds those of them that are whole again.
	Quarantines, Rebuilds prometheus.Counter
	// Repairs are index files that were damaged and written anew from their segments.
	Repairs prometheus.Counter
	// ReplicaFailures counts replicas that were closed and opened again after a failure that is no damage.
	ReplicaFailures prometheus.Counter
	// Divergences are alarms: replicas that applied the same entries and differ.
	Divergences prometheus.Counter
	// DigestChecks counts comparisons of digests with one other replica.
	DigestChecks prometheus.Counter
	// ScrubBytes were read and checked in the background; ScrubPasses went over all replicas.
	ScrubBytes, ScrubPasses prometheus.Counter
	// CompactionBytes were read and written by compaction, which removed CompactedRecords and CompactedBytes.
	CompactionBytes, CompactedRecords, CompactedBytes prometheus.Counter
	// CompactionFailures are passes that ended with an error.
	CompactionFailures prometheus.Counter
}

// counters are the metrics by topic.
type counters struct {
	appendedBytes, appendedRecords, ackedBytes, ackedRecords, fetchedBytes,
	fetchedRecords *prometheus.CounterVec
}

// syncBuckets are for one fsync: a good disk takes a tenth of a millisecond, a bad moment of a shared one seconds.
var syncBuckets = []float64{0.0001, 0.00025, 0.0005, 0.001, 0.0025, 0.005, 0.01, 0.025, 0.05, 0.1, 0.25, 0.5, 1, 2.5}

// waitBuckets are for what includes an fsync, a network and perhaps an election.
var waitBuckets = []float64{0.0005, 0.001, 0.0025, 0.005, 0.01, 0.025, 0.05, 0.1, 0.25, 0.5, 1, 2.5, 5, 10, 30}

// requestBuckets are fewer: there are many series of them.
var requestBuckets = []float64{0.001, 0.005, 0.01, 0.05, 0.1, 0.5, 1, 5, 30}

// New makes a set in which everything is zero. Version is told in flotilla_build_info.
func New(version string) *Set {
	s := &Set{registry: prometheus.NewRegistry()}
	s.makeTraffic()
	s.makeZones()
	s.makeMessages()
	s.makeHealth()
	s.makeMemory()
	info := prometheus.NewGauge(prometheus.GaugeOpts{
		Namespace: namespace, Name: "build_info", Help: "Always 1, labelled with the version.",
		ConstLabels: prometheus.Labels{"version": labelValue(version)},
	})
	info.Set(1)
	liveHeap := collectors.GoRuntimeMetricsRule{Matcher: regexp.MustCompile(`^/gc/heap/live:bytes$`)}
	s.registry.MustRegister(info, collectors.NewGoCollector(collectors.WithGoCollectorRuntimeMetrics(liveHeap)),
		collectors.NewProcessCollector(collectors.ProcessCollectorOpts{}))
	return s
}

func (s *Set) makeTraffic() {
	s.requests = s.histogramVec("request_duration_seconds",
		"Request latency by listener and API, including time spent waiting for records (Fetch) or members (JoinGroup).",
		requestBuckets, "listener", "api")
	s.operations = s.counterVec("operations_total",
		"Broker operations. A produce request counts once per partition.", "listener", "operation")
	s.errors = s.counterVec("operation_errors_total", "Operations that failed, by error code.", "listener",
		"operation", "code")
	s.Exceeded = s.counterVec("quota_exceeded_total",
		"Requests and connections throttled, by quota.", "quota")
	for _, limit := range []string{api.ProduceRate, api.FetchRate, api.RequestTime, api.MutationRate, api.ConnectionRate} {
		s.Exceeded.WithLabelValues(limit) // it is 0 and not missing before it happens
	}
	s.BatchingPauses = s.counter("batching_pause_seconds_total",
		"Time for which producers were asked to pause and fill their batches, because the broker was short of CPU.")
	s.AuditLost = s.counter("audit_lost_total",
		"Audit events that could not be written to the audit log or audit topic.")
	s.appendTime = s.histogram("append_duration_seconds",
		"Commit latency of batches on this broker's leaders, including fsync and quorum replication.", waitBuckets)
	s.syncTime = s.histogram("log_sync_duration_seconds",
		"Time that leader and follower logs waited for disk syncs.", syncBuckets)
	s.diskSync = s.histogram("disk_sync_duration_seconds",
		"Duration of syncs of partition files and the shared journal.", syncBuckets)
	s.recordBytes = counters{
		appendedBytes: s.counterVec("topic_appended_bytes_total", "Batch bytes accepted by leaders on this broker.",
			"topic"),
		appendedRecords: s.counterVec("topic_appended_records_total", "Records accepted by leaders on this broker.",
			"topic"),
		ackedBytes: s.counterVec("topic_acknowledged_bytes_total",
			"Batch bytes committed by leaders on this broker.", "topic"),
		ackedRecords: s.counterVec("topic_acknowledged_records_total",
			"Records committed by leaders on this broker.", "topic"),
		fetchedBytes: s.counterVec("topic_fetched_bytes_total",
			"Bytes fetched or delivered from this broker.", "topic"),
		fetchedRecords: s.counterVec("topic_fetched_records_total", "Records fetched or delivered from this broker.",
			"topic"),
	}
	s.topics = topicMeters{set: s}
}

func (s *Set) makeHealth() {
	s.recovered = s.counterVec("recovered_panics_total",
		"Panics that the broker recovered from, by listener or background task. Each one is a bug.", "task")
	for _, task := range panics.Tasks {
		s.recovered.WithLabelValues(task) // so that the first panic is an increase
	}
	s.Elections = s.counter("leader_elections_total", "Times that this broker became a partition leader.")
	s.Rebalances = s.counter("group_rebalances_total", "Rebalances of consumer groups coordinated by this broker.")
	s.PartitionsAdded = s.counter("partitions_auto_added_total", "Partitions that this controller added to busy topics.")
	s.ReclaimedBytes = s.counter("disk_reclaimed_bytes_total",
		"Estimated size of the acknowledged queue messages that were deleted early because disk space was low.")
	s.SchemaRejected = s.counter("schema_rejected_records_total", "Records that failed schema validation.")
	s.Damage = s.counterVec("damage_detected_total",
		"Corrupt files detected, by source: open (recovery), use (read or write), scrub, digest (replica divergence).",
		"found_by")
	for _, by := range []string{FoundAtOpen, FoundInUse, FoundByScrub, FoundByPeers} {
		s.Damage.WithLabelValues(by) // so that a rate can be taken from the start
	}
	s.Quarantines = s.counter("replica_quarantines_total", "Replicas quarantined because of corruption.")
	s.Rebuilds = s.counter("replica_rebuilds_total",
		"Quarantined replicas that were rebuilt from the others and vote again.")
	s.Repairs = s.counter("index_repairs_total", "Corrupt index files rebuilt from their segments.")
	s.ReplicaFailures = s.counter("replica_failures_total", "Replicas reopened after a failure other than corruption.")
	s.Divergences = s.counter("divergence_alarms_total",
		"Replicas that diverged after applying the same entries. Check the broker log if this is above 0.")
	s.DigestChecks = s.counter("digest_checks_total", "Comparisons of a leader's digest with another replica's.")
	s.ScrubBytes = s.counter("scrub_bytes_total", "Bytes verified by the scrub.")
	s.CompactionBytes = s.counter("compaction_io_bytes_total", "Bytes that compaction read and wrote.")
	s.CompactedRecords = s.counter("compaction_removed_records_total",
		"Records that compaction removed from replicas on this broker.")
	s.CompactedBytes = s.counter("compaction_removed_bytes_total", "Bytes freed by compaction.")
	s.CompactionFailures = s.counter("compaction_failures_total",
		"Failed compaction passes. They are retried.")
	s.ScrubPasses = s.counter("scrub_passes_total", "Completed scrub passes over all replicas.")
}

func (s *Set) counter(name, help string) prometheus.Counter {
	c := prometheus.NewCounter(prometheus.CounterOpts{Namespace: namespace, Name: name, Help: help})
	s.registry.MustRegister(c)
	return safeCounter{c}
}

func (s *Set) counterVec(name, help string, labels ...string) *prometheus.CounterVec {
	c := newSafeCounterVec(prometheus.BuildFQName(namespace, "", name), help, labels)
	s.registry.MustRegister(c)
	return c
}

func (s *Set) histogram(name, help string, buckets []float64) prometheus.Histogram {
	h := prometheus.NewHistogram(prometheus.HistogramOpts{Namespace: namespace, Name: name, Help: help, Buckets: buckets})
	s.registry.MustRegister(h)
	return h
}

func (s *Set) histogramVec(name, help string, buckets []float64, labels ...string) *prometheus.HistogramVec {
	h := prometheus.V2.NewHistogramVec(prometheus.HistogramVecOpts{
		HistogramOpts:  prometheus.HistogramOpts{Namespace: namespace, Name: name, Help: help, Buckets: buckets},
		VariableLabels: safeLabels(labels),
	})
	s.registry.MustRegister(h)
	return h
}

// Requests returns what a front end calls when it has answered a request. The API's name is the front end's and must
// come from a fixed list.
func (s *Set) Requests(listener string) func(api string, took time.Duration) {
	return func(api string, took time.Duration) {
		s.requests.WithLabelValues(listener, api).Observe(took.Seconds())
	}
}

// AddTask exports a task's count of recovered panics as 0, so that an alert sees the first increase.
func (s *Set) AddTask(task string) { s.recovered.WithLabelValues(task) }

// Recovered counts a recovered panic.
func (s *Set) Recovered(task string) { s.recovered.WithLabelValues(task).Inc() }

// DiskSynced is called after each sync of a partition's file or of the journal.
func (s *Set) DiskSynced(took time.Duration) { s.diskSync.Observe(took.Seconds()) }

// Synced is called each time that entries of a partition's log have become durable.
func (s *Set) Synced(took time.Duration) { s.syncTime.Observe(took.Seconds()) }
