package browsertest

import (
	"context"
	"errors"
	"flag"
	"fmt"
	"math"
	"net/http"
	"net/http/httptest"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/chromedp/chromedp"
	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/flotilla-log/flotilla/client"
	"github.com/flotilla-log/flotilla/scripts/procs"
)

var within = flag.Duration("within", 0,
	"fail if a broker's death is shown later than this; 0: only say how long it took")

// cluster is four brokers as processes, and a Kafka client that sees what was changed.
type cluster struct {
	*procs.Cluster
	t      *testing.T
	kafka  *kgo.Client
	admin  *kadm.Client
	client *client.Client
}

func start(t *testing.T) *cluster {
	t.Helper()
	ctx, cancel := context.WithTimeout(t.Context(), 2*patience)
	defer cancel()
	// What the test does by clicking must not happen by itself.
	c, cl, err := procs.Serve(ctx, procs.Config{
		Binary: binary(), Brokers: 4, Kafka: true, AMQP: true, Metrics: true,
		Extra: []string{"--auto-balance-leaders=false"},
	})
	if err != nil {
		t.Fatalf("%v: 'make build' makes the binary", err)
	}
	t.Cleanup(func() {
		if err := errors.Join(cl.Close(), c.Close()); err != nil {
			t.Error(err)
		}
	})
	kafka, err := kgo.NewClient(kgo.SeedBrokers(c.KafkaAddrs()...), kgo.ClientID(markup("client")),
		kgo.RecordPartitioner(kgo.ManualPartitioner()), kgo.MetadataMinAge(100*time.Millisecond))
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(kafka.Close)
	return &cluster{c, t, kafka, kadm.NewClient(kafka), cl}
}

// markup would change the page's title if it ever became a part of the page.
func markup(where string) string {
	return fmt.Sprintf(`<img src=x onerror="document.title='%[1]s'"><script>document.title='%[1]s'</script>`, where)
}

func (c *cluster) produce(topic string, r *kgo.Record) {
	c.t.Helper()
	r.Topic = topic
	if err := c.kafka.ProduceSync(c.t.Context(), r).FirstErr(); err != nil {
		c.t.Fatal(err)
	}
}

// topic waits until a Kafka client sees a topic as wanted.
func (c *cluster) topic(name, what string, wanted func(kadm.TopicDetail) bool) {
	c.t.Helper()
	eventually(c.t, name+" "+what, func() error {
		list, err := c.admin.ListTopics(c.t.Context(), name)
		if err != nil {
			return err
		}
		if !wanted(list[name]) {
			return fmt.Errorf("a Kafka client sees %+v", list[name])
		}
		return nil
	})
}

// TestActions does everything that the console can do, by clicking, and looks at the outcome with a Kafka client.
func TestActions(t *testing.T) {
	browser := chromium(t)
	c := start(t)
	p := open(t, browser, c.MetricsAddr(0))
	p.sees("All 4 brokers are healthy")
	if foreign := ask[int](p,
		`performance.getEntriesByType("resource").filter((r) => !r.name.startsWith(location.origin)).length`); foreign != 0 {
		t.Errorf("the page has asked for %d things from elsewhere", foreign)
	}
	quickest := math.Inf(1)
	for range 10 { // what else the machine does makes some slower
		p.visit("/")
		quickest = min(quickest, ask[float64](p, `performance.getEntriesByType("navigation")[0].loadEventEnd`))
	}
	t.Logf("the first page takes %.0f ms", quickest)

	for _, part := range []struct {
		name string
		do   func(*tab, *cluster)
	}{
		{"topics", (*tab).topics}, {"records", (*tab).records}, {"groups", (*tab).groups}, {"queues", (*tab).queues},
		{"strangers", (*tab).strangers}, {"brokers", (*tab).brokers}, {"deletion", (*tab).deletion},
	} {
		ok := t.Run(part.name, func(t *testing.T) {
			p.t, c.t = t, t
			part.do(p, c)
		})
		if p.t, c.t = t, t; !ok {
			return // the rest goes on from there
		}
	}
}

func (p *tab) topics(c *cluster) {
	p.click("Topics")
	p.sees("There are no topics yet")
	p.click("Create a topic")
	p.fill("Topic", "orders")
	p.fill("Partitions", "3")
	p.click("Preview")
	p.sees("Creates topic orders with 3 partitions", "flotilla topic create orders --partitions 3")
	if list, err := c.admin.ListTopics(c.t.Context()); err != nil || len(list.Names()) != 0 {
		c.t.Errorf("what was only shown is there: %v, %v", list.Names(), err)
	}
	p.click("Create")
	c.topic("orders", "is there", func(d kadm.TopicDetail) bool { return len(d.Partitions) == 3 })

	p.sees("retention 7 d")
	p.click("Change settings")
	p.fill("Settings", "retention.ms=3600000")
	p.click("Preview")
	p.sees("604800000", "3600000")
	p.click("Apply changes")
	p.sees("retention 1 h")
	configs, err := c.admin.DescribeTopicConfigs(c.t.Context(), "orders")
	if err != nil || !slices.ContainsFunc(configs[0].Configs, func(k kadm.Config) bool {
		return k.Key == "retention.ms" && k.MaybeValue() == "3600000"
	}) {
		c.t.Errorf("settings: %+v, %v", configs, err)
	}

	p.click("Add partitions")
	p.fill("Total partitions", "5")
	p.click("Preview")
	p.sees("has 3 partitions and gets 2 more")
	p.click("Add partitions")
	c.topic("orders", "has grown", func(d kadm.TopicDetail) bool { return len(d.Partitions) == 5 })
}

func (p *tab) records(c *cluster) {
	c.produce("orders", &kgo.Record{
		Key: []byte(markup("key")), Value: []byte(markup("value")),
		Headers: []kgo.RecordHeader{{Key: markup("name"), Value: []byte(markup("header"))}},
	})
	p.click("Records")
	p.choose("Topic", "orders")
	p.sees(markup("value"))
	p.do("opening the record", chromedp.Click(chromedp.CSS(`.records summary`)))
	p.sees(markup("key"), markup("name"), markup("header"), "Partition 0, offset 0")

	p.click("Produce a record")
	p.fill("Key", "k")
	p.fill("Value", `{"by":"hand"}`)
	p.fill("Headers", "trace: 7")
	p.do("choosing a partition", chromedp.SendKeys(chromedp.CSS(`#produce [name=partition]`), "4"))
	p.click("Preview")
	p.sees("Appends this record to partition 4")
	p.click("Produce")
	p.sees(`{"by":"hand"}`, "4@0")
	c.kafka.AddConsumePartitions(map[string]map[int32]kgo.Offset{"orders": {4: kgo.NewOffset().AtStart()}})
	ctx, cancel := context.WithTimeout(c.t.Context(), patience)
	defer cancel()
	fetched := c.kafka.PollRecords(ctx, 1).Records()
	if len(fetched) != 1 || string(fetched[0].Key) != "k" || string(fetched[0].Value) != `{"by":"hand"}` ||
		len(fetched[0].Headers) != 1 || fetched[0].Headers[0].Key != "trace" {
		c.t.Errorf("a Kafka client reads %+v", fetched)
	}

	p.click("Records")
	p.choose("Topic", "orders")
	p.click("Live")
	p.sees(`{"by":"hand"}`)
	c.produce("orders", &kgo.Record{Value: []byte("just now")})
	p.sees("just now") // by itself

	p.visit("/topic?name=orders")
	p.seesRow(markup("client"), "kafka", "127.0.0.1")
	p.seesRow("console", "127.0.0.1")
	p.sees("the oldest record expires in 59 min")
	p.click("Cluster")
	p.click("connected clients")
	p.sees(markup("client"), "kgo")
	if title := ask[string](p, `document.title`); title != "Connections · Flotilla" {
		c.t.Errorf("markup was run: the title is %q", title)
	}
}

func (p *tab) groups(c *cluster) {
	group := markup("group")
	offsets := kadm.Offsets{}
	for range 9 {
		c.produce("orders", &kgo.Record{Partition: 1, Value: []byte("x")})
	}
	offsets.AddOffset("orders", 1, 2, -1)
	if err := c.admin.CommitAllOffsets(c.t.Context(), group, offsets); err != nil {
		c.t.Fatal(err)
	}
	p.click("Groups")
	p.sees(group)
	p.click(group)
	p.sees("10 records", "orders/1") // three are in partitions without a commit
	p.click("Reset offsets")
	p.choose("Reset to", "an offset")
	p.fill("Time, offset or number", "1@5")
	p.click("Preview")
	p.sees("skips 3")
	p.click("Reset offsets")
	p.sees("7 records")
	if got, err := c.admin.FetchOffsets(c.t.Context(), group); err != nil || got["orders"][1].At != 5 {
		c.t.Errorf("offsets: %+v, %v", got, err)
	}
	p.click("Delete")
	p.sees("and its offsets in 1 partition")
	p.click("Delete group")
	p.sees("There are no consumer groups yet")
	if list, err := c.admin.ListGroups(c.t.Context()); err != nil || len(list) != 0 {
		c.t.Errorf("groups: %+v, %v", list, err)
	}
}

func (p *tab) queues(c *cluster) {
	ctx, cancel := context.WithTimeout(c.t.Context(), patience)
	defer cancel()
	p.click("Queues")
	p.click("Create a queue")
	p.fill("Queue", "mails")
	p.click("Preview")
	p.click("Create")
	p.sees("The queue is empty")
	c.topic("mails.dead", "is there", func(d kadm.TopicDetail) bool { return d.Err == nil })
	c.produce("mails", &kgo.Record{Key: []byte(strings.Repeat("0", 32)), Value: []byte(markup("message"))})
	p.sees("1 ready", markup("message"))

	worker, err := client.New(c.Addrs(), client.WithClientID(markup("worker")))
	if err != nil {
		c.t.Fatal(err)
	}
	defer worker.Close()
	taken, err := worker.Queue("mails").Receive(ctx, 1, time.Minute)
	if err != nil {
		c.t.Fatal(err)
	}
	p.sees(markup("worker") + " at 127.0.0.1 holds the lock for")
	if err := taken[0].Reject(ctx, "no such address: "+strings.Repeat("x", 60)); err != nil {
		c.t.Fatal(err)
	}
	p.sees("1 dead letter", "mails.dead")
	p.click("mails.dead")
	p.sees("Redrive all")
	p.do("changing the window", chromedp.EmulateViewport(1200, 860))
	p.until("the table of dead letters fits", `messages.scrollWidth == messages.clientWidth`)
	p.snapshot("dead-letters")
	p.click("Redrive")
	p.sees("Redrives 1 message of queue mails.dead")
	p.click("Redrive")
	p.sees("0 ready")
	p.do("restoring the window", chromedp.ResetViewport())
	ends, err := c.admin.ListEndOffsets(ctx, "mails")
	if end, _ := ends.Lookup("mails", 0); err != nil || end.Offset != 2 {
		c.t.Errorf("a Kafka client sees that mails ends at %+v, %v", end, err)
	}

	p.visit("/queue?name=mails")
	p.sees("1 ready")
	p.click("Purge")
	p.sees("Purges 1 message of queue mails")
	p.click("Purge queue")
	p.sees("The queue is empty")
	if n, err := c.client.Queue("mails").Count(ctx); err != nil || n.Ready != 0 {
		c.t.Errorf("after it was emptied: %+v, %v", n, err)
	}
}

// strangers opens a page of another site, which tries to change the cluster.
func (p *tab) strangers(c *cluster) {
	evil := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, _ *http.Request) {
		fmt.Fprintf(w,
			`<!doctype html><form method="post" action="http://%[1]s/do"><input name="action" value="create-topic">`+
				`<input name="topic" value="foreign"><button>Win a prize</button></form>`+
				`<script>fetch("http://%[1]s/do", {method: "POST", mode: "no-cors", credentials: "include",`+
				`body: new URLSearchParams({action: "create-topic", topic: "foreign"})}).finally(() => document.title = "sent");`+
				`fetch("http://%[1]s/topics").then(() => document.title += " and read", () => document.title += " in vain")</script>`,
			c.MetricsAddr(0))
	}))
	defer evil.Close()
	p.do("opening another site", chromedp.Navigate(evil.URL))
	eventually(p.t, "its script has tried", func() error {
		if title := ask[string](p, `document.title`); !strings.Contains(title, "sent") || !strings.Contains(title, "vain") {
			return errors.New(title)
		}
		return nil
	})
	p.do("clicking there", chromedp.Click(chromedp.CSS(`button`)))
	p.sees("cross-origin request")
	p.awaitRefusal()
	if list, err := c.admin.ListTopics(c.t.Context(), "foreign"); err != nil || list["foreign"].Err == nil {
		p.t.Errorf("another site has created a topic: %+v, %v", list, err)
	}
	p.visit("/")
}

func (p *tab) brokers(c *cluster) {
	p.operate("Change broker settings")
	p.sees("num.partitions")
	p.fill("Settings", "num.partitions=7")
	p.click("Preview")
	p.sees("flotilla cluster settings --set num.partitions=7")
	p.click("Apply changes")
	eventually(p.t, "broker 2 has the setting", func() error {
		configs, err := c.admin.DescribeBrokerConfigs(c.t.Context(), 2)
		if err != nil {
			return err
		}
		if !slices.ContainsFunc(configs[0].Configs, func(k kadm.Config) bool {
			return k.Key == "num.partitions" && k.MaybeValue() == "7"
		}) {
			return errors.New("it has not")
		}
		return nil
	})

	p.operate("Reassign a partition")
	p.fill("Topic", "orders")
	p.fill("Partition", "0")
	p.fill("Brokers", "4,2,3")
	p.click("Preview")
	p.sees("Moves the replicas of orders/0")
	p.click("Reassign")
	replicas := func(d kadm.TopicDetail, partition int32) []int32 { return d.Partitions[partition].Replicas }
	c.topic("orders", "was moved", func(d kadm.TopicDetail) bool { return slices.Equal(replicas(d, 0), []int32{4, 2, 3}) })

	p.click("Cluster")
	p.do("asking what would become of broker 4", chromedp.Click(chromedp.CSS(`#broker-4 h3 .change`)))
	p.sees("from broker 4 to the others", "Replicas that move", "flotilla cluster decommission 4")
	p.click("Decommission")
	c.topic("orders", "has left broker 4", func(d kadm.TopicDetail) bool {
		for i := range int32(5) {
			if slices.Contains(replicas(d, i), 4) {
				return false
			}
		}
		return true
	})
	p.sees("Broker 4 is drained")
	p.broker("Recommission a broker", "4", "Recommission")
	p.operate("Rebalance")
	p.sees("From broker")
	p.click("Rebalance")
	c.topic("orders", "is on broker 4 again", func(d kadm.TopicDetail) bool {
		return slices.ContainsFunc([]int32{0, 1, 2, 3, 4}, func(i int32) bool { return slices.Contains(replicas(d, i), 4) })
	})
	p.click("Cluster")
	p.sees("All 4 brokers are healthy")
	p.death(c)
}

func (p *tab) operate(action string) {
	p.t.Helper()
	p.click("Operate")
	p.click(action)
}

func (p *tab) broker(action, id, button string) {
	p.t.Helper()
	p.operate(action)
	p.fill("Broker", id)
	p.click("Preview")
	p.click(button)
}

// death kills a broker while the page is open. The page tells of it, and nothing else in it is made anew.
func (p *tab) death(c *cluster) {
	led := func(d kadm.TopicDetail, by int32) bool {
		for _, one := range d.Partitions {
			if one.Leader == by {
				return true
			}
		}
		return false
	}
	c.topic("orders", "is led by broker 3, too", func(d kadm.TopicDetail) bool { return led(d, 3) })
	ask[bool](p, `document.getElementById("broker-1").mark = document.querySelector(".chart").mark = true`)
	ask[bool](p, `(() => {
		const main = document.getElementById("main");
		new MutationObserver(() => {
			if (!window.seen && main.innerText.includes("Broker 3 is unreachable")) window.seen = Date.now();
		}).observe(main, {subtree: true, childList: true, characterData: true});
		return true;
	})()`)
	killed := time.Now()
	c.Kill(2)
	p.sees("Broker 3 is unreachable.", "If it is down, start it with its data directory")
	took := time.UnixMilli(int64(ask[float64](p, `window.seen`))).Sub(killed)
	if p.t.Logf("the page told of the broker's death after %v", took.Round(time.Millisecond)); *within > 0 &&
		took > *within {
		p.t.Errorf("that is more than %v", *within)
	}
	if !ask[bool](p, `!!(document.getElementById("broker-1").mark && document.querySelector(".chart").mark)`) {
		p.t.Error("what had not changed was made anew")
	}
	ctx, cancel := context.WithTimeout(p.t.Context(), 2*patience)
	defer cancel()
	if err := c.Start(ctx, 2); err != nil {
		p.t.Fatal(err)
	}
	p.sees("All 4 brokers are healthy")
	p.operate("Elect preferred leaders")
	p.sees("to the preferred leader")
	p.click("Elect leaders")
	c.topic("orders", "is led as it should be", func(d kadm.TopicDetail) bool {
		for _, one := range d.Partitions {
			if one.Leader != one.Replicas[0] {
				return false
			}
		}
		return true
	})
}

func (p *tab) deletion(c *cluster) {
	p.click("Topics")
	p.click("orders")
	p.click("Delete")
	p.click("Preview")
	p.sees("Deletes topic orders permanently: at most 12 records")
	p.click("Delete topic")
	c.topic("orders", "is gone", func(d kadm.TopicDetail) bool { return d.Err != nil })
}
