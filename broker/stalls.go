package broker

import (
	"context"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/flotilla-log/flotilla/broker/api"
	"github.com/flotilla-log/flotilla/broker/calls"
	"github.com/flotilla-log/flotilla/broker/internal/base/peercall"
	"github.com/flotilla-log/flotilla/broker/internal/peers"
	"github.com/flotilla-log/flotilla/broker/queue"
)

const (
	// stalledAfter is how long dead letters and due messages wait before the status shows them. An election is shorter.
	stalledAfter = 10 * time.Second
	// stallsMax bounds the warnings of one broker.
	stallsMax = 100
	// stallsTimeout bounds the delay that an unresponsive broker adds to the status.
	stallsTimeout = 500 * time.Millisecond
)

var methodStalls = calls.Method[struct{}, []string]{
	Number: peercall.BrokerStalls, Request: calls.Nothing, Response: calls.ListOf(calls.String[string]),
}

// stallWarnings names the queues whose messages the brokers cannot move. They are no problems of the cluster, because
// an application's full queue must not stop a rolling restart. Brokers of older releases report none.
func (b *Broker) stallWarnings(ctx context.Context) []string {
	var others []api.BrokerID
	for _, r := range b.node.Latest().SortedBrokers() {
		if r.ID != b.cfg.ID && b.answers(r.ID) {
			others = append(others, r.ID)
		}
	}
	warnings := b.localWarnings()
	for _, a := range peers.AskAll(ctx, b.route.Peers, methodStalls, others, stallsTimeout, struct{}{}) {
		warnings = append(warnings, a.Response...)
	}
	slices.Sort(warnings)
	return warnings
}

// localStalls also names the limits on stored state and the shares of connections, which must not stop the rolling
// restart that raises them.
func (b *Broker) localStalls() (warnings []string) {
	for _, h := range b.replicas.All() {
		if q, ok := h.Service().(*queue.Service); ok {
			for _, stall := range q.Stalls(stalledAfter) {
				warnings = append(warnings, stallWarning(h.TP, stall))
			}
		}
		if warning := h.RetentionWarning(); warning != "" {
			warnings = append(warnings, warning)
		}
	}
	slices.Sort(warnings)
	if more := len(warnings) - stallsMax; more > 0 {
		warnings = append(warnings[:stallsMax], fmt.Sprintf("%d more queues are stuck on broker %d", more, b.cfg.ID))
	}
	warnings = append(warnings, b.connectionWarnings()...)
	return append(warnings, b.route.Refusals.Warnings(int32(b.cfg.ID))...)
}

func stallWarning(tp api.TopicPartition, stall queue.Stall) string {
	what := "dead letters"
	if stall.Scheduled {
		what = "due messages"
	}
	if stall.Group != "" {
		what += fmt.Sprintf(" of subscription %q", stall.Group)
	}
	return fmt.Sprintf("%s have been stuck in %s/%d for %v: %.500s", what, tp.Topic, tp.Partition,
		time.Since(stall.Since).Round(time.Second), strings.ToValidUTF8(stall.Cause.Error(), "?"))
}
