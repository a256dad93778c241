package console

import (
	"cmp"
	"context"
	"fmt"
	"slices"

	"github.com/flotilla-log/flotilla/broker/api"
	"github.com/flotilla-log/flotilla/broker/internal/admin/queueadmin"
	"github.com/flotilla-log/flotilla/broker/internal/base/panics"
	"github.com/flotilla-log/flotilla/broker/internal/mq"
	"github.com/flotilla-log/flotilla/broker/internal/mq/mqadmin"
	"github.com/flotilla-log/flotilla/broker/internal/readers"
)

var queueColumns = []listColumn{
	{Key: "name", Title: "Queue"},
	{Key: "consumers", Title: "Consumers", Number: true},
	{Key: "in", Title: "In", Number: true, Wide: true},
	{Key: "out", Title: "Out", Number: true, Wide: true},
	{Key: "ready", Title: "Ready", Number: true},
	{Key: "in-flight", Title: "In flight", Number: true},
	{Key: "delayed", Title: "Delayed", Number: true, Wide: true},
	{Key: "dead-letters", Title: "Dead letters", Number: true},
	{Key: "oldest", Title: "Oldest", Number: true, Wide: true},
}

// queueFigures has the columns that the leaders of partitions measure.
var queueFigures = map[string]readers.Figure{
	"in": readers.FigureIn, "out": readers.FigureOut, "ready": readers.FigureReady,
	"in-flight": readers.FigureInFlight, "delayed": readers.FigureDelayed, "oldest": readers.FigureAgeMs,
}

type queuesView struct {
	Pager
	Order   listOrder
	Rows    []queueListRow
	Command string
}

type queueListRow struct {
	queueRow
	Consumers int64 // -1: unknown
	In, Out   string
}

func nameOfQueue(r api.QueueRef) string { return cmp.Or(r.Subscription, r.Queue) }

func queuesPage(q *request) (any, string, error) {
	refs, err := readers.Queues(q.Context(), whole(q.broker))
	if err != nil {
		return nil, "", err
	}
	v := &queuesView{Order: orderOf(q, queueColumns, "name"), Command: command("queue", "list")}
	refs = matching(q, refs, func(r api.QueueRef) string { return bothNames(nameOfQueue(r)) })
	refs, v.Pager = pageOf(q, sortQueues(q, &v.Order, refs))
	stops, err := q.stopsOf(refs...)
	if err != nil {
		return nil, "", err
	}
	v.Rows = make([]queueListRow, len(refs))
	var online []api.QueueRef // an offline queue would only make the page wait
	var onlineRows []*queueListRow
	for i, ref := range refs {
		v.Rows[i] = queueListRow{queueRow{Name: nameOfQueue(ref), queueCounts: unknownCounts, Reader: stops[ref]},
			readers.Unknown, "–", "–"}
		if stops[ref].Stops&readers.StopOffline == 0 {
			online, onlineRows = append(online, ref), append(onlineRows, &v.Rows[i])
		}
	}
	q.fillQueueRows(online, onlineRows)
	for i, d := range q.deadLettersOf(refs...) {
		v.Rows[i].DeadLetters = d
	}
	return v, "", nil
}

// fillQueueRows adds what the leaders of the queues know. It takes a row for each queue.
func (q *request) fillQueueRows(refs []api.QueueRef, rows []*queueListRow) {
	var consumers, in, out []int64
	var wg panics.WaitGroup
	wg.Go(func() { consumers = q.consumerCounts(refs) })
	wg.Go(func() { in = q.measureQueues(readers.FigureIn, refs) })
	wg.Go(func() { out = q.measureQueues(readers.FigureOut, refs) })
	eachOf(q.Context(), len(refs), func(ctx context.Context, i int) {
		rows[i].queueCounts = countQueue(ctx, q.broker, refs[i])
	})
	wg.Wait()
	for i, row := range rows {
		row.Consumers, row.In, row.Out = consumers[i], scaledRateOf(in[i]), scaledRateOf(out[i])
	}
}

// scaledRateOf writes a value of readers.FigureIn or readers.FigureOut. Only a low rate gets a decimal.
func scaledRateOf(n int64) string {
	switch {
	case n < 0:
		return "–"
	case n > 0 && n < 10*readers.RateScale:
		return fmt.Sprintf("%.1f/s", float64(n)/readers.RateScale)
	}
	return countOf((n+readers.RateScale/2)/readers.RateScale) + "/s"
}

// sortQueues takes queues in the order of their names. It measures only the column by which they are sorted.
func sortQueues(q *request, o *listOrder, refs []api.QueueRef) []api.QueueRef {
	var figures []int64
	switch o.Key {
	case "name":
		if o.Descending {
			slices.Reverse(refs)
		}
		return refs
	case "consumers":
		figures = q.consumerCounts(refs)
	case "dead-letters":
		figures = q.deadLetterCounts(o, refs)
	default:
		figures = q.measureQueues(queueFigures[o.Key], refs)
	}
	o.Incomplete = o.Incomplete || slices.Contains(figures, readers.Unknown)
	for i := range figures {
		if o.Key == "oldest" && figures[i] == 0 { // an empty queue has no oldest message
			figures[i] = readers.Unknown
		}
	}
	return sortedByFigures(*o, refs, figures)
}

func (q *request) measureQueues(figure readers.Figure, refs []api.QueueRef) []int64 {
	return measureAll(q.Context(), refs, readers.FiguresMax, int64(readers.Unknown),
		func(ctx context.Context, refs []api.QueueRef) ([]int64, error) {
			return readers.FiguresOf(ctx, whole(q.broker), figure, refs)
		})
}

// consumerCounts counts the subscribed consumers of AMQP, JMS and STOMP. Only a queue in the AMQP topology has any.
func (q *request) consumerCounts(refs []api.QueueRef) []int64 {
	ctx, cancel := context.WithTimeout(q.Context(), readersWait)
	defer cancel()
	lists := mqadmin.Admin{Broker: whole(q.broker)}
	declared, err := lists.Topology(ctx, "")
	if err != nil {
		return slices.Repeat([]int64{readers.Unknown}, len(refs))
	}
	names := map[api.QueueRef]mq.Name{}
	for i := range declared.Queues {
		if queue := &declared.Queues[i]; queue.Topic != "" {
			names[api.QueueRef{Queue: queue.Topic, Subscription: queue.Subscription}] = queue.Name
		}
	}
	var asked mq.Scope
	counts := map[api.QueueRef]int64{}
	for _, ref := range refs {
		if name, ok := names[ref]; ok {
			asked.Queues = append(asked.Queues, name)
			counts[ref] = readers.Unknown
		}
	}
	if len(asked.Queues) > 0 { // an empty scope would select all
		statuses, _ := lists.Queues(ctx, asked) // after an error the counts stay unknown
		for i := range statuses {
			if s := &statuses[i]; !s.Down {
				counts[refOfRouted(*s)] = int64(s.ConsumerCount)
			}
		}
	}
	return figuresOf(refs, func(ref api.QueueRef) int64 { return counts[ref] })
}

// deadLetterCounts looks for dead letters in all topics that are not empty.
func (q *request) deadLetterCounts(o *listOrder, refs []api.QueueRef) []int64 {
	topics, err := q.broker.ListTopics(q.Context(), false)
	if err != nil {
		return slices.Repeat([]int64{readers.Unknown}, len(refs))
	}
	var filled []api.TopicSummary
	for i, e := range q.extents(o, topics) {
		if e.Records > 0 {
			filled = append(filled, topics[i])
		}
	}
	ctx, cancel := context.WithTimeout(q.Context(), deadLettersWait)
	defer cancel()
	counts, complete := queueadmin.CountDeadLetters(ctx, whole(q.broker), q.tallies, filled, refs)
	o.Incomplete = o.Incomplete || !complete
	return counts
}
