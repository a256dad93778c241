package metadata

import (
	"math"
	"slices"
	"strings"

	"github.com/flotilla-log/flotilla/broker/api"
)

// The settings of streams groups (KIP-1071). They need feature.StreamsGroups.
const (
	StreamsHeartbeat      = "streams.heartbeat.interval.ms"
	StreamsInitialDelay   = "streams.initial.rebalance.delay.ms"
	StreamsOffsetInterval = "streams.task.offset.interval.ms"
	StreamsRecoveryLag    = "streams.acceptable.recovery.lag"
	StreamsSession        = "streams.session.timeout.ms"
	StreamsStandbys       = "streams.num.standby.replicas"
	StreamsTags           = "streams.rack.aware.assignment.tags"
	streamsAssignmentMs   = "streams.assignment.interval.ms"
	streamsAssignor       = "streams.assignor.name"
	streamsWarmups        = "streams.num.warmup.replicas"
)

// These bound the keys in StreamsTags.
const streamsTagsMax, streamsTagsBytesMax = 16, 1024

// streamsSettings are the rows of GroupSettings for streams groups, by key.
var streamsSettings = []GroupSettingDef{
	{StreamsRecoveryLag, "group." + StreamsRecoveryLag,
		"The lag, in offsets, below which members of a streams group consider a warm-up task caught up.", "10000",
		api.ConfigLong, wholeNumber(0, math.MaxInt64)},
	{streamsAssignmentMs, "group." + streamsAssignmentMs, assignedAtOnce, "0", api.ConfigInt, wholeNumber(0, 15_000)},
	{streamsAssignor, "group.streams.assignors", "Task assignor of streams groups. Only sticky is supported.", "sticky",
		api.ConfigString, among("sticky")},
	{StreamsHeartbeat, "group." + StreamsHeartbeat, "Heartbeat interval for streams groups, in milliseconds.", "5000",
		api.ConfigInt, wholeNumber(1000, 15_000)},
	{StreamsInitialDelay, "group." + StreamsInitialDelay,
		"How long an empty streams group waits for more members before it assigns tasks, in milliseconds.", "3000",
		api.ConfigInt, wholeNumber(0, math.MaxInt32)},
	{StreamsStandbys, "group." + StreamsStandbys, "Number of standby tasks for each task with state in a streams group.",
		"0", api.ConfigInt, wholeNumber(0, 5)},
	{streamsWarmups, "group." + streamsWarmups, "Ignored: as in Kafka 4.4, the assignor creates no warm-up tasks.", "2",
		api.ConfigInt, wholeNumber(0, 20)},
	{StreamsTags, "group." + StreamsTags,
		"Client tags that the members of a streams group should have, separated by commas. A member that lacks one is " +
			"told so. As in Kafka 4.4, the assignor does not use them.",
		"", api.ConfigList, parseStreamsTags},
	{StreamsSession, "group." + StreamsSession, "Session timeout for streams groups, in milliseconds.", "45000",
		api.ConfigInt, wholeNumber(6000, 30*60_000)},
	{StreamsOffsetInterval, "group." + StreamsOffsetInterval,
		"How often members of a streams group report the offsets of their local state, in milliseconds.", "60000",
		api.ConfigInt, wholeNumber(15_000, math.MaxInt32)},
}

// isStreamsSetting reports whether a key is a setting of streams groups, or its default for the cluster.
func isStreamsSetting(key string) bool {
	return slices.ContainsFunc(streamsSettings, func(s GroupSettingDef) bool { return s.Key == key || s.Broker == key })
}

func parseStreamsTags(value string) error {
	if strings.Count(value, ",") >= streamsTagsMax || len(value) > streamsTagsBytesMax {
		return api.Errorf(api.CodeInvalidConfig, "it must list at most %d keys in %d bytes", streamsTagsMax,
			streamsTagsBytesMax)
	}
	return nil
}
