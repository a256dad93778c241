package metadata

import (
	"errors"
	"maps"
	"reflect"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/flotilla-log/flotilla/broker/api"
)

func TestDefaultSettings(t *testing.T) {
	got := (&Topic{}).Config()
	want := TopicConfig{Deletes: true, CleanupPolicy: "delete",
		RetentionAge: 7 * 24 * time.Hour, RetentionBytes: -1, SegmentBytes: 128 << 20,
		SegmentAge:      7 * 24 * time.Hour,
		MaxMessageBytes: 1048588, Compression: "producer", FlushQuorum: true, TombstoneAge: 24 * time.Hour,
		CompactionLate: milliseconds(maxMs), DirtyRatio: 0.5,
		Queue: QueueConfig{Lock: 30 * time.Second, Deliveries: 5, Backoff: time.Second, BackoffMax: 5 * time.Minute}}
	if got != want {
		t.Errorf("got  %+v\nwant %+v", got, want)
	}
	for _, s := range settings {
		if err := s.parse(&TopicConfig{}, s.def); err != nil {
			t.Errorf("default of %s: %v", s.key, err)
		}
	}
}

func TestSettingsInEffect(t *testing.T) {
	set := map[string]string{"retention.ms": "-1", "retention.bytes": "1000", "segment.bytes": "65536",
		"segment.ms": "1000", "max.message.bytes": "2048",
		"compression.type": "uncompressed", "flush": "os", "message.timestamp.type": "LogAppendTime",
		"cleanup.policy":      "compact, delete",
		"delete.retention.ms": "0", "min.compaction.lag.ms": "5", "max.compaction.lag.ms": "7000",
		"min.cleanable.dirty.ratio": "0.25",
		"queue":                     "true", "queue.lock.ms": "1", "queue.delay.ms": "5", "queue.order": "key",
		"queue.dedup.ms":       "6",
		"queue.max.deliveries": "2", "queue.backoff.ms": "3", "queue.backoff.max.ms": "4", "queue.dead.letter.topic": "dead"}
	if err := ValidateSettings(set); err != nil {
		t.Fatal(err)
	}
	got := (&Topic{Settings: set}).Config()
	want := TopicConfig{Deletes: true, CleanupPolicy: "compact,delete",
		RetentionAge: -1, RetentionBytes: 1000, SegmentBytes: 65536,
		SegmentAge:      time.Second,
		MaxMessageBytes: 2048, Compression: "none", LogAppendTime: true,
		Compacts: true, CompactionLag: 5 * time.Millisecond, CompactionLate: 7 * time.Second, DirtyRatio: 0.25,
		Queue: QueueConfig{Enabled: true, Lock: time.Millisecond, Delay: 5 * time.Millisecond, Order: true,
			Dedup: 6 * time.Millisecond, Deliveries: 2, Backoff: 3 * time.Millisecond, BackoffMax: 4 * time.Millisecond,
			DeadLetter: "dead"}}
	if got != want {
		t.Errorf("got  %+v\nwant %+v", got, want)
	}
	// What another release wrote and this one refuses counts as not set.
	if c := (&Topic{Settings: map[string]string{"flush": "sometimes", "no.such": "1"}}).Config(); !c.FlushQuorum {
		t.Error("an unknown value of flush was taken for os")
	}
}

func TestBadSettings(t *testing.T) {
	for _, kv := range []string{"retention.ms=-2", "retention.ms=1h", "retention.ms=", "retention.bytes=-5",
		"segment.bytes=1", "segment.bytes=99999999999", "segment.ms=0",
		"max.message.bytes=1", "max.message.bytes=100000000", "compression.type=zip", "flush=always",
		"message.timestamp.type=createtime", "cleanup.policy=compress", "cleanup.policy=,", "cleanup.policy=delete,",
		"colour=red",
		"min.cleanable.dirty.ratio=NaN", "min.cleanable.dirty.ratio=1.1", "min.compaction.lag.ms=-1",
		"max.compaction.lag.ms=0", "delete.retention.ms=-1"} {
		key, value, _ := strings.Cut(kv, "=")
		if err := ValidateSettings(map[string]string{key: value}); err == nil || api.CodeOf(err) != api.CodeInvalidConfig ||
			!strings.Contains(err.Error(), key) {
			t.Errorf("%s: %v", kv, err)
		}
	}
}

func TestDescribeSettings(t *testing.T) {
	list := DescribeSettings(map[string]string{"flush": "os"}, 3)
	if len(list) != len(settings) {
		t.Fatalf("%d settings described of %d", len(list), len(settings))
	}
	for i, s := range list {
		if s.Documentation == "" || s.IsDefault != (s.Key != "flush") || i > 0 && list[i-1].Key >= s.Key {
			t.Errorf("%+v", s)
		}
	}
	if flush := list[9]; !reflect.DeepEqual(flush.Value, "os") {
		t.Errorf("%+v", flush)
	}
}

// What Kafka's settings ask for and every topic has is accepted, and shown.
func TestSettingsThatAreGranted(t *testing.T) {
	for _, s := range granted {
		if err := s.parse(&TopicConfig{}, s.def); err != nil || s.doc == "" {
			t.Errorf("%s=%s: %v", s.key, s.def, err)
		}
	}
	set := map[string]string{"min.insync.replicas": "2", "unclean.leader.election.enable": "false", "flush.messages": "1",
		"preallocate": "true", "segment.jitter.ms": "0",
		"compression.gzip.level": "9", "compression.lz4.level": "1", "compression.zstd.level": "-7"}
	if err := errors.Join(ValidateSettings(set), CheckTogether(set, 3)); err != nil {
		t.Fatal(err)
	}
	shown := map[string]string{}
	for _, s := range DescribeSettings(set, 3) {
		if !s.IsDefault {
			shown[s.Key] = s.Value
		}
	}
	if !maps.Equal(shown, set) {
		t.Errorf("shown are %v, set %v", shown, set)
	}
	for _, q := range []struct {
		key, value, words string
	}{
		{"min.insync.replicas", "0", "1 to"},
		{"unclean.leader.election.enable", "true", "may lack acknowledged records"},
		{"remote.storage.enable", "yes", "true or false"},
		{"min.cleanable.dirty.ratio", "2", "0 to 1"},
	} {
		if err := ValidateSettings(map[string]string{q.key: q.value}); err == nil || !strings.Contains(err.Error(), q.words) {
			t.Errorf("%s=%s: %v", q.key, q.value, err)
		}
	}
}

// A topic has a minimum of replicas in sync without setting one: a majority. More cannot be asked for.
func TestMinInsyncReplicas(t *testing.T) {
	for replicas, want := range map[int]string{1: "1", 2: "2", 3: "2", 4: "3", 5: "3"} {
		i := slices.IndexFunc(DescribeSettings(nil, replicas),
			func(s api.TopicSetting) bool { return s.Key == MinInsyncReplicas && s.Value == want })
		if i < 0 {
			t.Errorf("%d replicas: the minimum is not shown as %s", replicas, want)
		}
		if err := CheckTogether(map[string]string{MinInsyncReplicas: want}, replicas); err != nil {
			t.Errorf("%s of %d: %v", want, replicas, err)
		}
	}
	err := CheckTogether(map[string]string{MinInsyncReplicas: "3"}, 3)
	if api.CodeOf(err) != api.CodeInvalidConfig || err == nil || !strings.Contains(err.Error(), "2 of 3") {
		t.Errorf("3 of 3: %v", err)
	}
	if err := CheckTogether(map[string]string{"flush.messages": "1", "flush": "os"}, 3); err == nil {
		t.Error("flush.messages is granted to a topic that does not flush")
	}
	if err := CheckTogether(map[string]string{"min.compaction.lag.ms": "9", "max.compaction.lag.ms": "8"}, 3); err == nil {
		t.Error("records are to stay for longer than they may")
	}
}

func TestCollidingNames(t *testing.T) {
	s := &State{Topics: map[string]*Topic{"a.b": {}, "x_y.z": {}}}
	for name, want := range map[string]string{"a_b": "a.b", "a.b": "", "ab": "", "a-b": "", "x.y_z": "x_y.z",
		"x.y.z": "x_y.z", "x": ""} {
		if got := s.Colliding(name); got != want {
			t.Errorf("%q collides with %q, want %q", name, got, want)
		}
	}
}

func TestTopicNames(t *testing.T) {
	for _, name := range []string{"a", "A.b_c-9", "...", "__consumer_offsets", strings.Repeat("x", 249)} {
		if err := ValidateTopicName(name); err != nil {
			t.Errorf("%q: %v", name, err)
		}
	}
	for _, name := range []string{"", ".", "..", "a b", "a/b", "ä", "a\x00", strings.Repeat("x", 250)} {
		if err := ValidateTopicName(name); api.CodeOf(err) != api.CodeInvalidTopic || err == nil {
			t.Errorf("%q: %v", name, err)
		}
	}
}
