package console

import (
	"context"

	"github.com/flotilla-log/flotilla/broker/api"
	"github.com/flotilla-log/flotilla/broker/internal/readers"
)

// readerChartsView has the charts of a reader's history.
type readerChartsView struct {
	Charts []chart
	// Missing says why there are no charts.
	Missing string
	Command string
}

// queueCharts returns the charts of a queue's own workers, or of one of its subscriptions.
func queueCharts(q *request, of api.QueueRef, c queueCounts) readerChartsView {
	r := readerRow{readers.New(readers.Queue, of.Queue), of.Queue}
	if c.Ready >= 0 {
		r.Backlog, r.AgeMs = c.Ready+c.Locked+c.Delayed(), c.Age.Milliseconds()
	}
	if of.Subscription == "" {
		return readerCharts(q, r)
	}
	if !q.permits(api.OpDescribe, api.ResourceTopic, of.Queue) ||
		!q.permits(api.OpDescribe, api.ResourceGroup, of.Subscription) {
		return readerChartsView{Missing: "The history requires the describe permission on the topic and on the group."}
	}
	r.Kind, r.Name = readers.Subscription, of.Subscription
	return readerCharts(q, r)
}

// readerCharts also makes the brokers keep the reader's history for the next hour.
func readerCharts(q *request, r readerRow) readerChartsView {
	topic, kind, name := r.Topic, r.Kind, r.Name
	h, err := readerHistory(q.Context(), q, readers.HistoryRequest{Topic: topic, Kind: kind, Name: name,
		Points: api.HistoryPoints})
	if err != nil {
		return readerChartsView{Missing: "The history is unavailable: " + err.Error()}
	}
	if len(h.Backlog) == 0 {
		unknown := []int64{readers.Unknown}
		h = readers.History{Backlog: unknown, AgeMs: unknown, AcksPerSecond: unknown}
	}
	acks := "Acknowledged"
	if kind == readers.ConsumerGroup {
		acks = "Committed"
	}
	line := topicCommand("reader-history", shownNames(topic, kind, name), "--kind", string(kind))
	return readerChartsView{Command: line, Charts: []chart{
		q.chart("Backlog", endingAt(h.Backlog, r.Backlog), inCount),
		q.chart("Oldest message", endingAt(h.AgeMs, r.AgeMs), inMilliseconds),
		q.chart(acks, h.AcksPerSecond, inCountPerSecond),
	}}
}

func readerHistory(ctx context.Context, q *request, req readers.HistoryRequest) (readers.History, error) {
	ctx, cancel := context.WithTimeout(ctx, readersWait)
	defer cancel()
	return readers.HistoryOf(ctx, q.broker.(api.Broker), req)
}

// permits lets a page leave out a call whose refusal would add a line to the audit log with each update.
func (q *request) permits(op api.Operation, resource api.ResourceType, name string) bool {
	return q.broker.(api.Broker).AuthorizedOperations(resource, name)&(1<<op) != 0
}
