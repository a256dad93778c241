package main

import (
	"encoding/json"
	"path/filepath"
	"reflect"
	"strings"

	"github.com/flotilla-log/flotilla/cmd/flotilla/internal/cli"
	"github.com/flotilla-log/flotilla/cmd/flotilla/internal/recordcmd"
)

// given runs a command with input, and wants an exit code and words on standard error.
func (t *inputTest) given(stdin, command string, code int, words ...string) result {
	t.Helper()
	got := t.cli(stdin, strings.Fields(command)...)
	if got.code != code {
		t.Errorf("%s: %+v, want exit code %d", command, got, code)
	}
	t.says(got, words...)
	return got
}

func (t *inputTest) file(name, content string) string {
	path := filepath.Join(t.TempDir(), name)
	write(t.T, path, content)
	return path
}

func testEncodings(t *inputTest) {
	t.topic("encodings")
	t.given("{\"k\":\"M\xfcller\"}\n", "produce encodings --key-json k", cli.ExitBadData, "line 1", "Windows-1252")
	t.given("k\nM\xfcller\n", "produce encodings --csv", cli.ExitBadData, "line 2", "Windows-1252")
	t.given("PK\x03\x04\n", "produce encodings", cli.ExitBadData, "workbook")
	t.given("\xff\xfe\xfc\x00\r\x00\n\x00", "produce encodings", cli.ExitOK)
	t.given("\xfc\n", "produce encodings", cli.ExitOK)
	t.stored("encodings", "=ü =\xfc ")
	config := t.file("c.json", "{\n\"user\": \"M\xfcller\"}")
	t.says(t.exits(cli.ExitUsage, "version", "--config", config), "line 2 is not UTF-8")
}

func testCSV(t *inputTest) {
	t.topic("rows", "key.index=true")
	const input = "id,city\n007,\"Dallas,\nTX\"\n,\n8,\n9,\"Dallas, GA\"\n"
	got := t.produce(cli.ExitBadData,
		recordcmd.ProduceSummary{Topic: "rows", Records: 1, Blank: 1, Rejected: 1, NextLine: 5}, input,
		"--csv", "--key-column", "city")
	t.says(got, "line 5", "city", "the key is empty")
	t.given(input, "produce rows --csv --key-column city --from-line 6", cli.ExitOK)
	t.given("id\tn\nk\t<\n", "produce rows --csv --key-column id --if-last-offset none --linger 1s", cli.ExitOK,
		"--linger")
	t.given(input, "produce rows --csv --key-column City", cli.ExitBadData, `["id" "city"]`)
	t.given("", "produce rows --csv --readable", cli.ExitOK, "--readable has no effect")
	for _, flags := range []string{"--key-column id", "--csv --key-json id", "--csv --key k --key-column id",
		"--csv --delimiter ab", "--csv --decimal-mark ,", "--csv --empty-as-null"} {
		t.given(input, "produce rows "+flags, cli.ExitUsage)
	}
	t.stored("rows", "Dallas,\n"+`TX={"id":"007","city":"Dallas,\nTX"} Dallas, GA={"id":"9","city":"Dallas, GA"} `+
		`k={"id":"k","n":"<"} `)
	t.says(t.exits(cli.ExitOK, "produce", "rows", "--key", "k", "-f", t.file("ROWS.CSV", input)), "pass --csv")
}

func testCSVTimestamps(t *inputTest) {
	t.topic("dated", "retention.ms=-1")
	const flags = " --csv --timestamp-column at"
	t.given("at\n2020-01-01\n2020-01-03T01:00:00+01:00\n1578182400000\n", "produce dated"+flags, cli.ExitOK)
	for _, cell := range []string{"01/02/2020", "2020010515", "now", "1960-01-01"} {
		t.given("at\n"+cell, "produce dated"+flags, cli.ExitBadData, "line 2", cell)
	}
	for from, want := range map[string]string{"2020-01-03": "12", "2020-01-03T00:00:01": "2", "2020-01-06": ""} {
		if got := t.given("", "consume dated --until end --format %o --from time:"+from, cli.ExitOK); got.stdout != want {
			t.Errorf("from %s: offsets %q, want %q", from, got.stdout, want)
		}
	}
	t.topic("brief", "retention.ms=1d")
	t.given("at\n2020-01-01\n", "produce brief"+flags, cli.ExitOK, "warning", "retention.ms")
	t.topic("stamped", "message.timestamp.type=LogAppendTime")
	t.given("at\n2020-01-01\n", "produce stamped"+flags, cli.ExitRefused, "LogAppendTime")
}

func testCSVTypes(t *inputTest) {
	const input = "k;id;n;price;paid;at;tags;rest\n1;007;007;12,50;TRUE;2026-01-31T10:00:00Z;[1, 2];\n"
	const common = `{"id":"007","n":7,"paid":true,"tags":[1,2],`
	for kind, c := range map[string]struct{ schema, want string }{
		"avro": {`{"type":"record","name":"R","fields":[{"name":"id","type":"string"},{"name":"n","type":"int"},
			{"name":"price","type":{"type":"bytes","logicalType":"decimal","precision":6,"scale":2}},
			{"name":"paid","type":"boolean"},{"name":"at","type":{"type":"long","logicalType":"timestamp-millis"}},
			{"name":"tags","type":{"type":"array","items":"int"}},{"name":"rest","type":["null","int"]}]}`,
			`"price":"12.50","at":"2026-01-31T10:00:00.000Z","rest":null}`},
		"protobuf": {`syntax="proto3"; import "google/protobuf/timestamp.proto"; message R { string id=1; int32 n=2;
			double price=3; bool paid=4; google.protobuf.Timestamp at=5; repeated int32 tags=6; optional int32 rest=7; }`,
			`"price":12.5,"at":"2026-01-31T10:00:00Z"}`},
		"json": {`{"type":"object","additionalProperties":false,"definitions":{"n":{"type":"integer"}},"properties":{
			"id":{"type":"string"},"n":{"$ref":"#/definitions/n"},"price":{"type":"number"},"paid":{"type":"boolean"},
			"at":{"type":"string","format":"date-time"},"tags":{"type":"array"},"rest":{"type":["null","integer"]}}}`,
			`"price":12.5,"at":"2026-01-31T10:00:00Z","rest":null}`},
	} {
		t.topic(kind)
		t.given(c.schema, "schema register "+kind+" - --type "+kind, cli.ExitOK)
		produce := "produce " + kind + " --csv --value-subject " + kind
		t.given(input, produce, cli.ExitBadData, `no field "k"`)
		t.given("ID\nx\n", produce+" --key-column ID", cli.ExitBadData, `spelled "id"`)
		t.given(input, produce+" --key-column k", cli.ExitBadData, `line 2: column "price"`, "--decimal-mark")
		t.given(input, produce+" --key-column k --decimal-mark ,", cli.ExitOK)
		out := t.given("", "consume "+kind+" --until end --decode --readable --format %s", cli.ExitOK).stdout
		var both [2]any
		err := json.Unmarshal([]byte("["+out+","+common+c.want+"]"), &both)
		if err != nil || !reflect.DeepEqual(both[0], both[1]) {
			t.Errorf("%s: stored %s, want %s: %v", kind, out, common+c.want, err)
		}
	}
	t.topic("typed-keys")
	t.given(`"int"`, "schema register numbers - --type avro", cli.ExitOK)
	t.given("k\n007\n", "produce typed-keys --csv --key-column k --key-subject numbers", cli.ExitOK)
	if got := t.given("", "consume typed-keys --until end --decode --format %k", cli.ExitOK); got.stdout != "7" {
		t.Errorf("%+v, want the key 7", got)
	}
}

func testQueueCSV(t *inputTest) {
	t.topic("mails", "queue=true")
	t.exits(cli.ExitOK, "queue", "send", "mails", "--csv", "--key-column", "to", "-f", t.file("m.csv", "to;n\nada;01\n"))
	t.given("x\n", "queue send mails --key bob", cli.ExitOK)
	t.given("", "queue send mails m.csv --csv", cli.ExitUsage, "--csv applies to a file")
	t.stored("mails", `ada={"to":"ada","n":"01"} bob=x `)
}

func testSendPriority(t *inputTest) {
	t.topic("alerts", "queue=true")
	t.given("", "queue send alerts a --priority 9", cli.ExitRefused, "queue.priorities=true")
	t.given("b\n", "queue send alerts --priority 9", cli.ExitRefused, "queue.priorities=true")
	t.stored("alerts", "")
	t.topic("ranked", "queue=true", "queue.priorities=true")
	t.given(`{"queues":[{"name":"declared","vhost":"/","durable":true,"arguments":{"x-max-priority":9}}]}`,
		"definitions import -", cli.ExitOK)
	for _, queue := range []string{"ranked", "declared"} {
		if got := t.given("", "queue send "+queue+" c --priority 9", cli.ExitOK); strings.Contains(got.stderr, "warning") {
			t.Errorf("%s: %s", queue, got.stderr)
		}
		t.stored(queue, "=c ")
	}
}
