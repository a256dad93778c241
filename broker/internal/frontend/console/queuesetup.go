package console

import (
	"context"
	"fmt"
	"maps"
	"slices"

	"github.com/flotilla-log/flotilla/broker/api"
	"github.com/flotilla-log/flotilla/broker/internal/mq"
	"github.com/flotilla-log/flotilla/broker/internal/mq/mqadmin"
	"github.com/flotilla-log/flotilla/broker/internal/readers"
	"github.com/flotilla-log/flotilla/proto/topicname"
)

// queueSetup is what a queue's page shows about its consumers, bindings and arguments.
type queueSetup struct {
	Consumers           []readerClient
	MoreConsumers       int
	Bindings, Arguments table
	// Missing says which parts are unavailable, and why.
	Missing string
}

// setupOf takes the workers that poll from the locks of the messages shown, because brokers keep no list of them.
func setupOf(q *request, d *api.QueueDescription, shown []api.Delivery) queueSetup {
	s := queueSetup{Bindings: table{Heads: []string{"Exchange", "Routing key", "Arguments"}},
		Arguments: table{Heads: []string{"Name", "Value", "Source"}}}
	ctx, cancel := context.WithTimeout(q.Context(), readersWait)
	defer cancel()
	if err := s.addTopology(ctx, mqadmin.Admin{Broker: whole(q.broker)}, d); err != nil {
		s.Missing = "Consumers, bindings or arguments may be missing: " + err.Error()
	}
	s.addSettings(d)
	listed := map[string]bool{}
	for i := range shown {
		if m := &shown[i]; m.Locked && m.Worker != "" && !heldUntilSettled(m) && !listed[m.Worker] {
			listed[m.Worker] = true
			s.Consumers = append(s.Consumers, readerClient{Name: m.Worker})
		}
	}
	s.MoreConsumers = max(0, len(s.Consumers)-perPage)
	s.Consumers = s.Consumers[:len(s.Consumers)-s.MoreConsumers]
	return s
}

func (s *queueSetup) addTopology(ctx context.Context, admin mqadmin.Admin, d *api.QueueDescription) error {
	r := readerRow{readers.New(readers.Queue, d.Name), d.Ref().Queue}
	if d.Topic != "" {
		r.Kind = readers.Subscription
	}
	all, err := admin.Topology(ctx, "")
	i := slices.IndexFunc(all.Queues, func(queue mq.Queue) bool { return r.isQueue(&queue) })
	if err != nil || i < 0 {
		return err
	}
	queue := &all.Queues[i]
	for _, b := range all.Bindings {
		if !b.ToExchange && b.VHost == queue.Name.VHost && b.Destination == queue.Name.Name {
			s.Bindings.row(b.Source, b.Key, routingView{}.Arguments(b.Arguments))
		}
	}
	s.addArguments(queue.Arguments, "declaration")
	s.addArguments(queue.Policies.Regular, "policy "+queue.Policy)
	s.addArguments(queue.Policies.Operator, "operator policy "+queue.OperatorPolicy)
	s.Consumers, err = consumersOfQueue(ctx, admin, queue.Name)
	return err
}

func (s *queueSetup) addArguments(arguments mq.Table, source string) {
	for _, key := range slices.Sorted(maps.Keys(arguments)) {
		s.Arguments.row(key, shortened(fmt.Sprint(arguments[key]), 300), source)
	}
}

func (s *queueSetup) addSettings(d *api.QueueDescription) {
	const source = "settings"
	s.Arguments.row("Time to acknowledge", durationOf(d.Lock)+" for SQS, gRPC and HTTP workers", source)
	if d.Delay > 0 {
		s.Arguments.row("Delay", durationOf(d.Delay), source)
	}
	if d.Order {
		s.Arguments.row("Order", "by key", source)
	}
	if d.DeadLetter != "" {
		s.Arguments.row("Dead-letter queue", topicname.Shown(d.DeadLetter), source)
	}
	if d.DeadLetter != "" && d.Deliveries > 0 {
		s.Arguments.row("Delivery limit", countOf(d.Deliveries), source)
	}
}
