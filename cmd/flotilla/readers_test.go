package main

import (
	"strings"
	"testing"

	"github.com/flotilla-log/flotilla/client"
	"github.com/flotilla-log/flotilla/cmd/flotilla/internal/cli"
)

func TestReaderCommands(t *testing.T) {
	d := startDev(t, t.TempDir())
	defer d.stop(t)
	in := &inputTest{t, d.grpc}
	in.topic("jobs", "queue=true")
	for _, step := range []struct {
		code        int
		args, shows string
	}{
		{cli.ExitOK, "queue receive jobs --subscription billing --wait 100ms", ""},
		{cli.ExitOK, "queue send jobs", ""},
		{cli.ExitOK, "queue receive jobs --subscription billing --count 1", ""},
		{cli.ExitOK, "trace jobs 0@0", "billing subscription done"},
		{cli.ExitOK, "trace jobs 0@1 --reader jobs -o json", `"state":"waiting"`},
		{cli.ExitOK, "trace jobs 0@2", "has not been written yet"},
		{cli.ExitUsage, "trace jobs 0-1", "PARTITION@OFFSET"},
		{cli.ExitOK, "routing preview --topic jobs --key a", "- jobs 0 -"},
		{cli.ExitUsage, "routing preview --topic jobs --mqtt-topic a", "exactly one of"},
		{cli.ExitOK, "topic pause-reader jobs billing", "paused the subscription billing of topic jobs"},
		{cli.ExitOK, "topic readers jobs", "0 - paused"},
		{cli.ExitOK, "topic readers jobs jobs -o json", `"clients":null`},
		{cli.ExitOK, "topic resume-reader jobs billing", "resumed"},
		{cli.ExitRefused, "group reset-offsets billing --topics jobs --to latest", "topic reset-reader jobs billing"},
		{cli.ExitOK, "topic reset-reader jobs billing --to latest", "dry run"},
		{cli.ExitOK, "topic readers jobs billing", "billing subscription any 1 "},
		{cli.ExitOK, "topic reset-reader jobs billing --to latest --execute", ""},
		{cli.ExitOK, "topic readers jobs billing", "billing subscription any 0 0s 0 - no"},
		{cli.ExitUsage, "topic reset-reader jobs billing --to offset:1", "earliest, latest or time:T"},
		{cli.ExitOK, "group reset-offsets jobs --topics jobs --to earliest --execute", ""},
		{cli.ExitUsage, "topic pause-reader jobs jobs", "--kind consumer-group or queue"},
		{cli.ExitRefused, "topic pause-reader jobs jobs --kind consumer-group", "fetch by offset"},
		{cli.ExitOK, "topic delete-reader jobs billing --yes", "deleted"},
		{cli.ExitNotFound, "topic readers jobs billing", "no reader"},
	} {
		got := in.cli("a\nb\n", strings.Fields(step.args)...)
		text := strings.ReplaceAll(strings.Join(strings.Fields(got.stdout+" "+got.stderr), " "), `": `, `":`)
		if got.code != step.code || !strings.Contains(text, step.shows) {
			t.Fatalf("%s: %+v; want code %d and %q", step.args, got, step.code, step.shows)
		}
	}
	testGroupBehindTransaction(in)
}

func testGroupBehindTransaction(t *inputTest) {
	must := func(err error) {
		t.Helper()
		if err != nil {
			t.Fatal(err)
		}
	}
	t.topic("ledger")
	t.exits(cli.ExitOK, "group", "reset-offsets", "auditors", "--topics", "ledger", "--to", "earliest", "--execute")
	c, err := client.New(strings.Split(t.brokers, ","))
	must(err)
	defer c.Close()
	p, err := c.NewProducer(client.WithTransactionalID("bookkeeper"))
	must(err)
	defer func() { must(p.Close(t.Context())) }()
	tx, err := p.BeginTransaction(t.Context())
	must(err)
	must(p.Produce(t.Context(), &client.Record{Topic: "ledger", Value: []byte("open")}))
	const line = "ledger/0: read_committed consumers wait at the last stable offset 0 for the transaction bookkeeper, open"
	if got := t.exits(cli.ExitOK, "group", "describe", "auditors"); !strings.Contains(got.stdout, line) {
		t.Errorf("group describe does not name the transaction: %+v", got)
	}
	must(tx.Abort(t.Context()))
}
