package main

import (
	"bytes"
	"context"
	"fmt"
	"reflect"
	"regexp"
	"strings"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/flotilla-log/flotilla/cmd/flotilla/internal/cli"
	"github.com/flotilla-log/flotilla/cmd/flotilla/internal/recordcmd"
)

// replayTest adds the Kafka listener.
type replayTest struct {
	*inputTest
	kafka string
}

func TestReplay(t *testing.T) {
	d := startDev(t, t.TempDir())
	defer d.stop(t)
	for name, test := range map[string]func(replayTest){
		"exact copy": testExactCopy, "refused imports": testRefusedImports, "ranges": testRanges,
		"open transaction": testOpenTransaction, "outside the log": testOutsideTheLog, "unions": testFilterInUnions,
		"wrong clock": testWrongClock, "partly read": testPartlyRead, "dead member": testDeadMember,
		"positions": testPositionFlags,
	} {
		t.Run(name, func(t *testing.T) { test(replayTest{&inputTest{t, d.grpc}, d.kafka}) })
	}
}

// prints wants a command to succeed with a text in its output. Spacing does not count.
func (t replayTest) prints(command, want string) result {
	t.Helper()
	got := t.exits(cli.ExitOK, strings.Fields(command)...)
	if !strings.Contains(strings.Join(strings.Fields(got.stdout), " "), want) {
		t.Errorf("%s printed %q, want %q", command, got.stdout, want)
	}
	return got
}

// consumes wants exactly these offsets.
func (t replayTest) consumes(args, want string) result {
	t.Helper()
	got := t.exits(cli.ExitOK, append(strings.Fields("consume "+args), "--format", "%o ")...)
	if strings.TrimSpace(got.stdout) != want {
		t.Errorf("consume %s printed %q, want %q", args, got.stdout, want)
	}
	return got
}

// years makes a topic whose two partitions each have one record from the start of each year.
func (t replayTest) years(topic string, years ...int) {
	t.Helper()
	t.prints("topic create "+topic+" --partitions 2 --set retention.ms=-1", "created")
	var lines strings.Builder
	for i := range 2 * len(years) {
		fmt.Fprintf(&lines, `{"partition":%d,"timestamp":"%d-01-01T00:00:00Z","value":"v"}`+"\n", i%2, years[i/2])
	}
	t.produce(cli.ExitOK, recordcmd.ProduceSummary{Topic: topic, Records: int64(2 * len(years))}, lines.String(),
		"--json", "--keep-partitions")
}

func (t replayTest) kafkaClient(opts ...kgo.Opt) *kgo.Client {
	t.Helper()
	k, err := kgo.NewClient(append(opts, kgo.SeedBrokers(strings.Split(t.kafka, ",")...))...)
	if err != nil {
		t.Fatal(err)
	}
	return k
}

// kafkaRead reads n records, and returns their content by position.
func (t replayTest) kafkaRead(n int, opts ...kgo.Opt) map[string]kgo.Record {
	t.Helper()
	k := t.kafkaClient(opts...)
	defer k.Close()
	ctx, cancel := context.WithTimeout(t.Context(), time.Minute)
	defer cancel()
	found := map[string]kgo.Record{}
	for len(found) < n {
		fetches := k.PollFetches(ctx)
		if err := fetches.Err(); err != nil {
			t.Fatal(err)
		}
		for _, r := range fetches.Records() {
			found[fmt.Sprint(r.Partition, "@", r.Offset)] =
				kgo.Record{Key: r.Key, Value: r.Value, Headers: r.Headers, Timestamp: r.Timestamp}
		}
	}
	return found
}

func testExactCopy(t replayTest) {
	t.prints("topic create original --partitions 2 --set retention.ms=-1", "created")
	t.prints("topic create copy --partitions 2 --set retention.ms=-1", "created")
	records := []*kgo.Record{
		{Key: []byte("gone"), Timestamp: time.UnixMilli(0)},
		{Key: []byte("gone"), Value: []byte{}, Partition: 1},
		{Key: []byte{}, Value: []byte("<a>\r\n\u2028"), Timestamp: time.UnixMilli(1700000000123)},
		{Key: []byte{0xff}, Value: []byte{0, 0xfe}, Partition: 1, Headers: []kgo.RecordHeader{
			{Key: "h", Value: []byte("1")}, {Key: "\xff"}, {Key: "h", Value: []byte{0xff}}, {Key: "h", Value: []byte{}}}},
		{Value: bytes.Repeat([]byte{1}, 200_000)}, // its line exceeds the default of --max-line-bytes
	}
	k := t.kafkaClient(kgo.DefaultProduceTopic("original"), kgo.RecordPartitioner(kgo.ManualPartitioner()))
	defer k.Close()
	if err := k.ProduceSync(t.Context(), records...).FirstErr(); err != nil {
		t.Fatal(err)
	}
	export := t.prints("consume original --until end -o json", "valueBase64").stdout
	t.produce(cli.ExitOK, recordcmd.ProduceSummary{Topic: "copy", Records: 5}, export, "--json", "--keep-partitions")
	copied := t.kafkaRead(len(records), kgo.ConsumeTopics("copy"))
	for position, want := range t.kafkaRead(len(records), kgo.ConsumeTopics("original")) {
		if got := copied[position]; !reflect.DeepEqual(got, want) {
			t.Errorf("%s is %.300s, want %.300s", position, fmt.Sprintf("%#v", got), fmt.Sprintf("%#v", want))
		}
	}
}

func testRefusedImports(t replayTest) {
	t.topic("narrow")
	const line = `{"partition":1,"timestampMs":1000,"value":"v"}`
	stored := recordcmd.ProduceSummary{Topic: "narrow", Records: 1}
	rejected := recordcmd.ProduceSummary{Topic: "narrow", Rejected: 1, NextLine: 1}
	t.says(t.produce(cli.ExitBadData, rejected, line, "--json", "--keep-partitions"), "has no partition 1")
	t.says(t.produce(cli.ExitBadData, rejected, `{"city":"Oslo"}`, "--json"), "unknown field", "omit --json")
	t.says(t.produce(cli.ExitOK, stored, line, "--json"), "older than the topic's retention.ms")
	t.says(t.produce(cli.ExitOK, stored, line), "produce --json")
	for _, flags := range []string{"--keep-partitions", "--json --csv", "--json --key k",
		"--json --keep-partitions -p 0"} {
		t.exits(cli.ExitUsage, strings.Fields("produce narrow "+flags)...)
	}
}

func testRanges(t replayTest) {
	t.years("range", 2001, 2002, 2003, 2004)
	for args, want := range map[string]string{
		"--from 1@1 --until 1@3":             "1 2",
		"--from offset:1:3 --until 1@99":     "3",
		"--until offset:1":                   "0 0",
		"--until offset:0":                   "",
		"--from 0@3 --until time:2002-01-01": "",
		"--from 0@3 --until time:now":        "3",

		"--from time:2002-01-01T01:00+01:00 --until time:2003-01-01T00:00:00.000Z": "1 1",
	} {
		t.consumes("range "+args, want)
	}
	t.consumes("range --group stepwise --until time:2002-01-01", "0 0")
	t.consumes("range --group stepwise --until offset:2", "1 1")
	for _, args := range []string{"--from 0@1 --until 1@3", "--from 0@2 --until 0@1", "-p 1 --from 0@1", "--until 10:30",
		"--group g --until 0@1", "--until time:soon", "--until 0@"} {
		t.exits(cli.ExitUsage, strings.Fields("consume range "+args)...)
	}
}

func testWrongClock(t replayTest) {
	t.years("clock", 2001, 2199, 2002, 2003, 2004)
	const warning = "clock/1: the seek by time stops at offset 1, whose timestamp " +
		"2199-01-01T00:00:00.000Z is in the future"
	t.says(t.prints("group reset-offsets late --topics clock --to time:2003-01-01", "1 - 1 2199-01-01T00:00:00.000Z"),
		warning)
	t.consumes("clock --from time:2003-01-01 --until time:2004-01-01", "3 3")
	t.years("rewound", 2001, 2002, 2003, 2002, 2001)
	t.consumes("rewound -p 0 --from time:2002-01-01 --until time:2002-01-01T00:00:01", "1 3")
}

func testPartlyRead(t replayTest) {
	t.years("partly", 2001, 2002, 2003)
	t.prints("group reset-offsets half --topics partly --to 1@1 --execute", "partly 1 - 1 reset the offsets of 1 ")
	t.prints("group describe half", "partly 0 - 3 3 ")
	t.prints("topic readers partly -o json", `"backlog":5`)
	t.prints("group reset-offsets half --to shift:1", "TIMESTAMP partly 1 1 2 2003-01-01T00:00:00.000Z Nothing")
	t.says(t.cli("", "group", "reset-offsets", "half", "--topics", "partly", "-p", "0,1", "--to", "shift:1"),
		"no offset for partly/0")
	t.prints("group reset-offsets half --to 1@0 -o json", `"toOffset":0,"timestampMs":978307200000`)
	t.prints("group reset-offsets half --to latest --execute", "partly 0 - 3 partly 1 1 3 reset")
}

func testDeadMember(t replayTest) {
	t.years("stuck", 2001)
	// A static member does not leave when it closes.
	t.kafkaRead(2, kgo.ConsumeTopics("stuck"), kgo.ConsumerGroup("dead"), kgo.InstanceID("worker"),
		kgo.SessionTimeout(5*time.Minute), kgo.DisableAutoCommit())
	const reset = "group reset-offsets dead --topics stuck --to earliest"
	t.says(t.prints(reset, "stuck 1 - 0 2001-01-01"), "has 1 member")
	t.prints("topic reset-reader stuck dead --to earliest", "stuck 1 - 0 2001-01-01")
	refused := t.exits(cli.ExitRefused, strings.Fields(reset+" --execute")...)
	t.says(refused, `Member "worker`, "flotilla group delete-member")
	if !regexp.MustCompile(`expires in [3-5]m\d+s \(20\S+Z\)`).MatchString(refused.stderr) {
		t.Errorf("no expiry in %q", refused.stderr)
	}
	t.exits(cli.ExitNotFound, "group", "delete-member", "dead", "another", "--yes")
	t.prints("group delete-member dead worker --yes", "removed member worker")
	t.prints(reset+" --execute", "reset the offsets of 2 partitions")
}

func testPositionFlags(t replayTest) {
	t.topic("keyed", "key.index=true")
	for _, last := range []string{"none", "0@0"} {
		if got := t.cli(last, "produce", "keyed", "--key", "k", "--if-last-offset", last); got.code != cli.ExitOK {
			t.Errorf("%+v", got)
		}
	}
	if got := t.cli("", "get", "keyed", "k", "--history", "--from-offset", "0@1"); got.stdout != "0@0\n" {
		t.Errorf("%+v", got)
	}
	t.years("trimmed", 2001, 2002)
	t.exits(cli.ExitUsage, "topic", "delete-records", "trimmed", "--before", "1@1", "-p", "0", "--yes")
	t.prints("topic delete-records trimmed --before 1@1 --yes", "trimmed/1 now starts at offset 1")
}
