package conformance

import (
	"bytes"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"maps"
	"net/http"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/flotilla-log/flotilla/scripts/ports"
)

// properties is a configuration of a Java program.
type properties map[string]string

// runConnect starts a program of Kafka Connect with a configuration. It runs until the test ends.
func runConnect(t *testing.T, class string, config properties) *running {
	t.Helper()
	file := filepath.Join(t.TempDir(), "connect.properties")
	var text strings.Builder
	for _, name := range slices.Sorted(maps.Keys(config)) {
		fmt.Fprintf(&text, "%s=%s\n", name, config[name])
	}
	if err := os.WriteFile(file, []byte(text.String()), 0o600); err != nil {
		t.Fatal(err)
	}
	return start(t, func(string) {}, append(javaTool("-Xmx512m"), class), file)
}

// javaTool begins a command that runs a class of Kafka's jars.
func javaTool(options ...string) []string {
	return slices.Concat([]string{"java", "-XX:TieredStopAtLevel=1", "-XX:+UseSerialGC"}, options,
		[]string{"-Dorg.slf4j.simpleLogger.defaultLogLevel=warn", "-cp", cache("connect", "lib", "*")})
}

// noConnect notes that a test does not run for lack of Kafka Connect, and returns whether that is so.
func noConnect() bool {
	found, _ := filepath.Glob(cache("connect", "lib", "connect-mirror-4*.jar"))
	if len(found) == 0 {
		note("Kafka Connect was not run: its jars are not there")
	}
	return len(found) == 0
}

// connectWorker is a worker of Kafka Connect in distributed mode.
type connectWorker struct {
	*running
	addr string // of its REST API, which is also the worker's ID
}

func startWorker(t *testing.T, c *cluster) *connectWorker {
	t.Helper()
	addr := ports.For(t)
	return &connectWorker{addr: addr, running: runConnect(t, "org.apache.kafka.connect.cli.ConnectDistributed", properties{
		"bootstrap.servers":                strings.Join(c.seeds(), ","),
		"listeners":                        "http://" + addr,
		"group.id":                         "connect",
		"config.storage.topic":             "connect-configs",
		"offset.storage.topic":             "connect-offsets",
		"status.storage.topic":             "connect-status",
		"offset.storage.partitions":        "3",
		"status.storage.partitions":        "3",
		"key.converter":                    "org.apache.kafka.connect.storage.StringConverter",
		"value.converter":                  "org.apache.kafka.connect.storage.StringConverter",
		"plugin.discovery":                 "service_load",
		"exactly.once.source.support":      "enabled",
		"consumer.isolation.level":         "read_committed",
		"offset.flush.interval.ms":         "1000",
		"session.timeout.ms":               "6000", // a killed worker's tasks move soon
		"heartbeat.interval.ms":            "1500",
		"scheduled.rebalance.max.delay.ms": "0",
	})}
}

// call calls the worker's REST API.
func (w *connectWorker) call(method, path string, body, answer any) error {
	return callREST(w.addr, method, path, body, answer)
}

// callREST sends a request to a REST API, both in JSON. A refusal is an error that has the status and what was said.
func callREST(addr, method, path string, body, answer any) error {
	b, err := json.Marshal(body)
	if err != nil {
		return err
	}
	req, err := http.NewRequest(method, "http://"+addr+path, bytes.NewReader(b))
	if err != nil {
		return err
	}
	req.Header.Set("Content-Type", "application/json")
	resp, err := http.DefaultClient.Do(req)
	if err != nil {
		return err
	}
	defer func() { _ = resp.Body.Close() }()
	said, err := io.ReadAll(resp.Body)
	if err != nil || resp.StatusCode >= 300 {
		return fmt.Errorf("%s %s: %s: %s: %w", method, path, resp.Status, said, err)
	}
	return json.Unmarshal(said, answer)
}

// runsOn waits until the only task of a connector runs, and returns on which worker.
func (w *connectWorker) runsOn(t *testing.T, connector string) (id string) {
	t.Helper()
	eventually(t, connector+" runs", func() error {
		var status struct {
			Tasks []struct {
				State, Trace string
				Worker       string `json:"worker_id"`
			}
		}
		if err := w.call("GET", "/connectors/"+connector+"/status", nil, &status); err != nil {
			return err
		}
		if len(status.Tasks) != 1 || status.Tasks[0].State != "RUNNING" {
			return fmt.Errorf("%+v", status)
		}
		id = status.Tasks[0].Worker
		return nil
	})
	return id
}

// TestConnect: two workers of Kafka Connect copy the lines of a file into a topic, exactly once, and from there into
// another file. The worker that reads the first file is killed, and a broker with it; the other one goes on.
func TestConnect(t *testing.T) {
	const topic, n = "copied", 3000
	if noConnect() {
		return
	}
	c := startCluster(t)
	c.createTopic(t, topic, 1)
	dir := t.TempDir()
	from, to := filepath.Join(dir, "from"), filepath.Join(dir, "to")
	workers := []*connectWorker{startWorker(t, c), startWorker(t, c)}
	write := func(first, end int) {
		t.Helper()
		f, err := os.OpenFile(from, os.O_APPEND|os.O_CREATE|os.O_WRONLY, 0o600)
		for i := first; i < end && err == nil; i++ {
			_, err = fmt.Fprintln(f, value(i))
		}
		if err := errors.Join(err, f.Close()); err != nil {
			t.Fatal(err)
		}
	}
	// lines waits until the second file has the lines up to end. After a worker's death some may be there twice.
	lines := func(end int) {
		t.Helper()
		eventually(t, fmt.Sprintf("%d lines are copied", end), func() error {
			b, err := os.ReadFile(to)
			if err != nil {
				return err
			}
			there := map[string]bool{}
			for line := range strings.Lines(string(b)) {
				there[strings.TrimSpace(line)] = true
			}
			if len(there) < end {
				return fmt.Errorf("%d lines are there", len(there))
			}
			return nil
		})
	}
	write(0, n/3)
	for name, config := range map[string]properties{
		"reads": {"connector.class": "FileStreamSource", "topic": topic, "file": from, "batch.size": "100",
			"exactly.once.support": "required"},
		"writes": {"connector.class": "FileStreamSink", "topics": topic, "file": to},
	} {
		eventually(t, name+" is there",
			func() error { return workers[0].call("PUT", "/connectors/"+name+"/config", config, &struct{}{}) })
	}
	lines(n / 3)
	write(n/3, 2*n/3)
	victim := slices.IndexFunc(workers, func(w *connectWorker) bool { return w.addr == workers[0].runsOn(t, "reads") })
	survivor := workers[1-victim]
	_ = workers[victim].cmd.Process.Kill()
	c.kill(c.leader(t, topic, 0))
	write(2*n/3, n)
	lines(n)
	for _, connector := range []string{"reads", "writes"} {
		if on := survivor.runsOn(t, connector); on != survivor.addr {
			t.Errorf("%s runs on %s, which was killed", connector, on)
		}
	}
	reader := c.client(t, kgo.ConsumeTopics(topic), kgo.ConsumeResetOffset(kgo.NewOffset().AtStart()),
		kgo.FetchIsolationLevel(kgo.ReadCommitted()))
	for i, r := range c.rest(t, reader, 1, topic) {
		if string(r.Value) != value(i) {
			t.Fatalf("offset %d: %s instead of %s", r.Offset, r.Value, value(i))
		}
	}
	note("Kafka Connect 4.4.0, two workers, one is killed, and a broker: %s",
		map[bool]string{true: "FAILED", false: "ok"}[t.Failed()])
}
