package tablecmd

import (
	"strings"
	"testing"
	"time"

	"github.com/flotilla-log/flotilla/client"
	"github.com/flotilla-log/flotilla/cmd/flotilla/internal/cli"
)

var stopped = client.Table{Topic: "eu.orders", Namespace: "flotilla", Name: "eu.orders", Exists: true, Mode: "schema",
	State: "stopped", Reason: "first\nState: running", Location: "s3://lake/orders", Lag: 7, Rows: 100, ErrorRows: 2,
	MissedOffsets: 3, LastError: "bad value \x1b[2J", Files: 4, Bytes: 2048, LastCommit: time.UnixMilli(1000)}

func TestDescriptionEscapesText(t *testing.T) {
	var got strings.Builder
	writeTable(&got, stopped)
	const want = `Topic:           eu.orders
Name in SQL:     "flotilla"."eu.orders"
Mode:            schema
State:           stopped
Reason:          first\nState: running
Lag:             7
Rows:            100
Error rows:      2
Last error:      bad value \x1b[2J
Missed offsets:  3
Files:           4
Size:            2.0 KiB
Last commit:     1970-01-01T00:00:01Z
Location:        s3://lake/orders
`
	if got.String() != want {
		t.Errorf("got:\n%swant:\n%s", &got, want)
	}
}

func TestListHasOneLineForEachTable(t *testing.T) {
	var got strings.Builder
	writeList(&got, []client.Table{stopped, {Topic: "new", State: "starting"}})
	want := []string{"TOPIC STATE ROWS ERROR ROWS MISSED FILES SIZE LAST COMMIT REASON",
		`eu.orders stopped 100 2 3 4 2.0 KiB 1970-01-01T00:00:01Z first\nState: running`, "new starting 0 0 0 0 0 B - -"}
	lines := strings.Split(strings.TrimSpace(got.String()), "\n")
	if len(lines) != len(want) {
		t.Fatalf("got:\n%s", &got)
	}
	for i, line := range lines {
		if strings.Join(strings.Fields(line), " ") != want[i] {
			t.Errorf("got %q, want the words %q", line, want[i])
		}
	}
}

func TestAChangeExplainsAnotherState(t *testing.T) {
	paused := client.Table{Topic: "orders", State: "paused", Reason: "it was paused"}
	for want, table := range map[string]client.Table{
		"paused the table of topic orders; its state is paused\n":                                     paused,
		"paused the table of topic eu.orders; its state is stopped\nReason: first\\nState: running\n": stopped,
	} {
		var got strings.Builder
		writeChanged(&got, "paused", table)
		if got.String() != want {
			t.Errorf("got %q, want %q", &got, want)
		}
	}
}

func TestJSONHasNullForUnknownFigures(t *testing.T) {
	for _, c := range []struct {
		view any
		want string
	}{
		{listToJSON(client.TableList{}), `"tables":[]`},
		{tableToJSON(client.Table{Lag: -1}), `"lag":null`},
		{tableToJSON(client.Table{}), `"lag":0`},
		{tableToJSON(client.Table{}), `"lastCommitMs":null`},
		{tableToJSON(stopped), `"lastCommitMs":1000`},
	} {
		var got strings.Builder
		err := cli.WriteJSON(&got, c.view)
		if err != nil || !strings.Contains(got.String(), c.want) {
			t.Errorf("got %s, %v; want %s", &got, err, c.want)
		}
	}
}
