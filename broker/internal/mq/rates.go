package mq

import (
	"context"
	"slices"

	"github.com/flotilla-log/flotilla/broker/api"
	"github.com/flotilla-log/flotilla/broker/internal/ops"
	"github.com/flotilla-log/flotilla/broker/internal/ops/account"
	"github.com/flotilla-log/flotilla/broker/internal/ops/destination"
	"github.com/flotilla-log/flotilla/broker/internal/tenancy"
	"github.com/flotilla-log/flotilla/broker/rate"
)

// Metering reports the message rates of exchanges. Those of queues are in QueueStatus.
type Metering interface {
	// ExchangeRates lists the exchanges that clients have published to, in no order. It adds up the counts of all
	// brokers that answer, and needs feature.MessageRates for those of other brokers.
	ExchangeRates(context.Context, Scope) ([]ExchangeRates, error)
}

// OpExchangeRates lists the exchanges that OpDescribeTopology shows to the caller.
var OpExchangeRates = ops.Declare(Metering.ExchangeRates, &ops.Op{Name: "ExchangeRates",
	Resource: api.ResourceTopic, Permission: api.OpDescribe, Check: ops.Filter, Hide: hideExchangeRates,
	Tenant: ops.InArg | ops.InResult, TranslateResult: func(c *ops.Call, t *tenancy.Translator) {
		tenancy.TranslateList(t, c.Result.(*[]ExchangeRates))
	}})

// ExchangeRates counts the messages that clients have published to an exchange. As in RabbitMQ, the exchanges that a
// message passes afterwards do not count it.
type ExchangeRates struct {
	Name  Name
	Rates rate.Readings
}

// Translate implements tenancy.Translatable.
func (e *ExchangeRates) Translate(t *tenancy.Translator) { e.Name.Translate(t) }

func hideExchangeRates(g ops.Guard) {
	list := g.Result.(*[]ExchangeRates)
	monitoring := g.HasTag(account.Monitoring)
	*list = slices.DeleteFunc(*list, func(e ExchangeRates) bool {
		return !hasAccess(g.Permissions, destination.Access{Op: api.OpDescribe, Name: destination.Name(e.Name),
			Use: destination.Exchange, Implied: monitoring})
	})
}

// QueueStatistics are the figures of a queue that only monitoring needs. A leader of an earlier release reports none.
type QueueStatistics struct {
	// Rates counts the messages of all protocols, since each partition's leader was elected.
	Rates rate.Readings
	// ReadyBytes and UnacknowledgedBytes are the sizes of the bodies in a volatile queue. For a durable queue they are
	// estimated from the average size of a stored record.
	ReadyBytes, UnacknowledgedBytes int64
	// ReadyTrend and UnacknowledgedTrend are the changes of these counts per second. See rate.Trend.
	ReadyTrend, UnacknowledgedTrend float64
}

// Add adds the figures of another partition or queue.
func (s *QueueStatistics) Add(other QueueStatistics) {
	s.Rates = s.Rates.Plus(other.Rates)
	s.ReadyBytes += other.ReadyBytes
	s.UnacknowledgedBytes += other.UnacknowledgedBytes
	s.ReadyTrend += other.ReadyTrend
	s.UnacknowledgedTrend += other.UnacknowledgedTrend
}

// CountDeliveries counts deliveries of one kind, their bytes, and those that are redeliveries.
func CountDeliveries(m *rate.Meter, kind rate.Kind, deliveries []Delivery) {
	var bytes, again int
	for i := range deliveries {
		bytes += deliveries[i].Size
		if deliveries[i].Count > 1 {
			again++
		}
	}
	tally := m.Tally()
	tally.Add(kind, len(deliveries))
	tally.Add(rate.DeliveredBytes, bytes)
	tally.Add(rate.Redelivered, again)
}
