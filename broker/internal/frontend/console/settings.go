package console

import (
	"context"
	"fmt"
	"maps"
	"slices"

	"github.com/flotilla-log/flotilla/broker/api"
)

// brokerSettings lists what can be set at run time, as it is at the broker that serves the page.
func brokerSettings(ctx context.Context, b Broker) (table, error) {
	t := table{Heads: []string{"Setting", "Here", "From", "Description"}}
	st, err := b.Status(ctx)
	if err != nil {
		return t, err
	}
	list, err := b.BrokerSettings(ctx, st.Self)
	for _, s := range list {
		if !s.ReadOnly {
			t.row(s.Key, s.Value, sources[s.Source], s.Documentation)
		}
	}
	return t, err
}

func (f form) alterBrokers() (req api.AlterBrokerRequest, words []string, err error) {
	req.Broker, words = api.NoBroker, []string{"cluster", "settings"}
	if f["broker"] != "" {
		if req.Broker, err = f.broker(); err != nil {
			return req, nil, err
		}
		words = append(words, "--broker", f["broker"])
	}
	var flags []string
	req.Set, req.Unset, flags, err = f.settings()
	return req, append(words, flags...), err
}

func planAlterBrokers(ctx context.Context, b Broker, f form) (plan, error) {
	req, words, err := f.alterBrokers()
	if err != nil {
		return plan{}, err
	}
	req.ValidateOnly = true
	if err := b.AlterBroker(ctx, req); err != nil {
		return plan{}, err
	}
	whose := "all brokers without an override"
	if req.Broker != api.NoBroker {
		whose = fmt.Sprintf("broker %d", req.Broker)
	}
	p := plan{
		Text: "Changes these settings of " + whose + ".", Command: command(words...),
		table: table{Heads: []string{"Setting", "Then"}}, Nothing: len(req.Set)+len(req.Unset) == 0,
	}
	for _, key := range slices.Sorted(maps.Keys(req.Set)) {
		p.row(key, req.Set[key])
	}
	for _, key := range req.Unset {
		p.row(key, "the default")
	}
	return p, nil
}

func runAlterBrokers(ctx context.Context, b Broker, f form) (string, error) {
	req, _, err := f.alterBrokers()
	if err != nil {
		return "", err
	}
	return link("/do", "action", "alter-brokers"), b.AlterBroker(ctx, req)
}
