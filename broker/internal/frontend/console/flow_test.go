package console

import (
	"fmt"
	"slices"
	"strings"
	"testing"

	"github.com/flotilla-log/flotilla/broker/api"
	"github.com/flotilla-log/flotilla/broker/internal/clients"
	"github.com/flotilla-log/flotilla/broker/internal/mq"
	"github.com/flotilla-log/flotilla/broker/internal/readers"
)

// edgesOf describes each edge of a diagram, and fails the test if two nodes overlap or one is outside of the diagram.
func edgesOf(t *testing.T, g *flowGraph) (edges []string) {
	t.Helper()
	taken := map[[2]int]bool{}
	for _, n := range g.Nodes {
		if taken[[2]int{n.X, n.Y}] || n.X+flowNodeWidth > g.Width || n.Y+flowNodeHeight > g.Height {
			t.Errorf("%s is at %d,%d in a diagram of %dx%d", n.Name, n.X, n.Y, g.Width, g.Height)
		}
		taken[[2]int{n.X, n.Y}] = true
		for _, e := range n.Edges {
			arrow := "->"
			if e.Dead {
				arrow = "~>"
			}
			edges = append(edges, strings.TrimSpace(strings.Join([]string{n.Name, arrow, e.To.Name, e.Label}, " ")))
		}
	}
	slices.Sort(edges)
	return edges
}

func routedFacts(topic string) *flowFacts {
	name := func(n string) mq.Name { return mq.Name{VHost: mq.DefaultVHost, Name: n} }
	bind := func(from, to, key string, toExchange bool) mq.Binding {
		return mq.Binding{VHost: mq.DefaultVHost, Source: from, Destination: to, Key: key, ToExchange: toExchange}
	}
	dlx, failed := "dlx", "failed"
	work := mq.Queue{QueueDefinition: mq.QueueDefinition{Name: name("work")}, Topic: "work",
		Settings: mq.QueueSettings{DeadLetterExchange: &dlx, DeadLetterKey: &failed}}
	return &flowFacts{topic: api.TopicDescription{Name: topic}, inputs: readers.Inputs{MQTTBridge: true},
		readers: readersView{Rows: []readerRow{{readers.New(readers.Queue, topic), topic}}},
		routing: mq.Definitions{Queues: []mq.Queue{work}, Exchanges: []mq.Exchange{{Name: name("dlx"), Type: "direct"}},
			Bindings: []mq.Binding{
				bind("orders", "work", "new", false), bind("amq.topic", "orders", "eu.#", true),
				bind("orders", "amq.topic", "loop", true), bind("dlx", "parked", "failed", false),
				bind("dlx", "audit", "other", false),
			}}}
}

func TestFlowFollowsBindingsAndDeadLetters(t *testing.T) {
	work := routedFacts("work")
	work.producers.Producers = []clients.Producer{{Protocol: "amqp", ClientID: "shop", Exchange: "orders"},
		{Protocol: "mqtt", ClientID: "sensor"}, {Protocol: "kafka", ClientID: "app"}}
	for facts, want := range map[*flowFacts][]string{
		work: {"MQTT -> amq.topic", "amq.topic -> orders eu.#", "app -> work", "dlx ~> parked failed",
			"orders -> amq.topic loop", "orders -> work new", "sensor -> MQTT", "shop -> orders", "work -> work",
			"work ~> dlx"},
		routedFacts("parked"): {"dlx -> parked failed", "parked -> parked", "work ~> dlx"},
		routedFacts("audit"):  {"audit -> audit", "dlx -> audit other"},
	} {
		if got := edgesOf(t, drawFlow(facts)); !slices.Equal(got, want) {
			t.Errorf("%s has the edges\n%q, want\n%q", facts.topic.Name, got, want)
		}
	}
}

func TestFlowHasTheAlternateExchangeOfAPolicy(t *testing.T) {
	facts := routedFacts("audit")
	facts.routing.Exchanges = append(facts.routing.Exchanges,
		mq.Exchange{Name: mq.Name{VHost: mq.DefaultVHost, Name: "front"}, Type: "topic", PolicyAlternate: "dlx"})
	if got := edgesOf(t, drawFlow(facts)); !slices.Contains(got, "front -> dlx (unrouted)") {
		t.Errorf("the edges are %q", got)
	}
}

func TestFlowIsBounded(t *testing.T) {
	facts := &flowFacts{topic: api.TopicDescription{Name: "orders"}, readers: readersView{Omitted: 990}}
	for i := range 1000 {
		name := fmt.Sprint("<b>", strings.Repeat("é", 100), i)
		r := readers.New(readers.Subscription, name)
		r.DeadLetter = fmt.Sprint("dead-", i)
		facts.readers.Rows = append(facts.readers.Rows, readerRow{r, "orders"})
		facts.routing.Bindings = append(facts.routing.Bindings,
			mq.Binding{VHost: mq.DefaultVHost, Source: fmt.Sprint("x", i), Destination: "orders"},
			mq.Binding{VHost: mq.DefaultVHost, Source: fmt.Sprint("y", i+1), Destination: fmt.Sprint("y", i), ToExchange: true})
	}
	facts.routing.Bindings[0].Source = "y0"
	g := drawFlow(facts)
	if edges := edgesOf(t, g); len(g.Nodes) > 4*flowGroupMax || len(edges) > 4*flowGroupMax {
		t.Errorf("%d nodes and %d edges", len(g.Nodes), len(edges))
	}
	page := string(execute("flow", layout{Data: &flowView{flowGraph: g, Topic: "orders"}}))
	for _, want := range []string{
		"and 1,980 more", "and 990 more", "é…é", "dead letters to dead-letter target dead-0",
	} {
		if !strings.Contains(page, want) {
			t.Errorf("want %q in:\n%s", want, page)
		}
	}
	if strings.Contains(page, "<b>") {
		t.Errorf("a name has become markup:\n%s", page)
	}
}

func TestUnknownPointsLeaveGaps(t *testing.T) {
	c := newChart("", []int64{1, 2, -1, 3, 4, -1}, inCountPerSecond, "")
	if strings.Count(c.Line, "M") != 2 || strings.Count(c.Area, "Z") != 2 || c.Now != "–" || c.Peak != "4/s" {
		t.Errorf("%+v", c)
	}
}

func TestNamesAreNotTakenForFlags(t *testing.T) {
	req := readers.AlterRequest{Topic: "orders", Kind: readers.Subscription, Name: "--yes", Action: readers.Delete}
	if got, want := readerCommand(req), "flotilla topic delete-reader --kind subscription -- orders --yes"; got != want {
		t.Errorf("got %s, want %s", got, want)
	}
}
