package rabbithttp

import (
	"cmp"
	"maps"
	"math"

	"github.com/flotilla-log/flotilla/broker/internal/mq"
	"github.com/flotilla-log/flotilla/broker/internal/mq/mqadmin"
	"github.com/flotilla-log/flotilla/broker/rate"
)

// counterGroup maps fields of message_stats to the kinds that they add up. As in RabbitMQ, an object has either all
// fields of a group, or none while they are all 0.
type counterGroup map[string][]rate.Kind

var (
	arrivalCounters  = counterGroup{"publish": {rate.Published}}
	exchangeCounters = []counterGroup{{"publish_in": {rate.Published}}, {"publish_out": {rate.Routed}}}
	publishCounters  = counterGroup{"publish": {rate.Published}, "confirm": {rate.Confirmed},
		"return_unroutable": {rate.Returned}, "drop_unroutable": {rate.Dropped}}
	deliveryCounters = counterGroup{"deliver": {rate.Delivered}, "deliver_no_ack": {rate.DeliveredNoAck},
		"get": {rate.Got}, "get_no_ack": {rate.GotNoAck}, "get_empty": {rate.GotEmpty},
		"deliver_get": {rate.Delivered, rate.DeliveredNoAck, rate.Got, rate.GotNoAck},
		"redeliver":   {rate.Redelivered}, "ack": {rate.Acknowledged}}
)

const detailsSuffix = "_details"

// details is the object beside a figure that has its rate.
func details(perSecond float64) object { return object{"rate": math.Round(perSecond*1000) / 1000} }

func setReading(o object, name string, r rate.Reading) {
	o[name], o[name+detailsSuffix] = r.Total, details(r.PerSecond)
}

// messageStats returns the fields of the groups that have counted something.
func messageStats(r rate.Readings, groups ...counterGroup) object {
	stats := object{}
	for _, group := range groups {
		var total int64
		for _, kinds := range group {
			total += r.Of(kinds...).Total
		}
		if total == 0 {
			continue
		}
		for name, kinds := range group {
			setReading(stats, name, r.Of(kinds...))
		}
	}
	return stats
}

func setMessageStats(o, stats object) {
	if len(stats) > 0 {
		o["message_stats"] = stats
	}
}

func setTrends(o object, s mq.QueueStatistics) {
	o["messages_details"] = details(s.ReadyTrend + s.UnacknowledgedTrend)
	o["messages_ready_details"] = details(s.ReadyTrend)
	o["messages_unacknowledged_details"] = details(s.UnacknowledgedTrend)
}

// addQueueStatistics completes a queue that is not down.
func addQueueStatistics(o object, status mq.QueueStatus) {
	s := status.Statistics
	setMessageStats(o, messageStats(s.Rates, arrivalCounters, deliveryCounters))
	setTrends(o, s)
	if !status.Stream {
		o["message_bytes"] = s.ReadyBytes + s.UnacknowledgedBytes
		o["message_bytes_ready"], o["message_bytes_unacknowledged"] = s.ReadyBytes, s.UnacknowledgedBytes
	}
}

// addTraffic completes a connection.
func addTraffic(o object, r rate.Readings) {
	if r != nil {
		setReading(o, "recv_oct", r.Of(rate.PublishedBytes))
		setReading(o, "send_oct", r.Of(rate.DeliveredBytes))
	}
}

// totals adds up the queues and exchanges of a virtual host or of the cluster, as far as the caller may describe them.
type totals struct {
	ready, unacknowledged int64
	queues                mq.QueueStatistics
	exchanges             rate.Readings
}

func (t *totals) addQueue(s mq.QueueStatus) {
	t.ready += s.Ready
	t.unacknowledged += s.Unacknowledged
	t.queues.Add(s.Statistics)
}

func (t *totals) depths() object {
	o := object{"messages": t.ready + t.unacknowledged, "messages_ready": t.ready,
		"messages_unacknowledged": t.unacknowledged}
	setTrends(o, t.queues)
	return o
}

// messageStats counts a published message once, however many queues get it.
func (t *totals) messageStats() object {
	stats := messageStats(t.exchanges, publishCounters)
	maps.Copy(stats, messageStats(t.queues.Rates, deliveryCounters))
	return stats
}

func (q *request) exchangeRates() ([]mq.ExchangeRates, error) {
	if q.statisticsDisabled() {
		return nil, nil
	}
	return mqadmin.Retry(q.ctx, q.Admin, mq.OpExchangeRates, mq.Metering.ExchangeRates, mq.Scope{VHost: q.vhost})
}

// clusterTotals adds up some queues and all exchanges.
func (q *request) clusterTotals(queues []mq.QueueStatus) (t totals, _ error) {
	for _, s := range queues {
		t.addQueue(s)
	}
	exchanges, err := q.exchangeRates()
	for _, e := range exchanges {
		t.exchanges = t.exchanges.Plus(e.Rates)
	}
	return t, err
}

// measured adds statistics to the object or the list that a handler returns. They cost calls to other brokers, so
// requests that only look an object up use the plain handler.
func measured(get handler, add func(*request, []object) error) handler {
	return func(q *request) (any, error) {
		result, err := get(q)
		if err != nil || q.statisticsDisabled() {
			return result, err
		}
		return result, add(q, objectsOf(result))
	}
}

func objectsOf(result any) []object {
	if o, ok := result.(object); ok {
		return []object{o}
	}
	list, _ := result.([]object)
	return list
}

func addExchangeStatistics(q *request, exchanges []object) error {
	list, err := q.exchangeRates()
	byName := map[mq.Name]rate.Readings{}
	for _, e := range list {
		byName[e.Name] = e.Rates
	}
	for _, o := range exchanges {
		name := mq.Name{VHost: o["vhost"].(string), Name: o["name"].(string)}
		setMessageStats(o, messageStats(byName[name], exchangeCounters...))
	}
	return err
}

func addVHostStatistics(q *request, vhosts []object) error {
	queues, err1 := q.Queues(q.ctx, mq.Scope{VHost: q.vhost})
	exchanges, err2 := q.exchangeRates()
	sums := map[string]*totals{}
	of := func(vhost string) *totals {
		if sums[vhost] == nil {
			sums[vhost] = new(totals)
		}
		return sums[vhost]
	}
	for _, s := range queues {
		of(s.Name.VHost).addQueue(s)
	}
	for _, e := range exchanges {
		t := of(e.Name.VHost)
		t.exchanges = t.exchanges.Plus(e.Rates)
	}
	for _, o := range vhosts {
		if t := sums[o["name"].(string)]; t != nil {
			maps.Copy(o, t.depths())
			setMessageStats(o, t.messageStats())
		}
	}
	return cmp.Or(err1, err2)
}
