package queueadmin

import (
	"context"
	"time"

	"github.com/flotilla-log/flotilla/broker/api"
	"github.com/flotilla-log/flotilla/broker/internal/readers"
)

// CountDeadLetters returns how many dead letters each of refs has in some topics. DescribeDeadLetters starts from each
// queue. This starts from the topics that get dead letters, so it suits any number of queues. Both share the limits
// and the kept counts. complete is false if a count may be too low.
func CountDeadLetters(
	ctx context.Context, b api.Broker, kept *Tallies, topics []api.TopicSummary, refs []api.QueueRef,
) (counts []int64, complete bool) {
	r := newRoutes()
	r.addTopology(ctx, b)
	routed := map[string]bool{}
	for _, from := range r.bySource {
		for _, topic := range from.targets {
			routed[topic] = true
		}
	}
	counter, sum := newLetterCounter(b, kept, time.Now()), tally{byOrigin: map[origin]int64{}, partial: r.incomplete}
	for _, topic := range topics {
		if ctx.Err() != nil || !routed[topic.Name] && !namedAsTarget(ctx, b, topic.Name) {
			continue
		}
		t := counter.tallyOf(ctx, topic.Name, topic.Queue)
		if t == nil {
			t = &tally{partial: true}
		}
		sum.partial = sum.partial || t.partial
		for from, n := range t.byOrigin {
			sum.byOrigin[from] += n
		}
	}
	counts = make([]int64, len(refs))
	for i, ref := range refs {
		counts[i] = sum.from(ref, r.bySource[ref].amqpName)
	}
	return counts, !sum.partial && ctx.Err() == nil
}

// namedAsTarget reports whether the settings of a queue or subscription name a topic as their dead-letter topic.
func namedAsTarget(ctx context.Context, b api.Broker, topic string) bool {
	inputs, _ := readers.InputsOf(ctx, b, topic) // a topic that was just deleted has none
	return len(inputs.DeadLetters.Entries) > 0
}
