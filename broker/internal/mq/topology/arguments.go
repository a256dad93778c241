package topology

import (
	"cmp"
	"maps"
	"math"
	"slices"
	"strings"

	"github.com/flotilla-log/flotilla/broker/internal/mq"
)

// The queue types, beside mq.StreamType.
const (
	classic = mq.ClassicType
	quorum  = mq.QuorumType
	// undefinedType stands for the default type. RabbitMQ writes it into exported definitions.
	undefinedType = "undefined"
)

// queueRules has the queue arguments whose values are checked. Unknown arguments are stored and ignored.
var queueRules = map[string]rule{
	"x-message-ttl":               between(0, maxMilliseconds),
	"x-expires":                   between(1, maxMilliseconds),
	"x-max-length":                between(0, math.MaxInt64),
	"x-max-length-bytes":          between(0, math.MaxInt64),
	"x-max-in-memory-length":      between(0, math.MaxInt64),
	"x-max-in-memory-bytes":       between(0, math.MaxInt64),
	"x-max-priority":              between(0, math.MaxUint8),
	"x-overflow":                  oneOf(overflows...),
	"x-dead-letter-exchange":      shortText,
	"x-dead-letter-routing-key":   shortText,
	"x-dead-letter-strategy":      oneOf("at-most-once", "at-least-once"),
	"x-single-active-consumer":    boolean,
	mq.TypeArgument:               oneOf(classic, quorum, mq.StreamType, undefinedType),
	mq.SourceArgument:             topicName,
	mq.SourceStartArgument:        oneOf("earliest", "latest"),
	"x-queue-mode":                oneOf("default", "lazy"),
	"x-queue-version":             between(1, 2),
	"x-queue-leader-locator":      oneOf("client-local", "balanced", "random", "least-leaders", "min-masters"),
	"x-quorum-initial-group-size": between(1, math.MaxInt64),
	"x-initial-cluster-size":      between(1, math.MaxInt64),
	"x-max-age":                   age,
	segmentArgument:               between(0, segmentArgumentMax),
}

// overflows is indexed by mq.Overflow.
var overflows = []string{"drop-head", "reject-publish", "reject-publish-dlx"}

// behaviorArguments have an effect on both classic and quorum queues. In RabbitMQ, only classic queues have
// x-max-priority, and only quorum queues have x-delivery-limit.
var behaviorArguments = strings.Fields(`x-expires x-message-ttl x-dead-letter-exchange x-dead-letter-routing-key
	x-max-length x-max-length-bytes x-max-priority x-overflow x-single-active-consumer x-delivery-limit`)

// extraArgument is the one of behaviorArguments that a type lacks in RabbitMQ, where an existing queue ignores it.
var extraArgument = map[string]string{classic: "x-delivery-limit", quorum: "x-max-priority"}

// typeArguments has the arguments of each queue type. A new queue must not have those that only other types have, and a
// repeated declaration must give the same values.
var typeArguments = map[string][]string{
	classic: append(strings.Fields(`x-queue-leader-locator x-queue-master-locator x-queue-mode x-queue-version`),
		behaviorArguments...),
	quorum: append(strings.Fields(`x-queue-leader-locator x-dead-letter-strategy x-max-in-memory-length
		x-max-in-memory-bytes x-quorum-initial-group-size`), behaviorArguments...),
	mq.StreamType: {
		"x-queue-leader-locator", "x-max-length-bytes", "x-max-age", segmentArgument, "x-initial-cluster-size",
	},
}

// CheckQueue returns the refusal that importing a queue gets in any state. If the definition leaves the type to the
// virtual host, it does not check what depends on the type.
func CheckQueue(d mq.QueueDefinition) error {
	if hasType(d) {
		d = withoutForeignArguments(d)
	}
	if err := cmp.Or(checkDeclaration(d), checkArguments(d)); err != nil || !hasType(d) {
		return err
	}
	return checkType(d)
}

// checkArguments is the part of CheckQueue for all types of a new queue.
func checkArguments(d mq.QueueDefinition) error {
	s := subject{"queue", d.Name}
	if err := checkObject(s, d.Arguments, queueRules); err != nil {
		return err
	}
	if d.DeclaredSource() != "" {
		if err := checkSubscription(d); err != nil {
			return err
		}
	}
	if d.Arguments["x-dead-letter-routing-key"] != nil && d.Arguments["x-dead-letter-exchange"] == nil {
		return invalidArgument(s, "x-dead-letter-routing-key", "it needs x-dead-letter-exchange")
	}
	return nil
}

// checkDeclaration is the part of CheckQueue that also applies if the queue exists.
func checkDeclaration(d mq.QueueDefinition) error {
	s := subject{"queue", d.Name}
	claimable := d.Name.Name == mq.ReplyTo || strings.HasPrefix(d.Name.Name, mq.ClaimPrefix)
	if reserved(d.Name.Name) && (!claimable || !d.Exclusive) {
		return reservedName(s)
	}
	return checkObject(s, d.Arguments, map[string]rule{
		mq.TypeArgument: queueRules[mq.TypeArgument], mq.SourceArgument: queueRules[mq.SourceArgument],
	})
}

// checkType refuses the properties and arguments that a queue's type does not have.
func checkType(d mq.QueueDefinition) error {
	s, kind := subject{"queue", d.Name}, d.Type()
	for _, key := range slices.Sorted(maps.Keys(d.Arguments)) {
		if isForeignArgument(key, kind) {
			return invalidArgument(s, key, "queues of type "+kind+" do not support it")
		}
	}
	if property := unfitForQuorum(d); property != "" && kind != classic {
		return mq.Refuse(mq.PreconditionFailed, "invalid property '%s' for %s", property, s)
	}
	switch {
	case kind == classic:
		return checkObject(s, d.Arguments, map[string]rule{"x-delivery-limit": between(-1, math.MaxInt64)})
	case d.Name.Name == "" || reserved(d.Name.Name): // the server has generated the name
		return mq.Refuse(mq.PreconditionFailed, "a queue of type %s needs a name", kind)
	case kind == mq.StreamType:
		return checkObject(s, d.Arguments, streamRules)
	}
	return nil
}

// isForeignArgument reports whether only other types of queues have an argument.
func isForeignArgument(key, kind string) bool {
	for _, keys := range typeArguments {
		if slices.Contains(keys, key) {
			return !slices.Contains(typeArguments[kind], key)
		}
	}
	return false
}

// withoutForeignArguments removes the arguments of other types from a classic or quorum queue, on which they have no
// effect. A queue that predatesStrictRules may have them, and so may its exported definition.
func withoutForeignArguments(d mq.QueueDefinition) mq.QueueDefinition {
	if kind := d.Type(); kind == classic || kind == quorum {
		d.Arguments = maps.Clone(d.Arguments)
		maps.DeleteFunc(d.Arguments, func(key string, _ any) bool { return isForeignArgument(key, kind) })
	}
	return d
}

func unfitForQuorum(d mq.QueueDefinition) (property string) {
	switch {
	case d.AutoDelete:
		return "auto-delete"
	case d.Exclusive:
		return "exclusive-owner"
	case !d.Durable:
		return "non-durable"
	}
	return ""
}

func hasType(d mq.QueueDefinition) bool {
	kind := d.Arguments[mq.TypeArgument]
	return kind != nil && kind != undefinedType
}

// withDefaultType returns a definition as it is stored. v may be nil.
func withDefaultType(d mq.QueueDefinition, v *vhost) mq.QueueDefinition {
	if d.Arguments[mq.TypeArgument] == undefinedType {
		d.Arguments = maps.Clone(d.Arguments)
		delete(d.Arguments, mq.TypeArgument)
	}
	if v != nil && v.DefaultQueueType == quorum && unfitForQuorum(d) == "" {
		arguments := mq.Table{mq.TypeArgument: quorum}
		maps.Copy(arguments, d.Arguments)
		d.Arguments = arguments
	}
	return d
}

// predatesStrictRules reports whether a queue was declared below feature.QueuePolicies. Its applications may rely on
// the laxer rules of that level for declarations and policies, and an upgrade must not break them.
func predatesStrictRules(q *mq.Queue) bool { return q.Durable && q.Origin == mq.OriginUnknown }

// sameQueue refuses a declaration that differs from an existing queue. v may be nil.
func sameQueue(received mq.QueueDefinition, current *mq.Queue, v *vhost) error {
	s := subject{"queue", current.Name}
	err := cmp.Or(sameValue(s, "durable", received.Durable, current.Durable),
		sameValue(s, "auto_delete", received.AutoDelete, current.AutoDelete))
	implicit := current.Arguments[mq.DropTransientArgument] == true // the broker chose the arguments of a JMS queue
	compared := typeArguments[current.Type()]
	if predatesStrictRules(current) {
		compared = behaviorArguments
	}
	for _, key := range compared {
		if key == extraArgument[current.Type()] && current.Arguments[key] == nil {
			continue
		}
		if !implicit || received.Arguments[key] != nil {
			err = cmp.Or(err, sameValue(s, key, received.Arguments[key], current.Arguments[key]))
		}
	}
	if !hasType(received) && (implicit || predatesStrictRules(current)) {
		return err
	}
	return cmp.Or(err, sameValue(s, mq.TypeArgument, withDefaultType(received, v).Type(), current.Type()))
}
