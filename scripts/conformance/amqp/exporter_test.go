package conformance

import (
	"fmt"
	"io"
	"net"
	"net/http"
	"regexp"
	"strings"
	"testing"
	"time"

	"github.com/flotilla-log/flotilla/scripts/ports"
	"github.com/flotilla-log/flotilla/scripts/procs/clienttest"
)

// call returns the body of a successful response.
func call(t *testing.T, method, url, body string) (string, error) {
	req, err := http.NewRequestWithContext(t.Context(), method, url, strings.NewReader(body))
	clienttest.Must(t, err)
	resp, err := http.DefaultClient.Do(req)
	if err != nil {
		return "", err
	}
	defer resp.Body.Close()
	text, err := io.ReadAll(resp.Body)
	if resp.StatusCode/100 != 2 {
		return "", fmt.Errorf("%s %s: %s %s", method, url, resp.Status, text)
	}
	return string(text), err
}

// startExporter runs kbudde/rabbitmq_exporter against a management API, and returns the URL of its metrics.
func startExporter(t *testing.T, management string) string {
	addr := ports.For(t)
	host, port, _ := net.SplitHostPort(addr)
	cmd := clienttest.Command(t, built("rabbitmq_exporter"))
	cmd.Env = append(cmd.Env, "RABBIT_URL=http://"+management, "PUBLISH_ADDR="+host, "PUBLISH_PORT="+port,
		"RABBIT_EXPORTERS=exchange,node,queue,connections,aliveness")
	clienttest.Must(t, cmd.Start())
	t.Cleanup(func() { _ = cmd.Wait() }) // the end of the test has killed it
	return "http://" + addr + "/metrics"
}

func TestExporter(t *testing.T) {
	addrs := clienttest.Start(t, "amqp", "rabbitmq-http").Direct["rabbitmq-http"]
	manage := func(broker int, method, path, body string) {
		_, err := call(t, method, "http://guest:guest@"+addrs[broker]+"/api/"+path, body)
		clienttest.Must(t, err)
	}
	manage(0, "PUT", "queues/%2F/jobs", `{"durable":true}`)
	manage(0, "POST", "bindings/%2F/e/amq.fanout/q/jobs", `{}`)
	metrics := startExporter(t, addrs[2])

	tick := time.NewTicker(200 * time.Millisecond)
	defer tick.Stop()
	deadline := time.Now().Add(time.Minute)
	for round := 1; ; round++ {
		for broker := range 2 {
			manage(broker, "POST", "exchanges/%2F/amq.fanout/publish",
				`{"routing_key":"","payload":"hello","payload_encoding":"string"}`)
		}
		manage(1, "POST", "queues/%2F/jobs/get", `{"count":1,"ackmode":"ack_requeue_false","encoding":"auto"}`)
		text, err := call(t, "GET", metrics, "")
		if err == nil {
			err = checkMetrics(text, round)
		}
		if err == nil {
			return
		}
		if time.Now().After(deadline) {
			t.Fatalf("%v\n%s", err, text)
		}
		<-tick.C
	}
}

// checkMetrics checks a scrape after some rounds of two publishes and one get.
func checkMetrics(text string, rounds int) error {
	const positive, queue, exchange = `[0-9.]*[1-9][0-9.]*`, `queue="jobs"`, `exchange="amq.fanout"`
	for _, want := range []struct {
		name, label string
		value       any
	}{
		{"up", "", 1},
		{"messages_publish_rate", "", positive},
		{"queue_messages", queue, rounds},
		{"queue_message_bytes", queue, positive},
		{"queue_messages_published_total", queue, 2 * rounds},
		{"queue_messages_publish_rate", queue, positive},
		{"queue_messages_get_noack_total", queue, rounds},
		{"exchange_messages_published_in_total", exchange, 2 * rounds},
		{"exchange_messages_published_out_total", exchange, 2 * rounds},
	} {
		line := fmt.Sprintf(`(?m)^rabbitmq_%s\{.*%s.*\} %v$`, want.name, want.label, want.value)
		if !regexp.MustCompile(line).MatchString(text) {
			return fmt.Errorf("no line matches %s", line)
		}
	}
	return nil
}
