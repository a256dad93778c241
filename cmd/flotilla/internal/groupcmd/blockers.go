package groupcmd

import (
	"context"
	"fmt"
	"io"
	"maps"
	"slices"

	"github.com/flotilla-log/flotilla/client"
	"github.com/flotilla-log/flotilla/cmd/flotilla/internal/cli"
	"github.com/flotilla-log/flotilla/proto/topicname"
)

// blockerJSON is an open transaction that a group has reached.
type blockerJSON struct {
	Topic            string `json:"topic"`
	Partition        int32  `json:"partition"`
	LastStableOffset int64  `json:"lastStableOffset"`
	TransactionalID  string `json:"transactionalId,omitempty"`
	ProducerID       int64  `json:"producerId"`
	SinceMs          int64  `json:"sinceMs"`
}

// The search for blockers covers this many topics with lag, and this many partitions of each.
const (
	blockedTopicsMax     = 16
	blockedPartitionsMax = 256
)

// findBlockers leaves out the topics about which the broker cannot tell, as one below feature level 10 cannot.
func findBlockers(ctx context.Context, admin *client.Admin, g *client.GroupDescription) (list []blockerJSON) {
	lagging := map[string]map[int32]int64{}
	for _, o := range g.Offsets {
		if o.Lag <= 0 {
			continue
		}
		if lagging[o.Topic] == nil && len(lagging) < blockedTopicsMax {
			lagging[o.Topic] = map[int32]int64{}
		}
		if positions := lagging[o.Topic]; positions != nil && len(positions) < blockedPartitionsMax {
			positions[o.Partition] = o.CommittedOffset
		}
	}
	for _, topic := range slices.Sorted(maps.Keys(lagging)) {
		found, _ := admin.ListBlockingTransactions(ctx, topic, lagging[topic])
		for _, t := range found {
			list = append(list,
				blockerJSON{topic, t.Partition, t.FirstOffset, t.TransactionalID, t.ProducerID, t.Since.UnixMilli()})
		}
	}
	return list
}

func writeBlockers(w io.Writer, list []blockerJSON) {
	for _, b := range list {
		name := fmt.Sprintf("of producer %d", b.ProducerID)
		if b.TransactionalID != "" {
			name = b.TransactionalID
		}
		cli.Printf(w, "%s/%d: read_committed consumers wait at the last stable offset %d for the transaction %s, "+
			"open since %s\n", topicname.Shown(b.Topic), b.Partition, b.LastStableOffset, name,
			cli.FormatMillis(b.SinceMs))
	}
}
