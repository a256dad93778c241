package browsertest

import (
	"errors"
	"fmt"
	"net/http"
	"net/http/httptest"
	"sync/atomic"
	"testing"

	"github.com/flotilla-log/flotilla/client"
	"github.com/flotilla-log/flotilla/scripts/ports"
	"github.com/flotilla-log/flotilla/scripts/procs"
)

// follower is a page that follows a topic with one EventSource, and has no recovery logic of its own.
const follower = `<!doctype html><link rel="icon" href="data:,"><body><script>
const topic = "http://%s/v1/topics/feed", seen = [[], [], []];
let opened = 0, lastPosition = "";
const source = new EventSource(topic + "/events?offset=latest");
source.onopen = () => opened++;
source.addEventListener("position", (e) => lastPosition = e.lastEventId);
source.onmessage = (e) => { const r = JSON.parse(e.data); seen[r.partition].push(Number(r.value)); };
let posted = "";
const post = (options) => void fetch(topic + "/records?partition=0", {method: "POST", ...options})
  .then((r) => posted = r.type + " " + r.status);
</script>`

// TestEventSource kills each broker in turn while a page of another origin follows a topic through a load balancer.
func TestEventSource(t *testing.T) {
	must := func(err error) {
		t.Helper()
		if err != nil {
			t.Fatal(err)
		}
	}
	browser, ctx := chromium(t), t.Context()
	lease, err := ports.Reserve(3)
	must(err)
	defer lease.Release()
	balancer, err := procs.NewBalancer(lease.Addrs)
	must(err)
	defer balancer.Close()
	page := http.HandlerFunc(func(w http.ResponseWriter, _ *http.Request) { fmt.Fprintf(w, follower, balancer.Addr()) })
	site, foreign := httptest.NewServer(page), httptest.NewServer(page)
	defer site.Close()
	defer foreign.Close()
	c, native, err := procs.Serve(ctx, procs.Config{Binary: binary(), Brokers: 3,
		Wrap: func(i int, argv []string) []string {
			return append(argv, "--http-addr", lease.Addrs[i], "--http-cors-origins", site.URL)
		}})
	must(err)
	defer func() { must(errors.Join(native.Close(), c.Close())) }()
	_, err = native.Admin().CreateTopic(ctx, client.TopicSpec{Name: "feed", Partitions: 3, ReplicationFactor: 3})
	must(err)
	producer, err := native.NewProducer(client.WithPartitioner(client.Manual()))
	must(err)
	defer producer.Close(ctx)

	p := &tab{t: t, ctx: browser, url: foreign.URL}
	until := func(format string, args ...any) {
		t.Helper()
		condition := fmt.Sprintf(format, args...)
		eventually(t, condition, func() error {
			if ask[bool](p, condition) {
				return nil
			}
			return errors.New(ask[string](p, `JSON.stringify([source.readyState, posted, seen.map((s) => s.length)])`))
		})
	}
	p.visit("/")
	ask[bool](p, `!post({mode: "no-cors", body: '{"value": -1}'})`)
	until(`posted != "" && source.readyState == EventSource.CLOSED`)
	p.url = site.URL
	p.visit("/")
	until(`lastPosition.endsWith("_0-0_1-0_2-0")`) // the foreign page has stored nothing

	var sent atomic.Int64
	var stop atomic.Bool
	ended := make(chan error, 1)
	go func() {
		var err error
		for ; err == nil && !stop.Load(); sent.Add(1) {
			var records []*client.Record
			for i := range int32(3) {
				records = append(records, &client.Record{Topic: "feed", Partition: i, Value: fmt.Append(nil, sent.Load())})
			}
			err = producer.Produce(ctx, records...)
		}
		ended <- err
	}()
	for i := range 3 {
		until(`seen.every((s) => s.length > %d)`, sent.Load()+20)
		c.Kill(i)
		until(`seen.every((s) => s.length > %d)`, sent.Load()+20)
		must(c.Start(ctx, i))
	}
	stop.Store(true)
	must(<-ended)
	ask[bool](p, fmt.Sprintf(`!post({headers: {"Content-Type": "application/json"}, body: '{"value": %d}'})`,
		sent.Load()))
	until(`posted == "cors 200" && opened > 1`)
	until(`seen.every((s, p) => s.length == %d + (p == 0) && s.every((value, i) => value == i))`, sent.Load())
	t.Logf("%d records over %d connections", 3*sent.Load()+1, ask[int](p, "opened"))
}
