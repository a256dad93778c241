package conformance

import (
	"errors"
	"fmt"
	"net"
	"os/exec"
	"slices"
	"strings"
	"testing"

	"github.com/flotilla-log/flotilla/scripts/ports"
)

// registry is an instance of the schema registry Karapace. The instances elect a primary by Kafka's group protocol, and
// have the schemas in a compacted topic.
type registry struct {
	*running
	addr string
}

func startRegistry(t *testing.T, c *cluster) *registry {
	t.Helper()
	addr := ports.For(t)
	host, port, err := net.SplitHostPort(addr)
	if err != nil {
		t.Fatal(err)
	}
	argv := []string{"env", "KARAPACE_KARAPACE_REGISTRY=true", "KARAPACE_BOOTSTRAP_URI=" + strings.Join(c.seeds(), ","),
		"KARAPACE_HOST=" + host, "KARAPACE_PORT=" + port, "KARAPACE_ADVERTISED_HOSTNAME=" + host,
		"KARAPACE_CLIENT_ID=" + addr, "KARAPACE_REPLICATION_FACTOR=3", "KARAPACE_PRODUCER_ACKS=all",
		"KARAPACE_SESSION_TIMEOUT_MS=6000", "KARAPACE_LOG_LEVEL=WARNING", cache("registry", "bin", "python"), "-m"}
	return &registry{addr: addr, running: start(t, func(string) {}, argv, "karapace")}
}

// add registers a schema with these fields, and returns its ID. Instances that start, or are about to have another
// primary, are asked again.
func (r *registry) add(t *testing.T, subject string, fields ...string) (id int) {
	t.Helper()
	eventually(t, "a schema is registered", func() (err error) {
		id, err = r.tryAdd(subject, fields...)
		return err
	})
	return id
}

func (r *registry) tryAdd(subject string, fields ...string) (int, error) {
	list := make([]string, len(fields))
	for i, f := range fields {
		list[i] = fmt.Sprintf(`{"name": %q, "type": "string"}`, f)
	}
	schema := fmt.Sprintf(`{"type": "record", "name": "order", "fields": [%s]}`, strings.Join(list, ", "))
	var answer struct{ ID int }
	err := callREST(r.addr, "POST", "/subjects/"+subject+"/versions", map[string]string{"schema": schema}, &answer)
	if err == nil && answer.ID == 0 {
		err = errors.New("it got no ID")
	}
	return answer.ID, err
}

// has waits until the instance knows these versions of a subject.
func (r *registry) has(t *testing.T, subject string, want ...int) {
	t.Helper()
	eventually(t, fmt.Sprint("a registry has versions ", want), func() error {
		var got []int
		err := callREST(r.addr, "GET", "/subjects/"+subject+"/versions", nil, &got)
		if err == nil && !slices.Equal(got, want) {
			err = fmt.Errorf("it has %v", got)
		}
		return err
	})
}

// TestRegistry: what one instance of a schema registry has taken, the other one knows. It goes on alone when the first
// one is killed, and a broker with it. A new one finds all in the topic.
func TestRegistry(t *testing.T) {
	if exec.Command(cache("registry", "bin", "python"), "-c", "import karapace").Run() != nil {
		note("not run: Karapace, a schema registry: it is not installed in the Python environment %s", cache("registry"))
		return
	}
	c := startCluster(t)
	first := startRegistry(t, c)
	id := first.add(t, "orders-value", "customer", "item")
	if _, err := first.tryAdd("orders-value", "customer", "item", "price"); err == nil ||
		!strings.Contains(err.Error(), "409") {
		t.Errorf("a field without a default was added: %v", err)
	}
	second := startRegistry(t, c)
	second.has(t, "orders-value", 1)
	if again := second.add(t, "orders-value", "customer", "item"); again != id {
		t.Errorf("the same schema has the IDs %d and %d", id, again)
	}
	_ = first.cmd.Process.Kill()
	_ = first.wait()
	c.kill(c.leader(t, "_schemas", 0))
	second.add(t, "orders-value", "customer")
	third := startRegistry(t, c)
	third.has(t, "orders-value", 1, 2)
	note("Karapace, a schema registry, with the death of an instance and of a broker: %s",
		map[bool]string{true: "FAILED", false: "ok"}[t.Failed()])
}
