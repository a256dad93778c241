package topology

import (
	"cmp"
	"fmt"
	"maps"
	"slices"
	"unicode/utf8"

	"github.com/flotilla-log/flotilla/broker/internal/mq"
	"github.com/flotilla-log/flotilla/broker/internal/tenancy"
)

const (
	maxArgumentBytes = 64 << 10                       // of one object, as mq.Table.Size counts them
	maxMilliseconds  = 10 * 365 * 24 * 60 * 60 * 1000 // of a TTL or timeout
)

// rule returns what is wrong with a value, or "".
type rule func(value any) string

func between(least, most int64) rule {
	return func(value any) string {
		if n, ok := mq.Integer(value); !ok || n < least || n > most {
			return fmt.Sprintf("expected an integer from %d to %d", least, most)
		}
		return ""
	}
}

func oneOf(choices ...string) rule {
	return func(value any) string {
		if s, ok := value.(string); !ok || !slices.Contains(choices, s) {
			return fmt.Sprintf("expected one of %q", choices)
		}
		return ""
	}
}

func shortText(value any) string {
	if s, ok := value.(string); !ok || len(s) > mq.MaxName {
		return fmt.Sprintf("expected a string of at most %d bytes", mq.MaxName)
	}
	return ""
}

func boolean(value any) string {
	if _, ok := value.(bool); !ok {
		return "expected a boolean"
	}
	return ""
}

var (
	routingTypes  = oneOf(direct, fanout, topic, headers, consistentHash, localRandom)
	exchangeRules = map[string]rule{"alternate-exchange": shortText}
	hashRules     = map[string]rule{
		"alternate-exchange": shortText,
		"hash-header":        shortText,
		"hash-property":      oneOf("message_id", "correlation_id", "timestamp"),
	}
	headersRules = map[string]rule{"x-match": oneOf("all", "any", "all-with-x", "any-with-x")}
)

func checkNames(names ...string) error {
	for _, name := range names {
		if len(name) > mq.MaxName || !utf8.ValidString(name) {
			return mq.Refuse(mq.PreconditionFailed, "the name %.40q is not UTF-8 text of at most %d bytes", name, mq.MaxName)
		}
	}
	return nil
}

// checkObject checks the name and arguments of any object.
func checkObject(s subject, arguments mq.Table, rules map[string]rule) error {
	if err := checkNames(tenancy.Local(s.name.VHost), s.name.Name); err != nil || len(arguments) == 0 {
		return err
	}
	if err := arguments.Check(); err != nil {
		return mq.Refuse(mq.PreconditionFailed, "invalid arguments for %s: %v", s, err)
	}
	if arguments.Size() > maxArgumentBytes {
		return mq.Refuse(mq.PreconditionFailed, "the arguments for %s exceed %d bytes", s, maxArgumentBytes)
	}
	for _, key := range slices.Sorted(maps.Keys(arguments)) {
		if check := rules[key]; check != nil && check(arguments[key]) != "" {
			return invalidArgument(s, key, check(arguments[key]))
		}
	}
	return nil
}

func invalidArgument(s subject, key, problem string) error {
	return mq.Refuse(mq.PreconditionFailed, "invalid arg '%s' for %s: %s", key, s, problem)
}

func reservedName(s subject) error {
	return mq.Refuse(mq.AccessRefused, "%s name '%s' contains reserved prefix 'amq.*'", s.kind, s.name.Name)
}

var errDefaultExchange = mq.Refuse(mq.AccessRefused, "operation not permitted on the default exchange")

// CheckExchange returns the refusal that declaring an exchange gets in any state.
func CheckExchange(x mq.Exchange) error {
	s := subject{"exchange", x.Name}
	switch problem := routingTypes(routingType(x)); {
	case problem != "" && x.Type == delayed:
		return invalidArgument(s, "x-delayed-type", problem)
	case problem != "":
		return mq.Refuse(mq.PreconditionFailed, "unknown exchange type '%s'", x.Type)
	case x.Name.Name == "":
		return errDefaultExchange
	case reserved(x.Name.Name) && predeclared[x.Name.Name] == "":
		return reservedName(s)
	case routingType(x) != consistentHash:
		return checkObject(s, x.Arguments, exchangeRules)
	case x.Arguments["hash-header"] != nil && x.Arguments["hash-property"] != nil:
		return invalidArgument(s, "hash-header", "it cannot be combined with hash-property")
	}
	return checkObject(s, x.Arguments, hashRules)
}

// CheckBinding returns the refusal that adding a binding gets in any state.
func CheckBinding(b mq.Binding) error {
	if b.Source == "" || b.ToExchange && b.Destination == "" {
		return errDefaultExchange
	}
	if len(b.Key) > mq.MaxName {
		return mq.Refuse(mq.PreconditionFailed, "the binding key exceeds %d bytes", mq.MaxName)
	}
	return cmp.Or(checkNames(b.Destination),
		checkObject(subject{"a binding of exchange", mq.Name{VHost: b.VHost, Name: b.Source}}, b.Arguments, nil))
}

// checkBindingTo checks what depends on the source's type.
func checkBindingTo(x mq.Exchange, b mq.Binding) error {
	s := subject{"a binding of exchange", x.Name}
	switch kind := routingType(x); {
	case kind == headers:
		return checkObject(s, b.Arguments, headersRules)
	case kind == localRandom && b.Key != "":
		return mq.Refuse(mq.PreconditionFailed, "the key of %s must be empty, not '%s'", s, b.Key)
	case kind == consistentHash && weightOf(b.Key) == 0:
		return mq.Refuse(mq.PreconditionFailed, "the key of %s must be a positive integer, not '%s'", s, b.Key)
	}
	return nil
}

// CheckVHost returns the refusal that storing a virtual host gets in any state.
func CheckVHost(v mq.VHost) error {
	switch problem := oneOf(classic, quorum)(cmp.Or(v.DefaultQueueType, classic)); {
	case v.Name == "":
		return mq.Refuse(mq.PreconditionFailed, "the vhost has no name")
	case problem != "" && v.DefaultQueueType != undefinedType:
		return mq.Refuse(mq.PreconditionFailed, "invalid default queue type for vhost '%s': %s", v.Name, problem)
	case len(vhostEntry(v).Value) > maxArgumentBytes:
		return mq.Refuse(mq.PreconditionFailed, "the description and tags exceed %d bytes", maxArgumentBytes)
	}
	return checkNames(tenancy.Local(v.Name))
}

// sameValue refuses a declaration that differs from the existing object in one property.
func sameValue(s subject, property string, received, current any) error {
	if equal(received, current) {
		return nil
	}
	show := func(v any) string {
		if v == nil {
			return "none"
		}
		return fmt.Sprintf("'%v'", v)
	}
	return mq.Refuse(mq.PreconditionFailed, "inequivalent arg '%s' for %s: received %s but current is %s", property, s,
		show(received), show(current))
}

func sameExchange(received, current mq.Exchange) error {
	const alternate = "alternate-exchange"
	s := subject{"exchange", current.Name}
	return cmp.Or(sameValue(s, "type", received.Type, current.Type),
		sameValue(s, "durable", received.Durable, current.Durable),
		sameValue(s, "auto_delete", received.AutoDelete, current.AutoDelete),
		sameValue(s, "internal", received.Internal, current.Internal),
		sameValue(s, alternate, received.Arguments[alternate], current.Arguments[alternate]))
}
