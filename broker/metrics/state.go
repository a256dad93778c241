package metrics

import (
	"strconv"
	"time"

	"github.com/prometheus/client_golang/prometheus"

	"github.com/flotilla-log/flotilla/broker/api"
)

// Source is what a broker knows when it is asked.
type Source interface {
	// Observe looks around. It must not block on the network.
	Observe() State
}

// State is what a broker looks like at one moment.
type State struct {
	Partitions []Partition // replicas on this broker
	Damaged    int         // replicas on this broker that are damaged and not yet replaced
	Failed     int         // replicas on this broker that are not open, for whatever reason
	Diverged   int         // partitions led here of which a replica is known to differ
	Suspended  int         // background tasks of replicas on this broker that are suspended

	// FollowerCommits is how often followers have formed a majority before their leader here had synced.
	FollowerCommits uint64

	// Of the whole cluster, as the metadata here says.
	ClusterPartitions int
	ClusterOffline    int // without a leader
	ClusterMoving     int // whose replicas are not yet those desired
	BrokersAlive      int
	BrokersAway       int
	Topics            int
	Controller        bool // this broker is the controller
	MetadataLeader    bool // some controller is known
	// MetadataWithoutQuorum says that too few voters answer to elect a controller. ClusterWithoutQuorum counts the
	// partitions in that state, and is 0 except on the controller.
	MetadataWithoutQuorum bool
	ClusterWithoutQuorum  int

	DiskFree, DiskReserve         int64 // bytes; free -1: not known
	JournalBytes                  int64
	SegmentBuffers, SpareBuffers  int64 // bytes
	DiskFull                      bool  // producers are refused for it
	InflightBytes, InflightLimit  int64
	ScrubDone, ScrubTotal         int64     // bytes of the pass under way
	ScrubbedAt                    time.Time // when the last whole pass ended
	ScrubPendingSince             time.Time // the same, or the first start; zero: scrubbing is off
	LogCacheBytes, LogCacheLimit  int64
	RecoveryBytes                 int64
	Connections                   map[string]int
	RefusedConnections            map[string]int64
	Groups                        map[string]int // coordinated here, by state
	GroupMembers, GroupPartitions int            // members of those; coordinator partitions led here
	Lags                          []Lag          // of those
	Ready                         bool

	// SetAside and TimesSetAside are about this broker. Faults are those of the whole cluster.
	SetAside      bool
	TimesSetAside int64
	Faults        []Fault

	DiskSaturated bool
	DiskWork      []DiskWork
}

// Fault is a sick part of the cluster.
type Fault struct {
	Kind string
	// Peer is the other end of a failed link, and otherwise api.NoBroker.
	Broker, Peer api.BrokerID
	For          time.Duration
}

// Partition is one replica on this broker.
type Partition struct {
	Topic     string
	Bytes     int64
	Leads     bool
	HasLeader bool
	Compacted bool
	// Of a compacted one:
	Dirty     int64   // bytes that wait for compaction
	DirtyPart float64 // the share that they are of what may be compacted
	// Of a leader:
	Under     bool             // a desired replica is missing or behind
	Followers map[string]int64 // entries that other brokers' replicas lack, by broker
	// Of one with a key index:
	KeyIndexBytes    int64 // on disk
	KeyIndexBuilding bool
	// Of one that stores MQTT messages:
	MQTTIndexBytes    int64 // on disk
	MQTTIndexBuilding bool
}

// lookPause is how old an answer may be that a second scrape is given: two monitoring systems should not cost twice as
// much.
const lookPause = time.Second

// stateCollector turns a State into metrics. Prometheus' registry calls Collect for each scrape.
type stateCollector struct {
	set    *Set
	source Source
	look   chan lookCache // holds the last look; whoever has it may look anew
}

type lookCache struct {
	at    time.Time
	state State
}

// Look registers what is known at scrape time.
func (s *Set) Look(source Source) {
	c := &stateCollector{set: s, source: source, look: make(chan lookCache, 1)}
	c.look <- lookCache{}
	s.registry.MustRegister(c)
}

// Describe implements prometheus.Collector.
func (c *stateCollector) Describe(ch chan<- *prometheus.Desc) {
	for _, d := range allDescs {
		ch <- d
	}
}

var allDescs []*prometheus.Desc

func desc(name, help string, labels ...string) *prometheus.Desc {
	d := prometheus.NewDesc(prometheus.BuildFQName(namespace, "", name), help, labels, nil)
	allDescs = append(allDescs, d)
	return d
}

var (
	descReady    = desc("ready", "1 if the broker is ready.")
	descReplicas = desc("replicas", "Replicas that are open on this broker.")
	descLeaders  = desc("leader_partitions", "Partitions that this broker leads.")
	descUnder    = desc("under_replicated_partitions",
		"Partitions led by this broker with a replica that is missing, offline, or has lagged for 10 s.")
	descLeaderless = desc("leaderless_replicas", "Replicas on this broker that know of no leader.")
	descDamaged    = desc("damaged_replicas",
		"Corrupt replicas on this broker that are not yet replaced.")
	descFailed   = desc("failed_replicas", "Replicas on this broker that should be open and are not.")
	descDiverged = desc("diverged_partitions",
		"Partitions led by this broker with a diverged replica.")
	descSuspended = desc("suspended_tasks",
		"Compaction, retention and scrub tasks of replicas on this broker that are suspended after a failure.")
	descLag = desc("follower_lag_entries_max",
		"Maximum replication lag of the labelled broker in log entries, over the partitions led by this broker.", "broker")
	descLagging = desc("follower_lagging_partitions",
		"Partitions led by this broker whose replica on the labelled broker lags by more than 128 entries.", "broker")
	descTopicBytes = desc("topic_log_bytes", "Bytes stored on this broker.", "topic")
	descDirty      = desc("topic_dirty_bytes", "Bytes stored on this broker that wait for compaction.", "topic")
	descDirtyPart  = desc("topic_dirty_ratio_max",
		"Highest dirty ratio of a replica on this broker (see min.cleanable.dirty.ratio).", "topic")
	descTopicLeads   = desc("topic_leader_partitions", "Partitions of the topic that this broker leads.", "topic")
	descLogBytes     = desc("log_bytes", "Bytes stored on this broker in partitions.")
	descKeyBytes     = desc("key_index_bytes", "Bytes stored on this broker in key indexes.")
	descKeyBuilding  = desc("key_index_building_partitions", "Replicas whose key index is being built, or is failing.")
	descMQTTBytes    = desc("mqtt_index_bytes", "Bytes stored on this broker in indexes of MQTT topic names.")
	descMQTTBuilding = desc("mqtt_index_building_partitions",
		"Replicas whose index of MQTT topic names is being built, or is failing. Resuming a session reads more there.")
	descClusterPart = desc("cluster_partitions", "Partitions of the cluster.")
	descOffline     = desc("cluster_offline_partitions",
		"Partitions of the cluster without a leader, as this broker sees it.")
	descQuorumLost = desc("cluster_lost_quorums",
		"Raft groups of which no majority is reachable and intact: the metadata, or partitions (on the controller).",
		"of")
	descMoving = desc("cluster_moving_partitions",
		"Partitions in the cluster with replica moves in progress.")
	descBrokers    = desc("cluster_brokers", "Registered brokers, by state as seen from this broker.", "state")
	descTopics     = desc("cluster_topics", "Topics of the cluster.")
	descController = desc("controller", "1 on the broker that is the controller.")
	descHasControl = desc("controller_known",
		"1 if this broker knows of a controller; without one, topics and assignments cannot change.")
	descFree        = desc("disk_free_bytes", "Free space where partitions are stored.")
	descReserve     = desc("disk_reserve_bytes", "Free space below which producers are refused (--disk-reserve).")
	descBuffers     = desc("log_buffer_bytes", "Memory of appends that wait to be written to their segments.")
	descJournal     = desc("disk_journal_bytes", "Size of the journal, which follows the load.")
	descSpare       = desc("memory_spare_buffer_bytes", "Memory of network buffers that wait to be reused.")
	descFull        = desc("disk_full", "1 while producers are refused for lack of space.")
	descInflight    = desc("inflight_bytes", "Bytes of batches that were received and are not yet acknowledged.")
	descInflightMax = desc("inflight_limit_bytes",
		"Limit on unacknowledged bytes (--inflight-bytes), above which producers get backpressure.")
	descScrubDone = desc("scrub_pass_bytes",
		"Bytes verified by the current scrub pass; 0 between passes.")
	descScrubTotal = desc("scrub_pass_total_bytes", "Total bytes to verify in the current scrub pass.")
	descScrubbed   = desc("scrub_last_completed_timestamp_seconds",
		"Completion time of the last scrub pass; 0 if none has completed.")
	descScrubPending = desc("scrub_pending_since_timestamp_seconds",
		"Completion time of the last scrub pass, or time of the first start if none has completed; 0 if disabled.")
	descLogCache    = desc("memory_log_cache_bytes", "Bytes of recent entries and of segment indexes in the log cache.")
	descLogCacheMax = desc("memory_log_cache_limit_bytes",
		"Limit of the log cache: --tail-cache-bytes, or an eighth of that while memory is short.")
	descRecoveryBytes = desc("disk_recovery_bytes", "Bytes of logs that a start after a crash would scan and replay.")
	descConns         = desc("connections", "Open connections by listener.", "listener")
	descRefused       = desc("connections_refused_total", "Connections refused at a limit or a share of it.", "listener")
	descGroups        = desc("groups", "Consumer groups coordinated here, by state.", "state")
	descMembers       = desc("group_members", "Members of consumer groups coordinated by this broker.")
	descGroupLag      = desc("consumergroup_lag", "Consumer group lag in records, by topic.",
		"consumergroup", "topic")
	descGroupTime = desc("consumergroup_lag_seconds",
		"Consumer group lag in seconds: the age of the oldest unconsumed record.",
		"consumergroup", "topic")
	descCoordinates = desc("coordinator_partitions", "Coordinator partitions that this broker leads.")

	descSetAside   = desc("set_aside", "1 while this broker is set aside.")
	descTimesAside = desc("set_aside_total", "Times that this broker was set aside.")
	descFault      = desc("cluster_fault_seconds",
		"Duration of each present fault in the cluster: hung_disk, slow_disk, slow_link, failed_link (to peer), cut_off, "+
			"manual or recovering.", "fault", "broker", "peer")
	descFollowerCommits = desc("follower_majority_commits_total",
		"Times that followers formed a majority before their leader on this broker had synced.")
)

// Collect implements prometheus.Collector.
func (c *stateCollector) Collect(ch chan<- prometheus.Metric) {
	last := <-c.look
	if time.Since(last.at) > lookPause {
		last = lookCache{state: c.source.Observe(), at: time.Now()}
	}
	c.look <- last
	e := emitter{ch}
	c.partitions(e, last.state)
	c.cluster(e, last.state)
	c.resources(e, last.state)
}

type emitter struct{ ch chan<- prometheus.Metric }

func (e emitter) gauge(d *prometheus.Desc, v float64, labels ...string) {
	for i := range labels {
		labels[i] = labelValue(labels[i])
	}
	m, err := prometheus.NewConstMetric(d, prometheus.GaugeValue, v, labels...)
	if err != nil {
		m = prometheus.NewInvalidMetric(d, err)
	}
	e.ch <- m
}

func (e emitter) flag(d *prometheus.Desc, on bool, labels ...string) {
	v := 0.0
	if on {
		v = 1
	}
	e.gauge(d, v, labels...)
}

// tally is what partitions add up to.
type tally struct {
	leaders, under, leaderless int
	bytes                      int64
	keyBytes, keyBuilding      int64
	mqttBytes, mqttBuilding    int64
	topicBytes, topicLeads     map[string]int64
	dirty                      map[string]int64
	dirtyPart                  map[string]float64
	lag, lagging               map[string]int64
}

// lagEntries is from how many missing entries on a replica counts as lagging: what remains below passes in a moment.
const lagEntries = 128

func (c *stateCollector) tally(list []Partition) tally {
	t := tally{topicBytes: map[string]int64{}, topicLeads: map[string]int64{}, dirty: map[string]int64{},
		dirtyPart: map[string]float64{}, lag: map[string]int64{}, lagging: map[string]int64{}}
	for _, p := range list {
		topic := c.set.label(p.Topic)
		t.bytes += p.Bytes
		t.topicBytes[topic] += p.Bytes
		t.keyBytes += p.KeyIndexBytes
		if p.KeyIndexBuilding {
			t.keyBuilding++
		}
		t.mqttBytes += p.MQTTIndexBytes
		if p.MQTTIndexBuilding {
			t.mqttBuilding++
		}
		if p.Compacted {
			t.dirty[topic] += p.Dirty
			t.dirtyPart[topic] = max(t.dirtyPart[topic], p.DirtyPart)
		}
		if !p.HasLeader {
			t.leaderless++
		}
		if !p.Leads {
			continue
		}
		t.leaders++
		t.topicLeads[topic]++
		if p.Under {
			t.under++
		}
		for broker, n := range p.Followers {
			t.lag[broker] = max(t.lag[broker], n)
			if n > lagEntries {
				t.lagging[broker]++
			} else {
				t.lagging[broker] += 0
			}
		}
	}
	return t
}

func (c *stateCollector) partitions(e emitter, s State) {
	t := c.tally(s.Partitions)
	e.gauge(descReplicas, float64(len(s.Partitions)))
	e.gauge(descLeaders, float64(t.leaders))
	e.gauge(descUnder, float64(t.under))
	e.gauge(descLeaderless, float64(t.leaderless))
	e.gauge(descDamaged, float64(s.Damaged))
	e.gauge(descFailed, float64(s.Failed))
	e.gauge(descDiverged, float64(s.Diverged))
	e.gauge(descSuspended, float64(s.Suspended))
	e.gauge(descLogBytes, float64(t.bytes))
	e.gauge(descKeyBytes, float64(t.keyBytes))
	e.gauge(descKeyBuilding, float64(t.keyBuilding))
	e.gauge(descMQTTBytes, float64(t.mqttBytes))
	e.gauge(descMQTTBuilding, float64(t.mqttBuilding))
	for topic, n := range t.topicBytes {
		e.gauge(descTopicBytes, float64(n), topic)
		e.gauge(descTopicLeads, float64(t.topicLeads[topic]), topic)
	}
	for topic, n := range t.dirty {
		e.gauge(descDirty, float64(n), topic)
		e.gauge(descDirtyPart, t.dirtyPart[topic], topic)
	}
	for broker, n := range t.lag {
		e.gauge(descLag, float64(n), broker)
		e.gauge(descLagging, float64(t.lagging[broker]), broker)
	}
}

func (c *stateCollector) cluster(e emitter, s State) {
	e.flag(descReady, s.Ready)
	c.health(e, s)
	e.gauge(descClusterPart, float64(s.ClusterPartitions))
	e.gauge(descOffline, float64(s.ClusterOffline))
	e.flag(descQuorumLost, s.MetadataWithoutQuorum, "metadata")
	e.gauge(descQuorumLost, float64(s.ClusterWithoutQuorum), "partitions")
	e.gauge(descMoving, float64(s.ClusterMoving))
	e.gauge(descBrokers, float64(s.BrokersAlive), "alive")
	e.gauge(descBrokers, float64(s.BrokersAway), "away")
	e.gauge(descTopics, float64(s.Topics))
	e.flag(descController, s.Controller)
	e.flag(descHasControl, s.MetadataLeader)
	for state, n := range s.Groups {
		e.gauge(descGroups, float64(n), state)
	}
	e.gauge(descMembers, float64(s.GroupMembers))
	for _, l := range s.Lags {
		if l.Records >= 0 {
			e.gauge(descGroupLag, float64(l.Records), l.Group, l.Topic)
		}
		if l.Time >= 0 {
			e.gauge(descGroupTime, l.Time.Seconds(), l.Group, l.Topic)
		}
	}
	e.gauge(descCoordinates, float64(s.GroupPartitions))
}

func (c *stateCollector) health(e emitter, s State) {
	c.diskWork(e, s)
	e.flag(descSetAside, s.SetAside)
	e.ch <- prometheus.MustNewConstMetric(descTimesAside, prometheus.CounterValue, float64(s.TimesSetAside))
	for _, f := range s.Faults {
		peer := ""
		if f.Peer != api.NoBroker {
			peer = strconv.Itoa(int(f.Peer))
		}
		e.gauge(descFault, f.For.Seconds(), f.Kind, strconv.Itoa(int(f.Broker)), peer)
	}
}

func (c *stateCollector) resources(e emitter, s State) {
	if s.DiskFree >= 0 {
		e.gauge(descFree, float64(s.DiskFree))
	}
	e.gauge(descReserve, float64(s.DiskReserve))
	e.gauge(descJournal, float64(s.JournalBytes))
	e.gauge(descBuffers, float64(s.SegmentBuffers))
	e.ch <- prometheus.MustNewConstMetric(descFollowerCommits, prometheus.CounterValue, float64(s.FollowerCommits))
	e.gauge(descSpare, float64(s.SpareBuffers))
	e.flag(descFull, s.DiskFull)
	e.gauge(descInflight, float64(s.InflightBytes))
	e.gauge(descInflightMax, float64(s.InflightLimit))
	e.gauge(descScrubDone, float64(s.ScrubDone))
	e.gauge(descScrubTotal, float64(s.ScrubTotal))
	at := 0.0
	if !s.ScrubbedAt.IsZero() {
		at = float64(s.ScrubbedAt.UnixMilli()) / 1000
	}
	e.gauge(descScrubbed, at)
	e.gauge(descScrubPending, float64(max(s.ScrubPendingSince.Unix(), 0)))
	e.gauge(descLogCache, float64(s.LogCacheBytes))
	e.gauge(descLogCacheMax, float64(s.LogCacheLimit))
	e.gauge(descRecoveryBytes, float64(s.RecoveryBytes))
	for listener, n := range s.Connections {
		e.gauge(descConns, float64(n), listener)
	}
	for listener, n := range s.RefusedConnections {
		e.ch <- prometheus.MustNewConstMetric(descRefused, prometheus.CounterValue, float64(n), listener)
	}
}
