package main

import (
	"os"
	"path/filepath"
	"strings"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/flotilla-log/flotilla/client"
	"github.com/flotilla-log/flotilla/cmd/flotilla/internal/cli"
	"github.com/flotilla-log/flotilla/cmd/flotilla/internal/recordcmd"
)

// warns wants a text on standard error, or no warning if the text is empty.
func (t replayTest) warns(got result, want string) {
	t.Helper()
	if !strings.Contains(got.stderr, want) || strings.Contains(got.stderr, "warning") != (want != "") {
		t.Errorf("%+v, want the warning %q", got, want)
	}
}

func testOpenTransaction(t replayTest) {
	t.years("pending", 2001, 2003)
	k := t.kafkaClient(kgo.DefaultProduceTopic("pending"), kgo.RecordPartitioner(kgo.ManualPartitioner()),
		kgo.TransactionalID("pending"), kgo.TransactionTimeout(10*time.Minute))
	defer k.Close()
	mustSucceed(t.T, k.BeginTransaction())
	old := &kgo.Record{Timestamp: time.Date(2004, 1, 1, 0, 0, 0, 0, time.UTC)}
	mustSucceed(t.T, k.ProduceSync(t.Context(), &kgo.Record{}, old).FirstErr())
	const read = "pending --read-committed -p 0 --until "
	const open = "pending/0: the read stops at offset 2 instead of 4, because a transaction is open"
	for until, want := range map[string]string{
		"end": open, "0@4": open, "end --count 3": open, "time:2005-01-01": open,
		"0@2": "", "end --count 2": "", "time:2004-01-01": "",
	} {
		t.warns(t.consumes(read+until, "0 1"), want)
	}
	t.warns(t.prints("consume pending --read-committed --group pending --until end", "v v v v"), open)
	t.warns(t.exits(cli.ExitRefused, strings.Fields("consume "+read+"end --from 0@3")...), open)
	t.warns(t.consumes("pending -p 0 --until end", "0 1 2 3"), "")
	mustSucceed(t.T, k.EndTransaction(t.Context(), kgo.TryCommit))
	t.consumes(read+"count:4", "0 1 2 3") // waits for the marker
	t.warns(t.consumes(read+"end", "0 1 2 3"), "")
	t.warns(t.consumes(read+"0@5", "0 1 2 3"), "")
}

func testOutsideTheLog(t replayTest) {
	t.years("aged", 2001, 2002, 2003, 2004)
	t.prints("group reset-offsets slow --topics aged --to offset:1 --execute", "reset")
	t.prints("topic delete-records aged --before 0@2 --yes", "now starts")
	const deleted, beyond = "the records before offset 2 were deleted", "beyond the end"
	for _, c := range [][3]string{
		{"--until end", "2 3", ""}, {"--until 0@9", "2 3", beyond}, {"--until 0@2", "", deleted},
		{"--from time:2002-01-01 --until end", "2 3", deleted}, {"--from time:2003-06-01 --until end", "3", ""},
		{"--from last:3 --until end", "2 3", deleted}, {"--from last:2 --until end", "2 3", ""},
		{"--until time:2002-06-01", "", deleted},
	} {
		t.warns(t.consumes("aged -p 0 "+c[0], c[1]), c[2])
	}
	t.warns(t.consumes("aged -p 1 --from time:1999-01-01 --until end", "0 1 2 3"), "")
	for to, want := range map[string]string{
		"0@5": beyond, "shift:4": beyond, "time:2005-01-01": beyond, "0@1": deleted, "time:2002-01-01": deleted,
		"0@4": "", "shift:3": "", "time:2004-01-01": "", "earliest": "", "latest": "",
	} {
		t.warns(t.prints("group reset-offsets slow -o json --to "+to, want), want)
	}
	t.warns(t.prints("topic reset-reader aged slow --to time:2005-01-01", "dry run"), beyond)
	t.warns(t.prints("group reset-offsets fast --topics aged --to 0@5 --execute", "aged 0 - 4"), beyond)
	t.warns(t.prints("consume aged --group slow --until end", "v v v v v"), "was at offset 1, but "+deleted)
	c, err := client.New(strings.Split(t.brokers, ","))
	mustSucceed(t.T, err)
	defer c.Close()
	for offset, want := range map[int64]string{4: "", 9: beyond} {
		mustSucceed(t.T, c.Admin().CommitOffsets(t.Context(), "slow",
			map[client.TopicPartition]client.Commit{{Topic: "aged"}: {Offset: offset, LeaderEpoch: -1}}))
		t.warns(t.prints("consume aged --group slow --until end", ""), want)
	}

	t.topic("ledger", "key.index=true")
	t.produce(cli.ExitOK, recordcmd.ProduceSummary{Topic: "ledger", Records: 3}, "a\nb\nc", "--key", "k")
	t.warns(t.prints("get ledger k --history", "a b c"), "")
	t.prints("topic delete-records ledger --before 0@2 --yes", "now starts")
	t.warns(t.prints("get ledger k --history", "c"), deleted)
}

func testFilterInUnions(t replayTest) {
	file := filepath.Join(t.TempDir(), "order.avsc")
	mustSucceed(t.T, os.WriteFile(file, []byte(`{"type":"record","name":"shop.Order","fields":[
		{"name":"who","type":["null","string"]},{"name":"next","type":["null","Order"],"default":null}]}`), 0o600))
	t.exits(cli.ExitOK, "schema", "register", "unions-value", file)
	t.topic("unions")
	t.produce(cli.ExitOK, recordcmd.ProduceSummary{Topic: "unions", Records: 2},
		`{"who":"ada"}`+"\n"+`{"who":null,"next":{"who":"bob"}}`, "--value-subject", "unions-value")
	for filter, want := range map[string]string{
		".who=ada": "0", ".who.string=ada": "0", ".who=null": "1", ".next.who=bob": "1", ".next.who=null": "",
	} {
		t.warns(t.consumes("unions --until end --filter "+filter, want), "")
	}
	t.warns(t.consumes("unions --until end --filter .whom=ada", ""), ".whom exists in no record (2 searched)")
}
