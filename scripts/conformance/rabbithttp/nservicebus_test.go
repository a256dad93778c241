package conformance

import (
	"encoding/json"
	"net/http"
	"regexp"
	"slices"
	"strings"
	"testing"

	amqp "github.com/rabbitmq/amqp091-go"

	"github.com/flotilla-log/flotilla/scripts/procs/clienttest"
)

// TestNServiceBusRequests sends the requests with which NServiceBus's RabbitMQ transport checks a broker at start-up,
// and applies its conditions to the answers. They are in the transport's classes BrokerVerifier and ManagementClient.
// The test does not run the transport itself, which needs .NET.
func TestNServiceBusRequests(t *testing.T) {
	cluster := clienttest.Start(t, "amqp", "rabbitmq-http")
	send := func(method, path, body string, into any) {
		t.Helper()
		// The transport sends credentials only after a challenge.
		req, err := http.NewRequestWithContext(t.Context(), method,
			"http://"+cluster.Balanced["rabbitmq-http"]+"/api/"+path, strings.NewReader(body))
		must(t, err)
		req.Header.Set("Content-Type", "application/json; charset=utf-8")
		resp, err := http.DefaultClient.Do(req)
		must(t, err)
		defer resp.Body.Close()
		if resp.StatusCode/100 != 2 {
			t.Fatalf("%s %s: %s", method, path, resp.Status)
		}
		if into != nil {
			must(t, json.NewDecoder(resp.Body).Decode(into))
		}
	}

	var overview struct {
		Version      string `json:"rabbitmq_version"`
		DisableStats *bool  `json:"disable_stats"`
	}
	send("GET", "overview", "", &overview)
	if !regexp.MustCompile(`^4\.\d+\.\d+$`).MatchString(overview.Version) || overview.DisableStats == nil {
		t.Errorf("the transport needs version 4 to set a policy, and requires disable_stats: %+v", overview)
	}

	type flag struct{ Name, State string }
	var flags []flag
	send("GET", "feature-flags", "", &flags)
	if !slices.Contains(flags, flag{"stream_queue", "enabled"}) {
		t.Errorf("the transport needs stream_queue: %v", flags)
	}

	ch := openChannel(t, "amqp://guest:guest@"+cluster.Balanced["amqp"])
	_, err := ch.QueueDeclare("Sales", true, false, false, false, amqp.Table{"x-queue-type": "quorum"})
	must(t, err)
	var queue struct {
		Name, VHost, Type, Policy string
		Arguments                 map[string]any
		Limit                     any            `json:"delivery_limit"`
		Effective                 map[string]any `json:"effective_policy_definition"`
	}
	send("GET", "queues/%2F/Sales", "", &queue)
	complete := queue.Name == "Sales" && queue.VHost == "/" && queue.Type == "quorum" && queue.Effective != nil
	hasDefault := queue.Limit == 20.0 && queue.Arguments["x-delivery-limit"] == nil && len(queue.Effective) == 0
	if !complete || !hasDefault || queue.Policy != "" {
		t.Fatalf("the transport would not lift the delivery limit: %+v", queue)
	}
	send("PUT", "policies/%2F/nsb.Sales.delivery-limit",
		`{"apply-to":"quorum_queues","definition":{"delivery-limit":-1},"pattern":"Sales","priority":0}`, nil)
	send("GET", "queues/%2F/Sales", "", &queue)
	if queue.Limit != "unlimited" {
		t.Errorf("the transport would not start again: %+v", queue)
	}
}
