package topology

import (
	"context"

	"github.com/flotilla-log/flotilla/broker/calls"
	"github.com/flotilla-log/flotilla/broker/internal/base/peercall"
	"github.com/flotilla-log/flotilla/broker/internal/mq"
	"github.com/flotilla-log/flotilla/broker/rate"
	"github.com/flotilla-log/flotilla/proto/feature"
)

// maxRatedExchanges limits the exchanges in one broker's list of rates.
const maxRatedExchanges = 50_000

// methodExchangeRates lists what one broker has counted in a virtual host, or in all. It needs feature.MessageRates.
var methodExchangeRates = calls.Method[string, []mq.ExchangeRates]{
	Number: peercall.RatesExchanges, Request: calls.String[string],
	Response: calls.ListOf(func(f *calls.Fields, e *mq.ExchangeRates) {
		nameFields(f, &e.Name)
		calls.Readings(f, &e.Rates)
	}),
}

// meter returns the meter of the exchange at which a finished walk began. A walk that has found its queue by name knows
// the default exchange, and so needs no further lock.
func (w *walk) meter(vhost string) *rate.Meter {
	x := w.defaultExchange
	if len(w.hops) > 0 {
		x = w.hops[0].exchange
	} else if x == nil {
		x = get(w.topology, w.topology.exchanges, mq.Name{VHost: vhost})
	}
	if x == nil {
		return nil
	}
	return &x.meter
}

// ExchangeRates implements mq.Metering.
func (t *Topology) ExchangeRates(ctx context.Context, scope mq.Scope) (out []mq.ExchangeRates, _ error) {
	if err := t.checkScope(ctx, scope); err != nil {
		return nil, err
	}
	all, _ := t.onExchangeRates(ctx, scope.VHost)
	if t.route.Metadata.Level() >= feature.MessageRates {
		all = append(all, askOthers(ctx, t, methodExchangeRates, scope.VHost)...)
	}
	sums := map[mq.Name]rate.Readings{}
	for _, e := range all {
		sums[e.Name] = sums[e.Name].Plus(e.Rates)
	}
	for name, sum := range sums {
		out = append(out, mq.ExchangeRates{Name: name, Rates: sum})
	}
	return out, nil
}

func (t *Topology) onExchangeRates(_ context.Context, vhost string) (out []mq.ExchangeRates, _ error) {
	for _, x := range t.exchangesIn(vhost) {
		if readings := x.meter.Read(); readings != nil && len(out) < maxRatedExchanges {
			out = append(out, mq.ExchangeRates{Name: x.Name, Rates: readings})
		}
	}
	return out, nil
}

func (t *Topology) exchangesIn(vhost string) (out []*exchange) {
	t.mu.RLock()
	defer t.mu.RUnlock()
	for name, x := range t.exchanges {
		if inScope(vhost, name.VHost) {
			out = append(out, x)
		}
	}
	return out
}
