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
func queueCharts(q *request, of api.QueueRef) readerChartsView {
	if of.Subscription == "" {
		return readerCharts(q, of.Queue, readers.Queue, of.Queue)
	}
	if !q.permits(api.OpDescribe, api.ResourceTopic, of.Queue) ||
		!q.permits(api.OpDescribe, api.ResourceGroup, of.Subscription) {
		return readerChartsView{Missing: "The history requires the describe permission on the topic and on the group."}
	}
	return readerCharts(q, of.Queue, readers.Subscription, of.Subscription)
}

// readerCharts also makes the brokers keep the reader's history for the next hour.
func readerCharts(q *request, topic string, kind readers.Kind, name string) readerChartsView {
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
	line := topicCommand("reader-history", []string{topic, name}, "--kind", string(kind))
	return readerChartsView{Command: line, Charts: []chart{
		newChart("Backlog", h.Backlog, countOf[int64]),
		newChart("Oldest message", h.AgeMs, milliseconds),
		newChart(acks, h.AcksPerSecond, perSecond(countOf[int64])),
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
