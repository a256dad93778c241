package console

import (
	"encoding/json"
	"fmt"
	"io"
	"net/http"
	"strings"
	"time"

	"github.com/flotilla-log/flotilla/broker/api"
	"github.com/flotilla-log/flotilla/client"
	"github.com/flotilla-log/flotilla/proto/record"
)

func init() {
	cases["export of ranges"] = testExportOfRanges
	cases["export with warnings"] = testExportWithWarnings
	cases["export by a rare path"] = testExportByRarePath
	cases["export of large batches"] = testExportOfLargeBatches
}

// appendBatch stores records as one compressed batch.
func (s suite) appendBatch(topic string, partition int32, records ...record.Record) {
	s.Helper()
	builder := record.NewBuilder(record.BuilderOptions{Compression: record.Zstd})
	for _, r := range records {
		s.must(builder.Append(r))
	}
	batch, err := builder.Build()
	s.must(err)
	s.c.Leader(topic, partition)
	s.ok(s.b.AppendAnywhere(s.Context(),
		api.AppendRequest{TopicPartition: api.TopicPartition{Topic: topic, Partition: partition}, Batch: batch}))
}

// exports checks the positions of the records in a download.
func (u user) exports(query, want string) {
	u.s.Helper()
	status, file := u.get("/export?" + query)
	if status != http.StatusOK {
		u.s.Fatalf("%s: status %d:\n%s", query, status, file)
	}
	var positions []string
	for line := range strings.Lines(file) {
		var r struct{ Partition, Offset int }
		u.s.must(json.Unmarshal([]byte(line), &r))
		positions = append(positions, fmt.Sprintf("%d@%d", r.Partition, r.Offset))
	}
	if got := strings.Join(positions, " "); got != want {
		u.s.Errorf("%s has %q, want %q", query, got, want)
	}
}

func testExportOfRanges(s suite) {
	const topic = "export-orders"
	s.c.CreateTopic(topic, 2, 1)
	at := func(hours time.Duration) record.Record {
		return record.Record{Timestamp: time.Now().Add(hours * time.Hour).UnixMilli(), Value: []byte("secret")}
	}
	s.appendBatch(topic, 0, at(-5), at(-3), at(-1))
	s.appendBatch(topic, 1, at(1000), at(-5), at(-3), at(-1))
	reader := s.user("export-reader", allow(api.OpRead, api.ResourceTopic, topic))
	for query, want := range map[string]string{
		"": "0@0 0@1 0@2 1@0 1@1 1@2 1@3", "from=1&until=2": "0@1 1@1", "from=1@1&until=1@3": "1@1 1@2",
		"partition=0&from=-4h": "0@1 0@2", "from=-4h&until=-2h": "0@1 1@2", "from=4": "", "from=-2h": "0@2 1@0 1@3",
	} {
		reader.exports("topic="+topic+"&"+query, want)
	}
	for _, c := range []struct {
		who    user
		query  string
		status int
	}{
		{reader, "from=0@1&until=1@2", http.StatusBadRequest}, {reader, "until=soon", http.StatusBadRequest},
		{reader, "from=99", http.StatusBadRequest}, {reader, "from=-1h&until=-2h", http.StatusBadRequest},
		{reader, "partition=2", http.StatusNotFound},
		{s.user("export-viewer", allow(api.OpDescribe, api.ResourceTopic, topic)), "", http.StatusForbidden},
		{s.user("export-nobody"), "", http.StatusNotFound}, {s.tenant("export"), "", http.StatusNotFound},
	} {
		status, page := c.who.get("/export?topic=" + topic + "&" + c.query)
		if status != c.status || strings.Contains(page, "secret") {
			s.Errorf("%s, %q: status %d, want %d:\n%s", c.who.principal, c.query, status, c.status, page)
		}
	}
}

func testExportOfLargeBatches(s suite) {
	const topic = "export-large"
	s.c.CreateTopic(topic, 1, 1)
	sized := func(n int) record.Record {
		return record.Record{Timestamp: time.Now().UnixMilli(), Value: []byte(strings.Repeat("x", n))}
	}
	root := s.root()
	s.appendBatch(topic, 0, sized(1<<20), sized(1<<20), sized(1), sized(1))
	root.exports("topic="+topic, "0@0 0@1 0@2 0@3") // the first chunk ends within the batch

	s.appendBatch(topic, 0, sized(8<<20+1))
	if _, page := root.get("/export?from=4&topic=" + topic); !strings.Contains(page, "0@4 is larger than") {
		s.Errorf("the refusal is %.2000s", page)
	}
	browser := http.Client{Transport: &http.Transport{TLSClientConfig: root.tls.Clone(), DisableKeepAlives: true}}
	resp, err := browser.Get(strings.TrimSuffix(s.b.ConsoleURL(), "/") + "/export?topic=" + topic)
	s.must(err)
	defer resp.Body.Close()
	if n, err := io.Copy(io.Discard, resp.Body); err == nil {
		s.Errorf("an incomplete download of %d bytes has ended without an error", n)
	}
}

func testExportWithWarnings(s suite) {
	const topic = "export-short"
	s.c.CreateTopic(topic, 1, 1)
	for n := range 3 {
		at := time.Now().Add(time.Duration(2*n-7) * time.Hour)
		s.appendBatch(topic, 0, record.Record{Timestamp: at.UnixMilli(), Value: fmt.Appendf(nil, `{"n":%d}`, n)})
	}
	s.ok(s.b.DeleteRecords(s.Context(), api.TopicPartition{Topic: topic}, 1))
	root := s.root()
	producer, err := root.client().NewProducer(client.WithTransactionalID(topic),
		client.WithTransactionTimeout(10*time.Minute))
	s.must(err)
	defer func() { s.must(producer.Close(s.Context())) }()
	transaction, err := producer.BeginTransaction(s.Context())
	s.must(err)
	s.must(producer.Produce(s.Context(), &client.Record{Topic: topic}))
	check := func(query, positions, warning string) {
		s.Helper()
		query = "topic=" + topic + "&" + query
		root.exports(query, positions)
		s.c.Eventually(query, func() error { // the marker of a transaction follows its end
			resp, _ := root.send(http.MethodGet, "/export?"+query, nil)
			got := resp.Header.Get("Flotilla-Warning")
			if !strings.Contains(got, warning) || (got == "") != (warning == "") {
				return fmt.Errorf("the warning is %q, want %q", got, warning)
			}
			return nil
		})
	}
	const open, deleted, missing = "a transaction is open", "before offset 1 were deleted", ".m exists in no record"
	check("", "0@1 0@2", open)
	check("from=-4h", "0@2", open)
	check("until=3", "0@1 0@2", "")
	check("until=-1h", "0@1 0@2", "")
	root.shows("/records?topic="+topic, open, "!"+deleted)
	s.must(transaction.Abort(s.Context()))
	check("", "0@1 0@2", "")
	check("from=0", "0@1 0@2", deleted)
	check("from=-8h", "0@1 0@2", deleted)
	check("until=1", "", deleted)
	check("until=6", "0@1 0@2", "beyond the end")
	check("find=.n%3D2", "0@2", "")
	check("find=.m%3D2", "", missing)
	check("find=.m%3Dnull", "0@1 0@2", missing)
	root.shows("/records?from=time&at=-8h&find=.m%3D2&topic="+topic, deleted, missing, "!"+open)
	root.shows(preview("reset-offsets", "group", topic, "topic", topic, "to", "offset", "at", "0"), deleted)
}

// The first matches come before the only record that has the path. Each must be sent once, without a warning.
func testExportByRarePath(s suite) {
	const topic, query = "export-rare", "topic=export-rare&find=.error%3Dnull"
	s.c.CreateTopic(topic, 3, 1)
	for partition, value := range []string{`{}`, `{"error":1}`, `{}`} {
		s.appendBatch(topic, int32(partition), record.Record{Timestamp: time.Now().UnixMilli(), Value: []byte(value)})
	}
	root := s.root()
	root.exports(query, "0@0 2@0")
	resp, _ := root.send(http.MethodGet, "/export?"+query, nil)
	if warning := resp.Header.Get("Flotilla-Warning"); warning != "" {
		s.Errorf("the export warns: %s", warning)
	}
}
