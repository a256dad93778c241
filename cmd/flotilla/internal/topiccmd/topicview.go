package topiccmd

import (
	"fmt"
	"io"
	"slices"

	"github.com/flotilla-log/flotilla/broker/input"
	"github.com/flotilla-log/flotilla/cmd/flotilla/internal/cli"
	"github.com/flotilla-log/flotilla/proto/topicname"
)

// The JSON of topic commands. Offsets and sizes that the broker asked could not learn are -1, as is the leader during
// an election.
type (
	TopicSummaryJSON struct {
		Topic             string `json:"topic"`
		Partitions        int32  `json:"partitions"`
		ReplicationFactor int32  `json:"replicationFactor"`
		Internal          bool   `json:"internal,omitempty"`
	}
	TopicJSON struct {
		Topic             string          `json:"topic"`
		ID                string          `json:"id"`
		Internal          bool            `json:"internal,omitempty"`
		ReplicationFactor int32           `json:"replicationFactor"`
		Settings          []settingJSON   `json:"settings"`
		Partitions        []partitionJSON `json:"partitions"`
		topicStorageJSON
	}
	settingJSON struct {
		Key           string `json:"key"`
		Value         string `json:"value"`
		Default       bool   `json:"default"`
		Documentation string `json:"documentation,omitempty"`
	}
	partitionJSON struct {
		Partition     int32   `json:"partition"`
		Leader        int32   `json:"leader"`
		LeaderEpoch   int32   `json:"leaderEpoch"`
		Replicas      []int32 `json:"replicas"`
		Voters        []int32 `json:"voters"`
		LogStart      int64   `json:"logStartOffset"`
		HighWatermark int64   `json:"highWatermark"`
		SizeBytes     int64   `json:"sizeBytes"`
	}
)

// WriteTopicList begins each row with the name that Kafka clients and ACLs use.
func WriteTopicList(w io.Writer, topics []TopicSummaryJSON) {
	t := cli.NewTable("TOPIC", "PARTITIONS", "REPLICATION", "")
	for _, s := range topics {
		other := ""
		if shown := topicname.Shown(s.Topic); shown != s.Topic {
			other = shown
			t.Rows[0][3] = "APPLICATION NAME"
		}
		t.Row(s.Topic, s.Partitions, s.ReplicationFactor, other)
	}
	t.Write(w)
}

func WriteTopic(w io.Writer, t *TopicJSON) {
	fmt.Fprintf(w, "topic %s, %s, replication factor %d, ID %s\n", t.Topic, cli.Count(len(t.Partitions), "partition"),
		t.ReplicationFactor, t.ID)
	if shown := topicname.Shown(t.Topic); shown != t.Topic {
		cli.Printf(w, "application name %s\n", shown)
	}
	settings := cli.NewTable("SETTING", "VALUE", "")
	for _, s := range t.Settings {
		origin := "set on the topic"
		if s.Default {
			origin = "default"
		}
		settings.Row(s.Key, input.ShownSetting(s.Key, s.Value), origin)
	}
	if len(t.Settings) > 0 {
		settings.Write(w)
	}
	writePartitions(w, t.Partitions)
	writeTopicStorage(w, t.topicStorageJSON)
}

// writeTopicBriefly is WriteTopic for a terminal, where the default settings would fill the screen.
func writeTopicBriefly(w io.Writer, t *TopicJSON) {
	brief := *t
	brief.Settings = slices.DeleteFunc(slices.Clone(t.Settings), func(s settingJSON) bool { return s.Default })
	WriteTopic(w, &brief)
	if omitted := len(t.Settings) - len(brief.Settings); omitted > 0 {
		fmt.Fprintf(w, "%s not shown: add '| more' or '-o json'\n", cli.Count(omitted, "default setting"))
	}
}

func writePartitions(w io.Writer, partitions []partitionJSON) {
	t := cli.NewTable("PARTITION", "LEADER", "EPOCH", "REPLICAS", "VOTERS", "START", "END", "SIZE")
	for _, p := range partitions {
		t.Row(p.Partition, cli.BrokerName(p.Leader), p.LeaderEpoch, cli.JoinInts(p.Replicas), cli.JoinInts(p.Voters),
			cli.Known(p.LogStart), cli.Known(p.HighWatermark), cli.KnownBytes(p.SizeBytes))
	}
	t.Write(w)
}
