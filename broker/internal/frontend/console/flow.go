package console

import (
	"cmp"
	"context"
	"slices"
	"strconv"
	"strings"

	"github.com/flotilla-log/flotilla/broker/api"
	"github.com/flotilla-log/flotilla/broker/internal/base/panics"
	"github.com/flotilla-log/flotilla/broker/internal/clients"
	"github.com/flotilla-log/flotilla/broker/internal/mq"
	"github.com/flotilla-log/flotilla/broker/internal/mq/mqadmin"
	"github.com/flotilla-log/flotilla/broker/internal/readers"
	"github.com/flotilla-log/flotilla/broker/rate"
	"github.com/flotilla-log/flotilla/proto/topicname"
)

// flowView is the page that shows how messages enter and leave a topic.
type flowView struct {
	*flowGraph
	Topic string
	Queue bool
	// Missing says which parts the diagram lacks, and why.
	Missing []string
	Command string
}

// flowFacts is what the brokers know about a topic's flow. A part that is unavailable is empty.
type flowFacts struct {
	topic     api.TopicDescription
	producers clients.Producers
	inputs    readers.Inputs
	readers   readersView
	routing   mq.Definitions
	exchanges []mq.ExchangeRates
	// produced has the records per second that enter each topic.
	produced map[string]float64
	// committed has the records per second that the first consumer groups commit, if that is known.
	committed map[string]float64
}

// flowBuilder turns facts into a graph.
type flowBuilder struct {
	flowGraph
	*flowFacts
	center *flowNode
	// inbound has the exchanges that lead to the topic, by name. mqtt is where MQTT messages enter, or nil.
	inbound map[string]*flowNode
	mqtt    *flowNode
}

func flowPage(q *request) (any, string, error) {
	name := q.topicParam("topic")
	d, err := q.broker.DescribeTopic(q.Context(), name)
	if err != nil {
		return nil, name, err
	}
	facts := &flowFacts{topic: d}
	missing := facts.gather(q)
	return &flowView{flowGraph: drawFlow(facts), Topic: name, Queue: facts.isQueue(), Missing: missing,
		Command: command("topic", "readers", name)}, "Flow of " + topicname.Shown(name), nil
}

// gather asks for all parts at once, and returns a sentence for each that is missing.
func (f *flowFacts) gather(q *request) (missing []string) {
	ctx, cancel := context.WithTimeout(q.Context(), readersWait)
	defer cancel()
	b, name := q.broker.(api.Broker), f.topic.Name
	admin := mqadmin.Admin{Broker: b}
	parts := []struct {
		what string
		ask  func() error
	}{
		{"producers", func() error { return f.askProducers(ctx, q) }},
		{"readers", func() error { return f.askReaders(ctx, q) }},
		{"rates of topics", func() error { return f.askProduced(ctx, b) }},
		{"sources of dead letters", func() (err error) {
			f.inputs, err = readers.InputsOf(ctx, b, name)
			return err
		}},
		{"exchanges", func() (err error) {
			f.routing, err = admin.Topology(ctx, "")
			if err == nil {
				f.exchanges, err = mqadmin.Retry(ctx, admin, mq.OpExchangeRates, mq.Metering.ExchangeRates, mq.Scope{})
			}
			return err
		}},
	}
	errs := make([]error, len(parts))
	var wg panics.WaitGroup
	for i, part := range parts {
		wg.Go(func() { errs[i] = part.ask() })
	}
	wg.Wait()
	for i, err := range errs {
		if err != nil {
			missing = append(missing, "The "+parts[i].what+" are not shown: "+err.Error())
		}
	}
	if len(f.producers.Missing) > 0 {
		missing = append(missing, "These brokers have not reported their producers: "+joinIDs(f.producers.Missing))
	}
	return append(missing, f.readers.Missing...)
}

func (f *flowFacts) askProducers(ctx context.Context, q *request) (err error) {
	if !q.permits(api.OpRead, api.ResourceTopic, f.topic.Name) &&
		!q.permits(api.OpDescribe, api.ResourceCluster, api.ClusterName) {
		return api.Errorf(api.CodeTopicNotAuthorized, "they require the read permission on the topic")
	}
	f.producers, err = clients.ProducersOf(ctx, q.broker.(api.Broker),
		clients.ProducersRequest{Topic: f.topic.Name, Limit: flowGroupMax})
	return err
}

// askReaders puts the busiest readers first, and then those with the largest backlog.
func (f *flowFacts) askReaders(ctx context.Context, q *request) (err error) {
	f.readers, err = listReaders(q, f.topic.Name)
	rows := f.readers.Rows
	slices.SortStableFunc(rows, func(x, y readerRow) int {
		return cmp.Compare(y.Rates.Deliveries().PerSecond, x.Rates.Deliveries().PerSecond)
	})
	f.committed = map[string]float64{}
	for _, r := range rows[:min(len(rows), flowGroupMax)] {
		if r.Kind != readers.ConsumerGroup {
			continue
		}
		// A group commits every few seconds, so a single point would alternate between too much and nothing.
		h, _ := readerHistory(ctx, q, readers.HistoryRequest{Topic: r.Topic, Kind: r.Kind, Name: r.Name, Points: 3})
		known := slices.DeleteFunc(h.AcksPerSecond, func(point int64) bool { return point < 0 })
		for _, point := range known {
			f.committed[r.Name] += float64(point) / float64(len(known))
		}
	}
	return err
}

func (f *flowFacts) askProduced(ctx context.Context, b api.Broker) error {
	series, err := b.History(ctx, api.HistoryRequest{Type: api.ResourceTopic, Points: 1})
	f.produced = map[string]float64{}
	for _, s := range series {
		if s.Measure == api.ProducedRecords {
			f.produced[s.Name] += float64(last(s.Points))
		}
	}
	return err
}

func (f *flowFacts) isQueue() bool {
	return slices.ContainsFunc(f.readers.Rows, func(r readerRow) bool { return r.Kind.Family() == readers.Queue })
}

// inflow prefers the rate that the readers know, which is newer than that of the history.
func (f *flowFacts) inflow() (perSecond float64) {
	for _, r := range f.readers.Rows {
		perSecond = max(perSecond, r.Rates.Of(rate.Published).PerSecond)
	}
	return cmp.Or(perSecond, f.produced[f.topic.Name])
}

func drawFlow(facts *flowFacts) *flowGraph {
	b := &flowBuilder{flowFacts: facts, inbound: map[string]*flowNode{}}
	name, in := facts.topic.Name, facts.inflow()
	center := flowNode{Kind: "topic", Name: topicname.Shown(name), Link: link("/topic", "name", name), Class: "center",
		active: in > 0, Detail: flowRate(in) + " in · " + plural(len(facts.topic.Partitions), "partition")}
	if facts.isQueue() {
		center.Kind, center.Link = "queue", link("/queue", "name", name)
	}
	b.center, _ = b.add(flowGroup{0, "topic"}, "", center, "")
	routes := newFlowRoutes(facts)
	b.addInboundExchanges(routes)
	b.addMQTT(routes)
	b.addProducers()
	b.addDeadLetterSources()
	b.addReaders(routes)
	b.arrange()
	return &b.flowGraph
}

// addProducers draws each producer in the column before the node that it writes to.
func (b *flowBuilder) addProducers() {
	all := link("/topic", "name", b.topic.Name)
	for i, p := range b.producers.Producers {
		to := cmp.Or(b.inbound[p.Exchange], b.center)
		if p.Protocol == "mqtt" && b.mqtt != nil {
			to = b.mqtt
		}
		n := flowNode{Kind: p.Protocol + " producer", Name: cmp.Or(p.ClientID, p.User, p.Host, "(no client ID)"),
			Detail: flowRate(p.Messages.PerSecond), Link: all, active: p.Messages.PerSecond > 0}
		if p.Others {
			n.Name = "(others)"
		}
		if p.Host != "" {
			n.Detail += " · " + p.Host
			n.Link = link("/clients", "address", p.Host, "user", p.User)
		}
		from, _ := b.add(flowGroup{to.column - 1, "producer"}, strconv.Itoa(i), n, all)
		from.connect(to, "", false)
	}
	if b.producers.Omitted > 0 {
		b.omit(flowGroup{-1, "producer"}, int64(b.producers.Omitted), all).connect(b.center, "", false)
	}
}

// addDeadLetterSources draws the queues and subscriptions whose settings name the topic.
func (b *flowBuilder) addDeadLetterSources() {
	group, sources := flowGroup{-1, "dead-letter source"}, b.inputs.DeadLetters
	for _, e := range sources.Entries {
		n := flowNode{Kind: e.Kind.Title(), Name: e.Kind.Shown(e.Name), Link: link("/flow", "topic", e.Topic)}
		switch {
		case e.Topic == "":
			n.Link = link("/readers", "find", e.Name)
		case e.Topic != e.Name:
			n.Detail = "of " + topicname.Shown(e.Topic)
		}
		from, _ := b.add(group, e.Topic+" "+string(e.Kind), n, "/queues")
		from.connect(b.center, "", true)
	}
	if sources.Omitted > 0 {
		b.omit(group, sources.Omitted, "/queues")
	}
}

func (b *flowBuilder) addReaders(routes *flowRoutes) {
	group, all := flowGroup{1, "reader"}, link("/readers", "topic", b.topic.Name)
	rows := b.readers.Rows
	shown := min(len(rows), flowGroupMax)
	for _, r := range rows[:shown] {
		n, _ := b.add(group, string(r.Kind), b.readerNode(r), all)
		b.center.connect(n, "", false)
		if r.DeadLetter != "" {
			n.connect(b.addTarget(n.column+1, topicname.Shown(r.DeadLetter), r.DeadLetter), "", true)
		}
		if i := slices.IndexFunc(routes.own, r.isQueue); i >= 0 {
			b.addDeadLetterExchange(routes, n, routes.own[i])
		}
	}
	if others := int64(len(rows)-shown) + b.readers.Omitted; others > 0 {
		b.center.connect(b.omit(group, others, all), "", false)
	}
}

func (b *flowBuilder) readerNode(r readerRow) flowNode {
	n := flowNode{Kind: r.Kind.Title(), Name: r.Kind.Shown(r.Name), Link: r.Link()}
	if r.Kind == readers.Queue {
		n.Kind = "workers of the queue"
	}
	out, known := r.Rates.Deliveries().PerSecond, r.Kind.CountsAcks()
	if r.Kind == readers.ConsumerGroup {
		out, known = b.committed[r.Name]
	}
	var details []string
	if r.Stops != 0 {
		n.Class, details = "paused", append(details, r.Stops.String())
	} else if known {
		n.active, details = out > 0, append(details, flowRate(out))
	}
	if r.Backlog != readers.Unknown {
		details = append(details, "backlog "+countOf(r.Backlog))
	}
	n.Detail = strings.Join(details, " · ")
	return n
}

// addTarget draws a queue or topic that gets dead letters. topic is empty for a queue that is not durable.
func (b *flowBuilder) addTarget(column int, name, topic string) *flowNode {
	n := flowNode{Kind: "dead-letter target", Name: name, Link: link("/flow", "topic", topic)}
	if topic == "" {
		n.Link = link("/routing", "find", name)
	}
	if in, known := b.produced[topic]; known {
		n.Detail = flowRate(in) + " in"
	}
	node, _ := b.add(flowGroup{column, "dead-letter target"}, topic, n, "/queues")
	return node
}

// flowRate writes messages per second.
func flowRate(perSecond float64) string {
	if perSecond > 0 && perSecond < 9.95 {
		return strconv.FormatFloat(max(perSecond, 0.1), 'f', 1, 64) + "/s"
	}
	return countOf(int64(perSecond+0.5)) + "/s"
}
