package console

import (
	"cmp"
	"context"
	"fmt"
	"slices"

	"github.com/flotilla-log/flotilla/broker/api"
	"github.com/flotilla-log/flotilla/broker/internal/mq"
	"github.com/flotilla-log/flotilla/broker/internal/mq/mqadmin"
)

// linkedArgumentsMax bounds the bytes of a binding's arguments in the link that deletes it.
const linkedArgumentsMax = 1 << 10

var bindingFields = []field{
	exchangeField, vhostField,
	{Name: "kind", Label: "Bind it to", Kind: "choice",
		Options: []option{{"queue", "a queue"}, {"exchange", "an exchange"}}},
	{Name: "destination", Label: "Destination", Kind: "exact", Hint: "The name of that queue or exchange."},
	{Name: "key", Label: "Routing key", Kind: "exact", Optional: true, Hint: "For a topic exchange, a pattern."},
	{Name: "arguments", Label: "Arguments", Kind: "area", Optional: true,
		Hint: `A JSON object, such as {"x-match": "any", "region": "eu"}.`},
}

var bindingActions = []action{
	{
		Name: "create-binding", Group: routingGroup, Title: "Create a binding", Button: "Create", Post: true,
		Does: "definitions import", plan: planCreateBinding, run: runCreateBinding, Fields: bindingFields,
		About: "Routes the matching messages of an exchange to a queue or to another exchange.",
	},
	{
		Name: "delete-binding", Group: routingGroup, Title: "Delete a binding", Button: "Delete binding", Post: true,
		Danger: true, Does: "routing bindings", plan: planDeleteBinding, run: runDeleteBinding, Fields: bindingFields,
		About: "The destination no longer gets the messages that only this binding matches.",
	},
}

func (f form) binding() (mq.Binding, error) {
	arguments, err := f.amqpTable("arguments")
	source := f.routedName("exchange")
	return mq.Binding{VHost: source.VHost, Source: source.Name, Destination: f["destination"], Key: f["key"],
		ToExchange: f["kind"] == "exchange", Arguments: arguments}, cmp.Or(f.require("exchange", "destination"), err)
}

// Unbind is the address of the preview that deletes a binding.
func (routingView) Unbind(b mq.Binding) string {
	arguments := mqadmin.Table(b.Arguments).String()
	if len(arguments) > linkedArgumentsMax {
		arguments = ""
	}
	return link("/do", "action", "delete-binding", "vhost", b.VHost, "exchange", b.Source, "key", b.Key,
		"kind", mqadmin.DestinationType(b), "destination", b.Destination, "arguments", arguments, "plan", 1)
}

func bindingTable(bindings ...mq.Binding) table {
	t := table{Heads: []string{"Exchange", "Destination", "Routing key", "Arguments"}}
	for _, b := range bindings {
		t.row(b.Source, mqadmin.DestinationType(b)+" "+b.Destination, cmp.Or(b.Key, "–"),
			cmp.Or(routingView{}.Arguments(b.Arguments), "–"))
	}
	return t
}

// sameRoute returns the bindings that differ from one only in their arguments, and those that do not differ at all.
// Arguments are compared as JSON, because a form cannot tell AMQP's integer types apart.
func sameRoute(d *mq.Definitions, want mq.Binding) (similar, equal []mq.Binding) {
	arguments := mqadmin.Table(want.Arguments).String()
	for _, b := range d.Bindings {
		sameEnds := b.Source == want.Source && b.Destination == want.Destination && b.ToExchange == want.ToExchange
		switch {
		case !sameEnds || b.VHost != want.VHost || b.Key != want.Key:
		case mqadmin.Table(b.Arguments).String() == arguments:
			equal = append(equal, b)
		default:
			similar = append(similar, b)
		}
	}
	return similar, equal
}

func planCreateBinding(ctx context.Context, b Broker, f form) (plan, error) {
	binding, err := f.binding()
	if err != nil {
		return plan{}, err
	}
	d, err := checkDefinition(ctx, b, binding)
	if err != nil {
		return plan{}, err
	}
	kind, to := mqadmin.DestinationType(binding), f.routedName("destination")
	_, equal := sameRoute(&d, binding)
	p := plan{
		Text:  fmt.Sprintf("Binds %s %s to exchange %s in virtual host %s.", kind, to.Name, binding.Source, to.VHost),
		table: bindingTable(binding), Nothing: len(equal) > 0,
		Command: rabbitCommand(to.VHost, "declare", "binding", "source", binding.Source, "destination_type", kind,
			"destination", to.Name, "routing_key", binding.Key, "arguments", mqadmin.Table(binding.Arguments).String())}
	p.warnIfUnseen(exchangeIn(&d, f.routedName("exchange")) != nil, "exchange", binding.Source)
	if binding.ToExchange {
		p.warnIfUnseen(exchangeIn(&d, to) != nil, kind, to.Name)
		return p, nil
	}
	declared := slices.ContainsFunc(d.Queues, func(q mq.Queue) bool { return q.Name == to })
	if !declared { // a queue of another protocol enters the topology with its first binding
		_, err := b.DescribeQueue(ctx, to.Topic())
		p.warnIfUnseen(err == nil, kind, to.Name)
	}
	return p, nil
}

func runCreateBinding(ctx context.Context, b Broker, f form) (string, error) {
	binding, err := f.binding()
	if err != nil {
		return "", err
	}
	return routingLink("bindings"), asRequestError(routingAdmin(b).Create(ctx, binding))
}

// storedBinding returns the binding that a form means, with its arguments as they are stored. A form needs arguments
// only to choose among several bindings. If there is none, it returns the form's own.
func storedBinding(ctx context.Context, b Broker, f form) (_ mq.Binding, found bool, _ error) {
	want, err := f.binding()
	if err != nil {
		return want, false, err
	}
	d, err := routingAdmin(b).Topology(ctx, "")
	if err != nil {
		return want, false, err
	}
	switch similar, equal := sameRoute(&d, want); {
	case len(equal) > 0:
		return equal[0], true, nil
	case len(similar) == 0 || f["arguments"] != "":
		return want, false, nil
	case len(similar) == 1:
		return similar[0], true, nil
	}
	return want, false, api.Errorf(api.CodeInvalidRequest,
		"several bindings differ only in their arguments: enter those, as 'flotilla routing bindings' prints them")
}

func planDeleteBinding(ctx context.Context, b Broker, f form) (plan, error) {
	binding, found, err := storedBinding(ctx, b, f)
	if err != nil {
		return plan{}, err
	}
	if !found {
		return plan{}, api.Errorf(api.CodeInvalidRequest, "virtual host %s has no such binding", binding.VHost)
	}
	return plan{Text: fmt.Sprintf("Deletes this binding of virtual host %s.", binding.VHost),
		table: bindingTable(binding), State: fmt.Sprint(binding),
		Command: rabbitCommand(binding.VHost, "delete", "binding", "source", binding.Source,
			"destination_type", mqadmin.DestinationType(binding), "destination", binding.Destination,
			"properties_key", mqadmin.PropertiesKey(binding))}, nil
}

// runDeleteBinding also asks for a binding that the caller does not see, so that the operation decides and audits.
func runDeleteBinding(ctx context.Context, b Broker, f form) (string, error) {
	binding, _, err := storedBinding(ctx, b, f)
	if err != nil {
		return "", err
	}
	_, err = mqadmin.Retry(ctx, routingAdmin(b), mq.OpAlterBinding, mq.Topology.AlterBinding,
		mq.AlterBinding{Binding: binding, Delete: true})
	return routingLink("bindings"), asRequestError(err)
}
