package applications

import (
	"slices"
	"strings"
	"testing"
	"time"
)

// second returns a time of the histories in this file. Their operation lasts from second 10 to second 20.
func second(n int64) time.Time { return time.Unix(1_000_000+n, 0) }

// parseHistory reads events that begin with their second, and are separated by commas.
func parseHistory(text string) *history {
	return newHistory(each(strings.Split(text, ","), func(line string) event {
		words := strings.Fields(line)
		return event{at: second(number(words[0])), words: words[1:]}
	}))
}

// onePartition returns a log whose records all have one key.
func onePartition(values string) [][]record {
	return [][]record{each(strings.Fields(values), func(n string) record { return record{value: []byte(n)} })}
}

func TestCounting(t *testing.T) {
	const (
		first = "11 send 1, 11 acked 1, 12 read consumer-1 0 0 1"
		both  = first + ", 12 send 2, 12 acked 2, 12 read consumer-1 0 1 2"
	)
	for name, c := range map[string]struct {
		events, records, transactions string
		deletes                       bool
		want                          result
	}{
		"nothing happens": {events: both, records: "1 2"},
		"lost":            {events: both, records: "1", want: result{lost: 1}},
		"deleted":         {events: both, deletes: true},
		"unread":          {events: first + ", 12 send 2, 12 acked 2", records: "1 2", want: result{unread: 1}},
		"stored twice":    {events: both, records: "1 2 1", want: result{duplicates: 1}},
		"reordered":       {events: both, records: "2 1", want: result{reordered: 1}},
		"read twice":      {events: both + ", 12 read consumer-2 0 1 2", records: "1 2", want: result{reread: 1}},
		"failed":          {events: "11 send 1, 12 failed 1 Timeout", want: result{errors: 1}},
		"crashed":         {events: "9 crash consumer-1 A, 11 send 1, 12 crash producer B", want: result{crashes: 1}},
		"half committed":  {events: "11 begin 1, 12 committed 1", transactions: "1", want: result{lost: 2}},
		"aborted, but visible": {
			events: "11 begin 1, 12 aborted 1 Timeout", transactions: "1 1 1", want: result{errors: 1, duplicates: 3},
		},
	} {
		p := period{begin: second(10), end: second(20), cutoff: second(25), deletes: c.deletes}
		got := parseHistory(c.events).count(p, second(30), onePartition(c.records), onePartition(c.transactions))
		got.wait = 0
		if got != c.want {
			t.Errorf("%s: got %+v, want %+v", name, got, c.want)
		}
	}
}

func TestLongestWait(t *testing.T) {
	for events, want := range map[string]time.Duration{
		"11 send 1, 29 acked 1, 30 read consumer-1 0 0 1":                  19 * time.Second,
		"11 send 1, 28 send 2, 28 acked 2":                                 19 * time.Second,
		"9 begin 1, 9 committed 1, 9 begin 2, 26 committed 2":              17 * time.Second,
		"1 begin 1, 1 committed 1, 8 begin 2, 8 committed 2, 8 begin 3":    22 * time.Second,
		"1 send 1, 28 acked 1, 29 send 2, 29 acked 2, 30 crash producer A": time.Second,
	} {
		p := period{begin: second(10), end: second(20), cutoff: second(25)}
		if got := parseHistory(events).longestWait(p, second(30)); got != want {
			t.Errorf("%s: got %v, want %v", events, got, want)
		}
	}
}

func TestWorseThanKafka(t *testing.T) {
	kafka := []result{
		{operation: "kill-leader", reread: 4, wait: 10 * time.Second},
		{operation: "restart-all", crashes: 1, wait: 70 * time.Second},
		{operation: "restart-all", client: "kafka-python-3", wait: 70 * time.Second},
		{operation: "add-partitions", lost: 1},
		{operation: "reassign", client: "kafka-python-2"},
		{operation: "kill-leader", client: "other", lost: 1},
		{operation: "restart-all", client: "kafka-go", crashes: 1},
	}
	for _, c := range []struct {
		result
		want []string
	}{
		{result{operation: "kill-leader", reread: 9, wait: 15 * time.Second}, nil},
		{result{operation: "kill-leader", crashes: 2, errors: 9, wait: 40 * time.Second}, nil},
		{result{operation: "kill-leader", lost: 1}, []string{"lost: 1, and none on Kafka"}},
		{result{operation: "kill-leader", wait: 16 * time.Second}, []string{"wait: 16.0 s, and 10.0 s on Kafka"}},
		{result{operation: "add-partitions", crashes: 1}, []string{"crashes: 1, and none on Kafka"}},
		{result{operation: "kill-leader", duplicates: 1}, []string{"duplicates: 1, and none on Kafka"}},
		{result{operation: "kill-leader", client: "other", duplicates: 1}, nil},
		{result{operation: "restart-all", client: "kafka-python-3", wait: 90 * time.Second}, nil},
		{result{operation: "kill-leader", wait: 90 * time.Second}, []string{"wait: 90.0 s, and 70.0 s on Kafka"}},
		{result{operation: "reassign", client: "kafka-python-2", reread: 2}, nil},
		{result{operation: "reassign", client: "kafka-python-2", reread: 3}, []string{"reread: 3, and none on Kafka"}},
		{result{operation: "restart-all", client: "kafka-go", crashes: 1, unread: 1}, nil},
		{result{operation: "restart-all", client: "kafka-go", unread: 1}, []string{"unread: 1, and none on Kafka"}},
		{result{operation: "add-partitions", reread: 1}, []string{"reread: 1, and none on Kafka"}},
		{result{operation: "reassign"}, []string{"Kafka has no recorded result"}},
	} {
		if worse := c.worseThan(kafka); !slices.Equal(worse, c.want) {
			t.Errorf("%+v: got %q, want %q", c.result, worse, c.want)
		}
	}
}
