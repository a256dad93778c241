package rabbitmq

import (
	"cmp"
	"fmt"
	"maps"
	"strings"

	"github.com/flotilla-log/flotilla/scripts/conformance/differential/harness"
)

// declareQueue is the verb "queue NAME [durable=false] [exclusive=true] [auto-delete=true] [passive=true] ARGUMENTS".
// A name that begins with @ is a label for one that the server generates. With consumers=false, answers leave out the
// queue's consumer count, for scenarios in which the kept difference quorum-consumer-count would show at each step.
func (ch *channel) declareQueue(call harness.Call) ([]string, error) {
	s, label, declare := ch.session, call.Arg(0), ch.QueueDeclare
	name := s.resolve(label)
	if call.Bool("passive") {
		declare = ch.QueueDeclarePassive
	} else if strings.HasPrefix(label, "@") {
		name = ""
	}
	q, err := declare(name, call.Option("durable") != "false", call.Bool("auto-delete"), call.Bool("exclusive"), false,
		arguments(call.Step))
	if err != nil {
		return nil, err
	}
	if name == "" {
		maps.DeleteFunc(s.generated, func(_, known string) bool { return known == label })
		s.generated[q.Name] = label
	}
	if !call.Bool("passive") {
		s.queues[label], s.uncounted[q.Name] = ch.name[:1], call.Option("consumers") == "false"
	}
	return []string{s.describeCounts(q)}, nil
}

// deleteQueue is the verb "delete QUEUE [if-unused=true] [if-empty=true]".
func (ch *channel) deleteQueue(call harness.Call) ([]string, error) {
	return counted(ch.QueueDelete(ch.session.resolve(call.Arg(0)), call.Bool("if-unused"), call.Bool("if-empty"), false))
}

// purge is the verb "purge QUEUE".
func (ch *channel) purge(call harness.Call) ([]string, error) {
	return counted(ch.QueuePurge(ch.session.resolve(call.Arg(0)), false))
}

func counted(n int, err error) ([]string, error) {
	if err != nil {
		return nil, err
	}
	return []string{fmt.Sprint("messages=", n)}, nil
}

// declareExchange is the verb "exchange NAME TYPE [durable=false] [auto-delete=true] [internal=true] [passive=true]
// ARGUMENTS".
func (ch *channel) declareExchange(call harness.Call) ([]string, error) {
	declare := ch.ExchangeDeclare
	if call.Bool("passive") {
		declare = ch.ExchangeDeclarePassive
	}
	return nil, declare(call.Arg(0), cmp.Or(call.Arg(1), "direct"), call.Option("durable") != "false",
		call.Bool("auto-delete"), call.Bool("internal"), false, arguments(call.Step))
}

// deleteExchange is the verb "delete-exchange NAME [if-unused=true]".
func (ch *channel) deleteExchange(call harness.Call) ([]string, error) {
	return nil, ch.ExchangeDelete(call.Arg(0), call.Bool("if-unused"), false)
}

// bind is the verbs "bind|unbind EXCHANGE DESTINATION [KEY] [to=exchange] ARGUMENTS".
func (ch *channel) bind(call harness.Call) ([]string, error) {
	source, destination, key, args := call.Arg(0), ch.session.resolve(call.Arg(1)), call.Arg(2), arguments(call.Step)
	switch toExchange := call.Option("to") == "exchange"; {
	case call.Verb == "bind" && toExchange:
		return nil, ch.ExchangeBind(destination, key, source, false, args)
	case call.Verb == "bind":
		return nil, ch.QueueBind(destination, key, source, false, args)
	case toExchange:
		return nil, ch.ExchangeUnbind(destination, key, source, false, args)
	}
	return nil, ch.QueueUnbind(destination, key, source, args)
}
