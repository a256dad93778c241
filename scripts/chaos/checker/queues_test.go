package checker

import (
	"slices"
	"testing"

	"github.com/flotilla-log/flotilla/scripts/chaos/history"
)

// working is a history without fault of a queue with three messages. The first one is accepted. The second one's worker
// dies, and another one gets it when the lock has ended. The third one is released, extended by its next worker, and
// rejected. The first two have the same key.
func working() *history.History {
	h := &history.History{Queues: []history.Queue{{Partition: p0, MostDeliveries: 3, Order: true, Calm: 1, Drained: true}}}
	for i, v := range []string{"x", "y", "z"} {
		h.Produces = append(h.Produces, history.Produce{Span: span(i, i), Partition: p0, Value: v, Offset: int64(i),
			Expected: -1})
	}
	h.Produces[0].Key, h.Produces[1].Key = "k", "k"
	h.Produces[0].Due, h.Produces[1].Expires = span(11, 11).End, span(105, 105).End
	h.Finals = []history.Final{{Partition: p0, Records: []history.Read{{Offset: 0, Value: "x"}, {Offset: 1, Value: "y"},
		{Offset: 2, Value: "z"}}}}
	lock := span(0, 100).End
	h.Deliveries = []history.Delivery{
		{Span: span(10, 12), Partition: p0, Offset: 0, Value: "x", Worker: "a", Count: 1, Lock: lock},
		{Span: span(10, 12), Partition: p0, Offset: 1, Value: "y", Worker: "a", Count: 1, Lock: lock},
		{Span: span(105, 113), Partition: p0, Offset: 1, Value: "y", Worker: "b", Count: 2, Lock: lock},
		{Span: span(10, 12), Partition: p0, Offset: 2, Value: "z", Worker: "b", Count: 1, Lock: lock},
		{Span: span(19, 21), Partition: p0, Offset: 2, Value: "z", Worker: "a", Count: 2, Lock: lock},
	}
	h.Settlements = []history.Settlement{
		{Span: span(14, 16), Partition: p0, Offset: 0, Count: 1, Verb: history.Accept},
		{Span: span(120, 121), Partition: p0, Offset: 1, Count: 2, Verb: history.Accept, Outcome: history.Unknown},
		{Span: span(18, 20), Partition: p0, Offset: 2, Count: 1, Verb: history.Release},
		{Span: span(90, 91), Partition: p0, Offset: 2, Count: 2, Verb: history.Extend, Lock: lock},
		{Span: span(180, 181), Partition: p0, Offset: 2, Count: 2, Verb: history.Reject},
	}
	return h
}

// TestQueueAnomalies feeds each anomaly, made by one change of the good history.
func TestQueueAnomalies(t *testing.T) {
	if r := Check(working(), Options{MinSettled: 1}); !r.Good() {
		t.Fatalf("anomalies of the good history: %v, %s", r.Anomalies, r.Invalid)
	}
	if r := Check(working(), Options{MinSettled: 2}); r.Verdict() != "INVALID" {
		t.Errorf("one message is enough for two: %s", r.Verdict())
	}
	again := func(d history.Delivery) func(*history.History) {
		return func(h *history.History) {
			d.Partition, d.Worker, d.Lock = p0, "c", span(0, 100).End
			h.Deliveries = append(h.Deliveries, d)
		}
	}
	// purge has a purge in place of the first message's settlement.
	purge := func(at history.Span, outcome history.Outcome) func(*history.History) {
		return func(h *history.History) {
			h.Produces, h.Finals[0].Records = h.Produces[:1], h.Finals[0].Records[:1]
			h.Produces[0].Span, h.Deliveries, h.Settlements = span(4, 5), h.Deliveries[:1], nil
			h.Purges = []history.Purge{{Span: at, Topic: p0.Topic, Outcome: outcome}}
		}
	}
	// repeat has the third message be a repetition of the first one.
	repeat := func(h *history.History) { h.Produces[0].ID, h.Produces[2].ID = "id", "id" }
	for name, tc := range map[string]struct {
		want  []Kind
		spoil func(h *history.History)
	}{
		"accepted, and given out again": {[]Kind{DeliveredAgain},
			again(history.Delivery{Span: span(17, 18), Offset: 0, Value: "x", Count: 2})},
		"rejected, and given out again": {[]Kind{DeliveredAgain},
			again(history.Delivery{Span: span(182, 183), Offset: 2, Value: "z", Count: 3})},
		"given out before the lock ends": {[]Kind{TwoHolders},
			func(h *history.History) { h.Deliveries[2].Span = span(90, 109) }},
		"given out before the extended lock ends": {[]Kind{TwoHolders}, func(h *history.History) {
			again(history.Delivery{Span: span(150, 151), Offset: 2, Value: "z", Count: 3})(h)
		}},
		"lost": {[]Kind{LostMessage}, func(h *history.History) {
			h.Produces[0].Key, h.Settlements = "", h.Settlements[1:]
		}},
		"given out too often":        {[]Kind{TooManyDeliveries}, func(h *history.History) { h.Deliveries[2].Count = 4 }},
		"given out before it is due": {[]Kind{TooEarly}, func(h *history.History) { h.Produces[0].Due = span(13, 13).End }},
		"given out after it expired": {[]Kind{TooLate},
			func(h *history.History) { h.Produces[1].Expires = span(50, 50).End }},
		"another worker has one before it with its key": {[]Kind{OutOfTurn},
			func(h *history.History) { h.Deliveries[1].Worker = "b" }},
		"due, and nobody thinks of it": {[]Kind{Overdue}, func(h *history.History) {
			h.Produces[0].Key = ""
			h.Deliveries[0].Span, h.Settlements[0].Span = span(10, 10_012), span(10_013, 10_014)
		}},
		"one before it with its key becomes a dead letter only later": {[]Kind{OutOfTurn}, func(h *history.History) {
			h.Produces[2].Key, h.Produces[0].Key, h.Settlements[1].Span = "k", "", history.Span{}
		}},
		"purged":                      {nil, purge(span(13, 14), history.OK)},
		"purged, and given out":       {[]Kind{DeliveredAgain}, purge(span(6, 7), history.OK)},
		"lost after a purge":          {[]Kind{LostMessage}, purge(span(2, 3), history.OK)},
		"a purge that may come later": {nil, purge(span(2, 3), history.Unknown)},
		"a duplicate is given out":    {[]Kind{SameID}, repeat},
		"a duplicate of what nobody has acknowledged is given out": {[]Kind{SameID}, func(h *history.History) {
			repeat(h)
			h.Produces[0].Outcome, h.Produces[0].Offset = history.Unknown, history.Unassigned
		}},
		"a duplicate is left out": {nil, func(h *history.History) {
			repeat(h)
			h.Deliveries, h.Settlements = h.Deliveries[:3], h.Settlements[:2]
		}},
		"left out for what was never stored": {[]Kind{LostMessage}, func(h *history.History) {
			h.Produces[2].ID, h.Deliveries, h.Settlements = "id", h.Deliveries[:3], h.Settlements[:2]
			h.Produces = append(h.Produces, history.Produce{Partition: p0, Value: "w", ID: "id", Outcome: history.Unknown,
				Offset: history.Unassigned, Expected: history.Unassigned})
		}},
		"a message nobody sent": {[]Kind{NeverSent, Inconsistent},
			func(h *history.History) { h.Deliveries[0].Value = "ghost" }},
		"another message's place": {[]Kind{Duplicate, Inconsistent},
			func(h *history.History) { h.Deliveries[0].Value = "y" }},
	} {
		t.Run(name, func(t *testing.T) {
			h := working()
			tc.spoil(h)
			slices.Sort(tc.want)
			if kinds := kindsOf(Check(h, Options{}).Anomalies); !slices.Equal(kinds, tc.want) {
				t.Errorf("found %v, want %v", Check(h, Options{}).Anomalies, tc.want)
			}
		})
	}
}
