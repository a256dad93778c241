package pulsar

import (
	"context"
	"flag"
	"net/http"
	"testing"

	"github.com/apache/pulsar-client-go/pulsar"
	"github.com/apache/pulsar-client-go/pulsar/log"

	"github.com/flotilla-log/flotilla/scripts/conformance/differential/harness"
)

var resetsFlag = flag.Int("resets", 100, "how often TestEveryResetRedelivers resets the cursor, for each broker")

// A reset closes the consumer. If Go's client subscribes again before it has finished with that notice, it discards
// all further messages. That takes a busy machine, and a lookup that does not pass the consumer's connection.
func TestEveryResetRedelivers(t *testing.T) {
	server := harness.StartDev(t)
	harness.Configure(t, server, harness.FixedLeaders)
	for _, addr := range server.Addrs["pulsar"] {
		resetRepeatedly(t, &session{server: server, namespace: "public/default"}, addr)
	}
}

func resetRepeatedly(t *testing.T, s *session, addr string) {
	client, err := pulsar.NewClient(pulsar.ClientOptions{URL: "pulsar://" + addr, Logger: log.DefaultNopLogger()})
	if err != nil {
		t.Fatal(err)
	}
	defer client.Close()
	p, err := client.CreateProducer(pulsar.ProducerOptions{Topic: s.topic("a")})
	if err != nil {
		t.Fatal(err)
	}
	c, err := client.Subscribe(pulsar.ConsumerOptions{Topic: s.topic("a"), SubscriptionName: "s", Type: pulsar.Shared})
	if err != nil {
		t.Fatal(err)
	}
	id, err := p.Send(t.Context(), &pulsar.ProducerMessage{Payload: []byte(addr)})
	if err != nil {
		t.Fatal(err)
	}
	path := s.topicsPath() + "/a/subscription/s/resetcursor"
	position := quoted(compact(object{"ledgerId": id.LedgerID(), "entryId": id.EntryID()}))
	receive := func(resets int) {
		ctx, cancel := context.WithTimeout(t.Context(), operationTimeout)
		defer cancel()
		if m, err := c.Receive(ctx); err != nil || string(m.Payload()) != addr {
			t.Fatalf("after %d resets: %v, %v", resets, m, err)
		}
	}
	receive(0)
	for i := range *resetsFlag {
		if r := s.request(t.Context(), 0, http.MethodPost, path, position); !r.ok() {
			t.Fatalf("reset: %d %s", r.status, r.body)
		}
		receive(i + 1)
	}
	if err := c.Unsubscribe(); err != nil {
		t.Fatal(err)
	}
}
