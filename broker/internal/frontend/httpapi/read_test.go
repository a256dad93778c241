package httpapi_test

import (
	"bufio"
	"fmt"
	"regexp"
	"slices"
	"strings"

	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/flotilla-log/flotilla/broker/api"
)

func read(c caller) {
	path := c.create("read", 2, `"retention.ms":-1`)
	c.want("POST "+path+"?partition=1",
		`{"value":"a","timestamp":1000} {"value":"b","timestamp":2000} {"value":"c","timestamp":3000}`, 200)
	for _, id := range c.cluster.Running() {
		c := c.at(id)
		c.want("POST /v1/groups/readers/offsets", fmt.Sprintf(`{"topic":"read","partition":1,"offset":%d}`, id-1), 200)
		for query, want := range map[string]string{
			"": "abc", "offset=latest": "", "partition=1&offset=2": "c", "max=2": "ab", "time=4000&wait_ms=10": "",
			"time=1970-01-01T01:00:02+01:00": "bc", "group=readers": "abc"[id-1:], "group=new": "abc",
			"cursor=" + c.want("GET "+path+"?max=1", "", 200).Cursor: "bc",
		} {
			got := ""
			for _, r := range c.want("GET "+path+"?"+query, "", 200).Records {
				got += r.Value
			}
			if got != want {
				c.Errorf("%s at broker %d: %q, want %q", query, id, got, want)
			}
		}
	}
	_, err := c.cluster.Broker(c.cluster.Leader("read", 1)).DeleteRecords(c.Context(),
		api.TopicPartition{Topic: "read", Partition: 1}, 1)
	c.must(err)
	const deleted, early = "the records before offset 1 were deleted", "time=1970-01-01T00:00:01Z"
	c.warns("GET "+path+"?"+early, "", "partition 1: "+deleted)
	c.warns("GET /v1/topics/read/events?max=1&"+early, "", deleted)
	c.warns("GET "+path+"?time=1970-01-01T00:00:03Z", "", "")
	c.warns("GET "+path, "", "")
	for offset, want := range []string{deleted, "", "", "", "offset 4 is beyond the end"} {
		c.warns("POST /v1/groups/readers/offsets", fmt.Sprintf(`{"topic":"read","partition":1,"offset":%d}`, offset), want)
	}
}

// warns wants a warning with a text, or none if the text is empty. It polls, since a slow leader affects warnings.
func (c caller) warns(call, body, want string) {
	c.Helper()
	c.cluster.Eventually(call, func() error {
		text := c.want(call, body, 200).text
		if !strings.Contains(text, want) || strings.Contains(text, `"warnings"`) != (want != "") {
			return fmt.Errorf("%s, want the warning %q", text, want)
		}
		return nil
	})
}

// transactions reads one record at a time, so that cursors point into transactions.
func transactions(c caller) {
	path := c.create("txn", 1, "")
	producer, err := kgo.NewClient(kgo.SeedBrokers(c.cluster.Broker(1).KafkaAddr()), kgo.TransactionalID("txn"),
		kgo.DefaultProduceTopic("txn"))
	c.must(err)
	defer producer.Close()
	for i, values := range []string{"xay", "bcd", "zew"} { // aborted, committed and open, each around a plain record
		c.must(producer.BeginTransaction())
		c.must(producer.ProduceSync(c.Context(), kgo.StringRecord(values[:1])).FirstErr())
		c.want("POST "+path, fmt.Sprintf(`{"value":%q}`, values[1:2]), 200)
		c.must(producer.ProduceSync(c.Context(), kgo.StringRecord(values[2:])).FirstErr())
		if i < 2 {
			c.must(producer.EndTransaction(c.Context(), i == 1))
		}
	}
	for _, id := range c.cluster.Running() {
		const open = "stops at offset 8 instead of 11, because a transaction is open"
		for query, want := range map[string]string{
			"": open, "offset=8": open, "max=4": "", "isolation=read_uncommitted": "",
		} {
			c.at(id).warns("GET "+path+"?"+query, "", want)
		}
		for isolation, want := range map[string]string{"read_committed": "abcd", "read_uncommitted": "xaybcdzew"} {
			got, call := "", "GET "+path+"?max=1&isolation="+isolation
			for a := c.at(id).want(call, "", 200); len(a.Records) > 0; a = c.at(id).want(call+"&cursor="+a.Cursor, "", 200) {
				got += a.Records[0].Value
			}
			if got != want {
				c.Errorf("%s at broker %d: %q, want %q", isolation, id, got, want)
			}
		}
	}
	c.must(producer.EndTransaction(c.Context(), kgo.TryAbort))
	c.want("GET /v1/topics/txn/events?max=5", "", 200, `"value":"a"`, `"value":"e"`)
	c.warns("GET "+path, "", "")
}

func events(c caller) {
	path, call := c.create("events", 2, ""), "GET /v1/topics/events/events?offset=latest"
	c.want("POST "+path, `{"value":"old"}`, 200)
	resp, err := c.open(call, nil)
	c.must(err)
	defer resp.Body.Close()
	lines := bufio.NewScanner(resp.Body)
	id := strings.TrimPrefix(c.await(lines, "id: "), "id: ")
	_, err = c.cluster.Broker(1).CreatePartitions(c.Context(), api.CreatePartitionsRequest{Name: "events", Total: 3})
	c.must(err)
	c.want("POST "+path, `{"value":"p0","partition":0} {"value":"p1","partition":1} {"value":"p2","partition":2}`, 200)
	c.await(lines, `"p2"`)
	var got []string
	for _, b := range c.cluster.Running() {
		text := c.at(b).with("Last-Event-ID", id).want(call+"&max=1", "", 200).text
		event := regexp.MustCompile(`id: (.*)\ndata: .*"value":"(\w+)"`).FindStringSubmatch(text)
		id, got = event[1], append(got, event[2])
	}
	if slices.Sort(got); !slices.Equal(got, []string{"p0", "p1", "p2"}) {
		c.Errorf("resumed with %q", got)
	}
	c.must(c.cluster.Broker(1).DeleteTopic(c.Context(), api.DeleteTopicRequest{Name: "events"}))
	c.await(lines, "event: problem")
}

// manyReaders has more readers wait at one leader than that serves peer calls at a time.
func manyReaders(c caller) {
	path := c.create("popular", 1, "")
	c.cluster.AwaitPreferred("popular")
	c = c.at(1 + c.cluster.Leader("popular", 0)%3)
	var streams []*bufio.Scanner
	for range 300 {
		resp, err := c.open("GET /v1/topics/popular/events", nil)
		c.must(err)
		defer resp.Body.Close()
		streams = append(streams, bufio.NewScanner(resp.Body))
	}
	c.want("POST "+path, `{"value":"news"}`, 200)
	for _, lines := range streams {
		c.await(lines, "news")
	}
}
