package metadata

import (
	"errors"
	"fmt"
	"math"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/flotilla-log/flotilla/broker/api"
)

// flushQuorum is the value of flush with which every append is on disks before it is acknowledged.
const flushQuorum = "quorum"

// granted are settings of Kafka that ask for nothing that a topic does not have anyway. They are accepted, so that the
// configurations of topics in Kafka can be used as they are, and shown where they are set. A value that asks for
// something else is refused with the reason.
var granted = append([]setting{
	{"compression.gzip.level", "-1", usualLevel, number(-1, 9, ignored)},
	{"compression.lz4.level", "9", usualLevel, number(1, 17, ignored)},
	{"compression.zstd.level", "3", usualLevel, number(-131072, 22, ignored)},
	{"file.delete.delay.ms", "60000", "Ignored: files are kept until reads in progress finish.", atLeast(0)},
	{flushMessages, "1",
		"Always satisfied: with flush=quorum, every append is on disk before it is acknowledged.",
		atLeast(1)},
	{flushMs, "0",
		"Always satisfied: with flush=quorum, every append is on disk before it is acknowledged.",
		atLeast(0)},
	{"follower.replication.throttled.replicas", "*", allThrottled, parseReplicaList},
	{"index.interval.bytes", "4096", "Ignored: index density is automatic.", atLeast(0)},
	{"leader.replication.throttled.replicas", "*", allThrottled, parseReplicaList},
	{"message.timestamp.difference.max.ms", noLimit, "Replaced by " + timestampLimits + ".",
		only("it was replaced by "+timestampLimits, noLimit)},
	{"preallocate", "true", "Ignored: segments are preallocated incrementally.", anyBool},
	{"segment.index.bytes", "10485760", "Ignored: indexes are sized automatically.", atLeast(4)},
	{"segment.jitter.ms", "0", "Ignored: segments do not all roll at the same time.", atLeast(0)},
}, grantedLater...)

// grantedLater is the part of granted that needs feature.KafkaSettings.
var grantedLater = []setting{
	{"errors.deadletterqueue.group.enable", "false", "Ignored: any topic can be a dead-letter topic.", anyBool},
	{"max.decompressed.message.bytes", "2147483639",
		"Always satisfied: a batch may decompress to at most 64 MiB. Lower values are refused.",
		number(64<<20, 2147483639, ignored)},
	{"remote.copy.lag.bytes", "-1", copiedAtOnce, atLeast(-1)},
	{"remote.copy.lag.ms", "0", copiedAtOnce, atLeast(-1)},
	{"remote.log.delete.on.disable", "false", "Ignored: turning tiered storage off deletes nothing.", anyBool},
}

const (
	usualLevel   = "Ignored: brokers use the default compression level."
	allThrottled = "Ignored: " + CatchUpRate + " applies to all lagging replicas."

	copiedAtOnce    = "Ignored: segments are uploaded as soon as they are sealed."
	timestampLimits = timestampAfterMax + " and " + timestampBeforeMax

	flushMessages, flushMs = "flush.messages", "flush.ms"
	// noLimit is Kafka's way to say so.
	noLimit = "9223372036854775807"
)

// CompatibilitySettings lists the topic settings that are accepted only for compatibility with Kafka, with their
// defaults. DescribeSettings omits them unless they are set.
func CompatibilitySettings() []api.TopicSetting {
	var out []api.TopicSetting
	for _, s := range granted {
		out = append(out, api.TopicSetting{Key: s.key, Value: s.def, IsDefault: true, Documentation: s.doc,
			Type: TopicSettingType(s.key), Source: api.SourceDefault,
			Synonyms: []api.ConfigValue{{Key: s.key, Value: s.def, Source: api.SourceDefault}}})
	}
	slices.SortFunc(out, func(a, b api.TopicSetting) int { return strings.Compare(a.Key, b.Key) })
	return out
}

func ignored(*TopicConfig, int64) {}

func anyBool(_ *TopicConfig, value string) error { return parseBool(value) }

func atLeast(least int64) func(*TopicConfig, string) error {
	return number(least, math.MaxInt64, ignored)
}

var replicaList = regexp.MustCompile(`^(\*|\d+:\d+(, *\d+:\d+)*)?$`)

// parseReplicaList accepts what kafka-reassign-partitions --throttle sets.
func parseReplicaList(_ *TopicConfig, value string) error {
	if !replicaList.MatchString(value) {
		return errors.New("it must be * or a list of PARTITION:BROKER")
	}
	return nil
}

// only accepts the values named, and says why there are no others.
func only(reason string, values ...string) func(*TopicConfig, string) error {
	return func(_ *TopicConfig, value string) error {
		if slices.Contains(values, value) {
			return nil
		}
		return fmt.Errorf("%s: it can only be %s", reason, strings.Join(values, " or "))
	}
}

// CheckTogether refuses settings that are valid each by itself, and cannot be had together on a topic with that many
// replicas: CodeInvalidConfig.
func CheckTogether(set map[string]string, replicas int) error {
	if n, err := strconv.Atoi(set[MinInsyncReplicas]); err == nil && n > Majority(replicas) {
		return api.Errorf(api.CodeInvalidConfig,
			"%s=%d: records are acknowledged when a majority of the replicas has them, which is %d of %d: lower the "+
				"setting or add replicas", MinInsyncReplicas, n, Majority(replicas), replicas)
	}
	if c := (&Topic{Settings: set}).Config(); c.Queue.Enabled && c.Compacts {
		return api.Errorf(api.CodeInvalidConfig,
			"queue=true cannot be combined with cleanup.policy=compact, which removes messages before they are settled")
	}
	if c := (&Topic{Settings: set}).Config().Queue; c.Priorities && !c.plain() {
		return api.Errorf(api.CodeInvalidConfig,
			"queue.priorities=true cannot be combined with queue.order=key, queue.dedup.ms or queue.delay.ms")
	}
	if n := len(Notes(set)); n > notesMax {
		return api.Errorf(api.CodeInvalidConfig, "%d settings begin with %s: the limit per topic is %d", n,
			strings.Join(notePrefixes, " or "), notesMax)
	}
	if least, most := compactionLags(set); least > most {
		return api.Errorf(api.CodeInvalidConfig, "min.compaction.lag.ms=%d is more than max.compaction.lag.ms=%d",
			least.Milliseconds(), most.Milliseconds())
	}
	for _, key := range []string{flushMessages, flushMs} {
		if _, ok := set[key]; ok && set["flush"] == "os" {
			return api.Errorf(api.CodeInvalidConfig,
				"%s cannot be combined with flush=os, which leaves it to the operating system when records are written "+
					"to disks", key)
		}
	}
	return checkTiering(set)
}

func compactionLags(set map[string]string) (least, most time.Duration) {
	c := (&Topic{Settings: set}).Config()
	return c.CompactionLag, c.CompactionLate
}
