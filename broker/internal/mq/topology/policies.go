package topology

import (
	"cmp"
	"context"
	"maps"
	"math"
	"slices"
	"strings"
	"time"

	"github.com/flotilla-log/flotilla/broker/internal/mq"
	"github.com/flotilla-log/flotilla/broker/internal/mq/registry"
	"github.com/flotilla-log/flotilla/proto/feature"
)

// quorumDeliveryLimit is RabbitMQ's default for quorum queues.
const quorumDeliveryLimit = 20

type policy struct {
	mq.Policy
	pattern nameMatcher
}

// is reports whether a key is that of the policy, which may be nil.
func (p *policy) is(k registry.Key) bool { return p != nil && policyKey(p.Policy) == k }

// orNone returns the zero value if the policy is nil.
func (p *policy) orNone() mq.Policy {
	if p == nil {
		return mq.Policy{}
	}
	return p.Policy
}

// choice has the policy and the operator policy of an object. Each is nil if none matches.
type choice struct{ regular, operator *policy }

type nameMatcher interface{ matches(name string) bool }

// policyRules has the keys of a policy. Those without a rule tune RabbitMQ's storage and placement, and are ignored.
var policyRules = func() map[string]rule {
	rules := map[string]rule{
		"alternate-exchange": shortText,
		"retention-ms":       between(-1, math.MaxInt64),
		"retention-bytes":    between(-1, math.MaxInt64),
		"consumer-timeout":   between(0, maxMilliseconds),
		"delivery-limit":     between(math.MinInt64, math.MaxInt64),
	}
	for _, key := range strings.Fields(`message-ttl expires max-length max-length-bytes overflow dead-letter-exchange
		dead-letter-routing-key dead-letter-strategy queue-mode queue-version queue-leader-locator max-in-memory-length
		max-in-memory-bytes`) {
		rules[key] = queueRules["x-"+key]
	}
	for _, key := range strings.Fields(`queue-master-locator target-group-size ha-mode ha-params ha-sync-mode
		ha-sync-batch-size ha-promote-on-shutdown ha-promote-on-failure`) {
		rules[key] = nil
	}
	maps.Copy(rules, streamPolicyRules)
	return rules
}()

// operatorPolicyKeys has the keys that an operator policy may have. RabbitMQ 3 also had those that begin with ha-.
var operatorPolicyKeys = strings.Fields(`expires message-ttl max-length max-length-bytes max-in-memory-length
	max-in-memory-bytes delivery-limit overflow queue-version target-group-size ha-mode ha-params ha-sync-mode`)

// foreignPolicyKeys has the keys of quorum queues that classic queues lack, and the other way round. As in RabbitMQ, a
// policy with such a key passes the queue over.
var foreignPolicyKeys = map[string][]string{
	classic: strings.Fields(`delivery-limit dead-letter-strategy max-in-memory-length max-in-memory-bytes
		target-group-size`),
	quorum: {"queue-mode", "queue-master-locator"},
}

// CheckPolicy returns the refusal that storing a policy gets in any state.
func CheckPolicy(p mq.Policy) error {
	s := subject{"policy", p.Name}
	if p.Name.Name == "" {
		return mq.Refuse(mq.PreconditionFailed, "the policy has no name")
	}
	if _, err := compilePattern(p.Pattern); err != nil {
		return invalidArgument(s, "pattern", err.Error())
	}
	targets := oneOf("all", "queues", "exchanges", "classic_queues", "quorum_queues", "streams")
	if problem := targets(cmp.Or(p.ApplyTo, "all")); problem != "" {
		return invalidArgument(s, "apply-to", problem)
	}
	for _, key := range slices.Sorted(maps.Keys(p.Definition)) {
		if _, known := policyRules[key]; !known {
			return invalidArgument(s, key, "this policy setting is not supported")
		}
		if p.Operator && !slices.Contains(operatorPolicyKeys, key) {
			return invalidArgument(s, key, "an operator policy cannot have this setting")
		}
	}
	return checkObject(s, p.Definition, policyRules)
}

// AlterPolicy implements mq.Topology. Deleting a missing policy succeeds.
func (t *Topology) AlterPolicy(ctx context.Context, req mq.AlterPolicy) (none struct{}, _ error) {
	verb, e := registry.Delete, registry.Entry{Key: policyKey(req.Policy)}
	if !req.Delete {
		if err := CheckPolicy(req.Policy); err != nil {
			return none, err
		}
		if hasStreamKeys(req.Definition) {
			if err := t.requireTopicQueues("a policy for streams"); err != nil {
				return none, err
			}
		}
		if req.Operator {
			if err := t.requireLevel(feature.HostParameters, "an operator policy"); err != nil {
				return none, err
			}
		}
		if err := t.checkConfinement(req.Confined); err != nil {
			return none, err
		}
		req.ApplyTo = cmp.Or(req.ApplyTo, "all")
		verb, e = registry.Put, policyEntry(req.Policy)
	}
	return none, t.attempt(ctx, req.Name.VHost, func(ctx context.Context) error {
		v := get(t, t.vhosts, req.Name.VHost)
		if v == nil {
			return noVHost(req.Name.VHost)
		}
		i := slices.IndexFunc(v.policies, func(p *policy) bool { return p.is(e.Key) })
		if i < 0 && req.Delete || i >= 0 && policyEntry(v.policies[i].Policy) == e {
			return t.registry.Barrier(ctx)
		}
		return t.submit(ctx, verb, e)
	})
}

// policies are ordered by byPriority. Those of a vhost are immutable.
type policies []*policy

func byPriority(a, b *policy) int {
	return cmp.Or(cmp.Compare(b.Priority, a.Priority), byName(a.Name, b.Name))
}

func (t *Topology) policiesOf(vhost string) policies {
	if v := get(t, t.vhosts, vhost); v != nil {
		return v.policies
	}
	return nil
}

// target is what decides the policy of an exchange or a queue.
type target struct {
	name      mq.Name
	queueType string // empty for an exchange
	anyKeys   bool   // foreignPolicyKeys do not apply
}

func exchangeTarget(name mq.Name) target { return target{name: name} }

func queueTarget(q *mq.Queue) target {
	limitedClassic := q.Type() == classic && q.Arguments["x-delivery-limit"] != nil
	return target{name: q.Name, queueType: q.Type(), anyKeys: predatesStrictRules(q) || limitedClassic}
}

func (p *policy) appliesTo(o target) bool {
	if o.queueType == "" {
		return !p.Operator && (p.ApplyTo == "all" || p.ApplyTo == "exchanges")
	}
	anyQueue := p.ApplyTo == "all" || p.ApplyTo == "queues"
	if o.queueType == mq.StreamType {
		return (anyQueue || p.ApplyTo == "streams") && fitsStreams(p.Definition)
	}
	ofType := anyQueue || p.ApplyTo == o.queueType+"_queues"
	has := func(key string) bool { return p.Definition[key] != nil }
	fits := o.anyKeys || !slices.ContainsFunc(foreignPolicyKeys[o.queueType], has)
	return ofType && fits && !isReplyTo(o.name.Name) && !hasStreamKeys(p.Definition)
}

// choose returns the first policy and the first operator policy that match. It can take long, so the caller must not
// hold the copy's lock. The result is void if ctx has ended.
func (list policies) choose(ctx context.Context, o target) choice {
	return choice{regular: list.first(ctx, o, false), operator: list.first(ctx, o, true)}
}

func (list policies) first(ctx context.Context, o target, operator bool) *policy {
	for _, p := range list {
		if p.Operator == operator && ctx.Err() == nil && p.appliesTo(o) && p.pattern.matches(o.name.Name) {
			return p
		}
	}
	return nil
}

// setPolicy applies a policy. The exchange's own argument wins.
func (x *exchange) setPolicy(p choice) {
	const key = "alternate-exchange"
	applied := p.regular.orNone()
	x.policy, x.alternate = applied.Name.Name, firstText(x.Arguments[key], applied.Definition[key])
}

// setPolicy fills in the settings of q.Queue, which must not be shared yet.
func (t *Topology) setPolicy(q *queue, p choice) {
	if keepsTopic(q.Queue) { // a policy must not trim the topic of another protocol
		p = choice{}
	}
	if q.IsScheduler() { // a limit or an expiry would drop its messages, or send them early
		p = choice{}
	}
	regular, operator := p.regular.orNone(), p.operator.orNone()
	q.policy, q.Policy, q.OperatorPolicy = p, regular.Name.Name, operator.Name.Name
	q.Policies = mq.PolicyDefinitions{Regular: regular.Definition, Operator: operator.Definition}
	q.unlimited = t.ignoresLimits(*q)
	if q.Stream {
		q.Settings = streamSettings(q.Policies.Effective())
		return
	}
	q.Settings = combine(q.Queue, q.Policies.Effective())
	q.Settings.ConfineDeadLetters = q.Confined || regular.Confined && choosesRoute(regular, q.Queue)
	if q.Subscription != "" {
		q.Settings = asSubscription(q.Settings)
	}
	if q.unlimited {
		q.Settings.MaxLength, q.Settings.MaxBytes = mq.Unlimited, mq.Unlimited
	}
}

// choosesRoute reports whether a policy decides where the dead letters of a queue go, in a way that was not checked
// when the policy was set. That is so for the default exchange, and for a key that goes with the queue's own exchange.
func choosesRoute(p mq.Policy, q *mq.Queue) bool {
	if q.Arguments["x-dead-letter-exchange"] == nil {
		return p.Definition["dead-letter-exchange"] == ""
	}
	return q.Arguments["x-dead-letter-routing-key"] == nil && p.Definition["dead-letter-routing-key"] != nil
}

var noSettings = combine(new(mq.Queue), nil)

// combine merges arguments with a policy. The lower of two limits applies. Otherwise the argument wins, except for
// the overflow of a quorum queue.
func combine(d *mq.Queue, policy mq.Table) mq.QueueSettings {
	text := func(key string) *string { return firstText(d.Arguments["x-"+key], policy[key]) }
	limit := func(key string) int64 { return lowest(d.Arguments["x-"+key], policy[key]) }
	duration := func(key string) time.Duration {
		return max(time.Duration(min(limit(key), maxMilliseconds))*time.Millisecond, mq.Unlimited)
	}
	s := mq.QueueSettings{
		MessageTTL: duration("message-ttl"), Expires: duration("expires"), ConsumerTimeout: duration("consumer-timeout"),
		MaxLength: limit("max-length"), MaxBytes: limit("max-length-bytes"), DeliveryLimit: limit("delivery-limit"),
		MaxPriority: uint8(max(limit("max-priority"), 0)), SingleActive: d.Arguments["x-single-active-consumer"] == true,
		DeadLetterExchange: text("dead-letter-exchange"), DeadLetterKey: text("dead-letter-routing-key"),
		RetentionMs: optionalInteger(policy["retention-ms"]), RetentionBytes: optionalInteger(policy["retention-bytes"]),
	}
	overflow := text("overflow")
	if d.Type() == quorum && !predatesStrictRules(d) {
		overflow = firstText(policy["overflow"], d.Arguments["x-overflow"])
	}
	if overflow != nil {
		s.Overflow = mq.Overflow(max(slices.Index(overflows, *overflow), 0))
	}
	if d.Type() == quorum {
		addQuorumRules(&s, d, policy)
	} else if d.Arguments["x-delivery-limit"] == nil {
		s.DeliveryLimit = mq.Unlimited // RabbitMQ's classic queues ignore the policy's limit
	}
	return s
}

// addQuorumRules sets what a quorum queue does with priorities, poison messages, and dead letters without a route.
func addQuorumRules(s *mq.QueueSettings, q *mq.Queue, policy mq.Table) {
	strategy := firstText(q.Arguments["x-dead-letter-strategy"], policy["dead-letter-strategy"])
	atLeastOnce := strategy != nil && *strategy == "at-least-once"
	s.KeepDeadLetters = atLeastOnce && s.Overflow != mq.DropHead && s.DeadLetterExchange != nil
	// The backlog of an older queue is stored without priorities, so later messages of the same one would overtake it.
	s.TwoPriorities = s.MaxPriority == 0 && !predatesStrictRules(q)
	switch {
	case optionalInteger(q.Arguments["x-delivery-limit"]) != nil || policy["delivery-limit"] != nil:
		s.NackToBack = s.DeliveryLimit == mq.Unlimited
	case s.DeadLetterExchange != nil || q.Origin != mq.OriginUnknown: // an upgrade must not make a queue drop messages
		s.DeliveryLimit = quorumDeliveryLimit
	}
	if s.DeliveryLimit == mq.Unlimited {
		s.BackAfter = quorumDeliveryLimit + 1
	}
}

func firstText(values ...any) *string {
	for _, v := range values {
		if s, ok := v.(string); ok {
			return new(s)
		}
	}
	return nil
}

func optionalInteger(v any) *int64 {
	if n, ok := mq.Integer(v); ok {
		return &n
	}
	return nil
}

func lowest(values ...any) int64 {
	limit := int64(mq.Unlimited)
	for _, v := range values {
		if n, ok := mq.Integer(v); ok && n >= 0 && (limit < 0 || n < limit) {
			limit = n
		}
	}
	return limit
}
