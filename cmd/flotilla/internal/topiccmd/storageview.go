package topiccmd

import (
	"context"
	"io"
	"maps"
	"slices"

	"github.com/flotilla-log/flotilla/client"
	"github.com/flotilla-log/flotilla/cmd/flotilla/internal/cli"
)

const RetentionPausedHint = "retention is paused until you run 'flotilla backup resume-retention'"

type topicStorageJSON struct {
	Tiers           []partitionTiersJSON `json:"tiers,omitempty"`
	RetentionPaused bool                 `json:"retentionPaused,omitempty"`
}

type partitionTiersJSON struct {
	Partition int32 `json:"partition"`
	TierSizesJSON
}

type TierSizesJSON struct {
	LocalBytes   int64 `json:"localBytes"`
	RemoteBytes  int64 `json:"remoteBytes"`
	BacklogBytes int64 `json:"backlogBytes"`
}

func (t *TopicJSON) addStorage(ctx context.Context, admin *client.Admin) error {
	s, err := admin.DescribeTopicStorage(ctx, t.Topic)
	t.RetentionPaused = s.RetentionPaused
	for _, p := range slices.Sorted(maps.Keys(s.Partitions)) {
		t.Tiers = append(t.Tiers, partitionTiersJSON{p, TierSizesJSON(s.Partitions[p])})
	}
	return err
}

func writeTopicStorage(w io.Writer, s topicStorageJSON) {
	if len(s.Tiers) > 0 {
		t := cli.NewTable("PARTITION", "LOCAL", "REMOTE", "UPLOAD BACKLOG")
		for _, p := range s.Tiers {
			t.Row(p.Partition, cli.KnownBytes(p.LocalBytes), cli.KnownBytes(p.RemoteBytes), cli.KnownBytes(p.BacklogBytes))
		}
		t.Write(w)
	}
	if s.RetentionPaused {
		cli.Printf(w, "%s\n", RetentionPausedHint)
	}
}
