package readers

import (
	"context"
	"slices"

	"github.com/flotilla-log/flotilla/broker/api"
	"github.com/flotilla-log/flotilla/broker/internal/ops"
	"github.com/flotilla-log/flotilla/broker/internal/tenancy"
)

// FiguresMax bounds the queues of one FiguresRequest.
const FiguresMax = 30_000

// Figure is one thing that the leaders of a queue's partitions can measure.
type Figure int8

// The figures, as brokers send them to each other: never renumber.
const (
	FigureReady Figure = iota
	FigureInFlight
	// FigureDelayed includes the messages that wait for a retry.
	FigureDelayed
	// FigureAgeMs is the age of the oldest message, or 0 if there is none. It is a lower bound if only the object store
	// has that message.
	FigureAgeMs
	// FigureIn counts the records that enter the queue's topic, and FigureOut its deliveries. Both are in units of
	// 1/RateScale messages per second.
	FigureIn
	FigureOut
)

// RateScale is the value of FigureIn or FigureOut for one message per second.
const RateScale = 1000

// FiguresRequest asks for one figure of up to FiguresMax queues and subscriptions.
type FiguresRequest struct {
	Refs   []api.QueueRef
	Figure Figure
}

// OpMeasureQueues measures only the queues that OpListQueueRefs shows.
var OpMeasureQueues = ops.Declare(Operations.MeasureQueues, &ops.Op{Name: "MeasureQueues",
	Resource: api.ResourceTopic, Permission: api.OpDescribe, Authorize: blankHiddenQueues, Tenant: ops.InArg,
	CountAs: "ListQueues"})

// FiguresOf measures queues for b's caller.
func FiguresOf(ctx context.Context, b api.Broker, figure Figure, refs []api.QueueRef) ([]int64, error) {
	return ops.Invoke(ctx, b, OpMeasureQueues, Operations.MeasureQueues, FiguresRequest{refs, figure})
}

// Target is empty, because blankHiddenQueues checks each queue.
func (*FiguresRequest) Target() string { return "" }

// Translate implements tenancy.Translatable.
func (r *FiguresRequest) Translate(t *tenancy.Translator) {
	list := QueueRefs{r.Refs}
	list.Translate(t)
	r.Refs = list.Refs
}

// blankHiddenQueues keeps the place of each queue, so that the results stay in the order of the request.
func blankHiddenQueues(g ops.Guard) error {
	req := g.Arg.(*FiguresRequest)
	req.Refs = slices.Clone(req.Refs)
	for i, r := range req.Refs {
		if queueIsHidden(g, r) {
			req.Refs[i] = api.QueueRef{}
		}
	}
	return nil
}
