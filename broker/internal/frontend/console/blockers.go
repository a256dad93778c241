package console

import (
	"context"
	"fmt"
	"maps"
	"slices"
	"time"

	"github.com/flotilla-log/flotilla/broker/api"
	"github.com/flotilla-log/flotilla/broker/internal/readers"
	"github.com/flotilla-log/flotilla/proto/record"
)

const (
	// blockedAfter is the time lag from which a group's page looks for an open transaction. Most transactions end sooner.
	blockedAfter = time.Second
	// blockedTopicsMax bounds the topics in which it looks, and blockersShown the transactions that it describes.
	blockedTopicsMax = 16
	blockersShown    = 10
)

// blockers has the open transaction behind which a group waits in each of some partitions.
type blockers map[api.TopicPartition]readers.OpenTransaction

// blockersOf leaves out the topics about which the broker cannot tell.
func blockersOf(q *request, offsets []api.GroupOffset) blockers {
	lagging := map[string]map[int32]record.Offset{}
	for _, o := range offsets {
		if o.Lag <= 0 || o.LagTime < blockedAfter {
			continue
		}
		if lagging[o.Topic] == nil && len(lagging) < blockedTopicsMax {
			lagging[o.Topic] = map[int32]record.Offset{}
		}
		if positions := lagging[o.Topic]; positions != nil && len(positions) < readers.AskedMax {
			positions[o.Partition] = o.Offset
		}
	}
	topics := slices.Collect(maps.Keys(lagging))
	lists := make([][]readers.OpenTransaction, len(topics))
	eachOf(q.Context(), len(topics), func(ctx context.Context, i int) {
		lists[i], _ = readers.BlockersOf(ctx, q.broker.(api.Broker),
			readers.BlockersRequest{Topic: topics[i], Positions: lagging[topics[i]]})
	})
	found := blockers{}
	for i, list := range lists {
		for _, t := range list {
			found[api.TopicPartition{Topic: topics[i], Partition: t.Partition}] = t
		}
	}
	return found
}

// at returns the transaction that keeps the group at one of its offsets.
func (b blockers) at(o *api.GroupOffset) (readers.OpenTransaction, bool) {
	t, ok := b[api.TopicPartition{Topic: o.Topic, Partition: o.Partition}]
	return t, ok
}

// troubles describes each transaction once, with the last stable offsets of the partitions that it blocks.
func (b blockers) troubles(offsets []api.GroupOffset) (list []trouble) {
	const partitionsShown = 12
	places := map[int64]int{} // by producer
	for i := range offsets {
		t, blocked := b.at(&offsets[i])
		place, known := places[t.ProducerID]
		if !blocked || !known && len(list) == blockersShown {
			continue
		}
		if !known {
			place, places[t.ProducerID] = len(list), len(list)
			list = append(list, transactionTrouble(&t))
		}
		if len(list[place].Where) == partitionsShown {
			list[place].More++
			continue
		}
		list[place].Where = append(list[place].Where,
			fmt.Sprintf("%s (last stable offset %d)", placeOf(offsets[i].Topic, t.Partition), t.First))
	}
	return list
}

func transactionTrouble(t *readers.OpenTransaction) trouble {
	next := command("txn", "list")
	if t.ID != "" {
		next = command("txn", "describe", t.ID)
	}
	return trouble{
		What: fmt.Sprintf("The group has reached %s, which has been open for %s.", t.Title(), ageOf(t.SinceMs)),
		Next: "Consumers with read_committed wait until it commits, aborts or times out. Check its producer: " + next,
	}
}
