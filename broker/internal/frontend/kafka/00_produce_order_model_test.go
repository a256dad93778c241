package kafka

import (
	"errors"
	"math/bits"
	"math/rand/v2"
	"slices"
	"strings"
	"testing"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/flotilla-log/flotilla/broker/internal/ops/idempotent"
	"github.com/flotilla-log/flotilla/broker/internal/testkit/producermodel"
	"github.com/flotilla-log/flotilla/proto/record/recordtest"
)

// orderRule sees each batch of a connection. It returns what makes the client's answer of the partition's, and the
// partition's answer if it does not know the producer.
type orderRule func(*modelConn, producermodel.Attempt) (answer func(error) error, ifUnknown error)

// kafkaRule accepts an unknown producer at any sequence number.
func kafkaRule(*modelConn, producermodel.Attempt) (func(error) error, error) {
	return func(err error) error { return err }, nil
}

// fromZeroRule is that of the releases before feature.ResumedProducers.
func fromZeroRule(c *modelConn, a producermodel.Attempt) (func(error) error, error) {
	c.firstMissing = c.firstMissing || a.Sequence == 0
	answer := func(err error) error {
		c.firstMissing = c.firstMissing && err != nil
		return err
	}
	if c.firstMissing {
		return answer, kerr.OutOfOrderSequenceNumber
	}
	return answer, kerr.UnknownProducerID
}

// listenerRule runs the listener's code for a client that gives a software name.
func listenerRule(client modelClient, software producermodel.Client) orderRule {
	encoded := map[sequencePosition][]byte{}
	p := &produced{transactional: client.transactional, version: 10}
	return func(c *modelConn, a producermodel.Attempt) (func(error) error, error) {
		at := sequencePosition{a.Epoch, a.Sequence}
		if encoded[at] == nil {
			encoded[at] = recordtest.Batch(1, 1, recordtest.Producer(7, a.Epoch, a.Sequence))
		}
		b := c.unstored.arrive(&kmsg.ProduceRequestTopic{}, &kmsg.ProduceRequestTopicPartition{Records: encoded[at]},
			string(software))
		answer := func(err error) error {
			if refusal, ok := errors.AsType[*kerr.Error](err); ok {
				return kerr.ErrorForCode(c.unstored.refusalCode(b, refusal.Code))
			}
			c.unstored.stored(b)
			return nil
		}
		if p.hint(b) == idempotent.Resumes {
			return answer, nil
		}
		return answer, kerr.ErrorForCode(p.unknownProducerCode(b))
	}
}

type modelClient struct {
	name          producermodel.Client
	transactional bool
}

var transactionalClient = modelClient{producermodel.Librdkafka, true}

// modelConn has the attempts in flight to one broker. The broker has answered the first len(answers) of them.
type modelConn struct {
	attempts     []producermodel.Attempt
	answers      []error
	unstored     unstoredBatches
	firstMissing bool
}

// modelRun is one producer, three brokers and one partition.
type modelRun struct {
	rule             orderRule
	producer         *producermodel.Producer
	transactions     *producermodel.Transactional // nil for an idempotent producer
	conns            [3]modelConn
	leader, believed int
	tooLarge         int  // the value of a record, or -1
	busy             bool // the next batch gets a retriable error
	electing         int  // so many batches come too early for the leader
	former           int  // the leader that returns
	unseenGap        bool // no batch has met the gap that the oversized record has left
	log              []int
	remembered       []producermodel.Attempt
}

// The bits that select modelFaults.
const (
	faultTooLarge = 1 << iota
	faultBusy
	faultNewLeader
	faultNewConnection
	faultForgotten
	faultElection
	faultReturningLeader
)

var modelFaults = []struct {
	name  string
	apply func(*modelRun)
}{
	{"a record that is too large", func(r *modelRun) { r.tooLarge = r.producer.Send() }},
	{"a retriable refusal", func(r *modelRun) { r.busy = true }},
	{"a new leader", func(r *modelRun) { r.leader = (r.leader + 1) % len(r.conns) }},
	{"a new connection", func(r *modelRun) { r.disconnect(r.believed) }},
	{"a forgotten producer", func(r *modelRun) {
		if r.transactions == nil { // a partition keeps a producer whose transaction is open
			r.remembered = nil
		}
	}},
	{"an election", func(r *modelRun) {
		r.disconnect(r.leader)
		r.leader, r.electing = (r.leader+1)%len(r.conns), 2
	}},
	{"a leadership that leaves and returns", func(r *modelRun) {
		r.former, r.leader = r.leader, (r.leader+1)%len(r.conns)
	}},
}

func (r *modelRun) disconnect(broker int) {
	for _, a := range r.conns[broker].attempts {
		r.producer.Handle(a, kerr.NetworkException)
	}
	r.conns[broker] = modelConn{}
}

// append is the partition's check of sequence numbers, which all rules share.
func (r *modelRun) append(a producermodel.Attempt, ifUnknown error) error {
	same := func(b producermodel.Attempt) bool { return b.Epoch == a.Epoch && b.Sequence == a.Sequence }
	if n := len(r.remembered); n > 0 {
		switch last := r.remembered[n-1]; {
		case a.Epoch < last.Epoch:
			return kerr.InvalidProducerEpoch
		case slices.ContainsFunc(r.remembered[max(n-5, 0):], same):
			return nil
		case a.Epoch > last.Epoch && a.Sequence != 0, a.Epoch == last.Epoch && a.Sequence != last.Sequence+1:
			return kerr.OutOfOrderSequenceNumber
		}
	} else if a.Sequence != 0 && ifUnknown != nil {
		return ifUnknown
	}
	r.remembered = append(r.remembered, a)
	r.log = append(r.log, a.Value)
	return nil
}

func (r *modelRun) serve(broker int, a producermodel.Attempt) error {
	answer, ifUnknown := r.rule(&r.conns[broker], a)
	switch {
	case broker != r.leader:
		return answer(kerr.NotLeaderForPartition)
	case r.electing > 0:
		r.electing--
		return answer(kerr.NotLeaderForPartition)
	case a.Value == r.tooLarge:
		r.unseenGap = true
		return answer(kerr.MessageTooLarge)
	case r.busy:
		r.busy = false
		return answer(kerr.NotEnoughReplicas)
	}
	err := r.append(a, ifUnknown)
	r.unseenGap = r.unseenGap && err != kerr.OutOfOrderSequenceNumber
	return answer(err)
}

// step lets the client send a request, read a response or refresh its metadata, or a broker serve a request.
func (r *modelRun) step(rng *rand.Rand) {
	action, broker := rng.IntN(10), rng.IntN(len(r.conns))
	switch c := &r.conns[broker]; {
	case action == 0:
		r.believed = r.leader
	case action < 4:
		if a, ok := r.producer.Next(r.believed); ok {
			r.conns[r.believed].attempts = append(r.conns[r.believed].attempts, a)
		}
	case action < 7 && len(c.answers) < len(c.attempts):
		c.answers = append(c.answers, r.serve(broker, c.attempts[len(c.answers)]))
	case action >= 7 && len(c.answers) > 0:
		if c.answers[0] == kerr.NotLeaderForPartition {
			r.believed = r.leader
		}
		r.producer.Handle(c.attempts[0], c.answers[0])
		c.attempts, c.answers = c.attempts[1:], c.answers[1:]
	}
}

// runModel returns the harm to the application, if any. Each bit of faults selects one of modelFaults. The faults come
// close together, in half of the seeds at the producer's start. A few more records follow after a flush.
func runModel(client modelClient, rule orderRule, faults int, seed uint64) error {
	const sendingSteps = 120
	rng := rand.New(rand.NewPCG(seed, uint64(faults)))
	r := &modelRun{rule: rule, producer: producermodel.New(client.name), tooLarge: -1}
	if client.transactional {
		r.transactions = producermodel.NewTransactional()
		r.producer = r.transactions.Producer
	}
	from, spread, pace := rng.IntN(2)*50, 1+rng.IntN(30), 3+rng.IntN(15)
	var due []int
	for range modelFaults {
		due = append(due, from+rng.IntN(spread))
	}
	for step := range sendingSteps {
		for i, fault := range modelFaults {
			if faults&(1<<i) != 0 && due[i] == step {
				fault.apply(r)
			}
		}
		if step%pace == 0 {
			r.producer.Send()
		}
		r.step(rng)
	}
	r.flush(rng)
	returns := faults&faultReturningLeader != 0
	if returns { // the former leader's connection still knows the batches that it has refused
		r.leader, r.believed = r.former, r.former
	}
	if faults&faultForgotten != 0 && (returns || client.transactional) {
		r.remembered = nil
	}
	doomed := []int{r.tooLarge}
	for range 3 {
		value := r.producer.Send()
		if r.unseenGap { // no rule can tell the client, so its next transaction fails on Kafka too
			doomed = append(doomed, value)
		}
	}
	r.flush(rng)
	if client.transactional {
		return r.transactions.Check(r.log, doomed)
	}
	return r.producer.Check(r.log, 0)
}

// flush runs until all sends have ended, and then ends the transaction.
func (r *modelRun) flush(rng *rand.Rand) {
	const stepsMax = 5000
	for step := 0; r.producer.Pending() > 0 && step < stepsMax; step++ {
		r.step(rng)
	}
	if r.transactions != nil && r.producer.Pending() == 0 {
		r.transactions.End()
	}
}

// harmedSeeds returns the seeds in which the application is harmed.
func harmedSeeds(client modelClient, rule orderRule, faults int) (seeds []uint64) {
	for seed := range uint64(100) {
		if err := runModel(client, rule, faults, seed); err != nil {
			seeds = append(seeds, seed)
		}
	}
	return seeds
}

func faultNames(faults int) string {
	var names []string
	for i, fault := range modelFaults {
		if faults&(1<<i) != 0 {
			names = append(names, fault.name)
		}
	}
	return strings.Join(names, ", ")
}

// TestOrderRuleAgainstClientModels runs each client through each pair of faults, and each combination of the first
// five. Some clients harm themselves under any rule, so the listener's rule is compared with the other two.
func TestOrderRuleAgainstClientModels(t *testing.T) {
	clients := []modelClient{transactionalClient}
	for _, name := range producermodel.Clients {
		clients = append(clients, modelClient{name: name})
	}
	for _, client := range clients {
		var total [3]int
		for faults := range 1 << len(modelFaults) {
			if faults >= faultElection && bits.OnesCount(uint(faults)) > 2 {
				continue
			}
			rule := listenerRule(client, client.name)
			own := harmedSeeds(client, rule, faults)
			kafka, fromZero := len(harmedSeeds(client, kafkaRule, faults)), len(harmedSeeds(client, fromZeroRule, faults))
			if len(own) > min(kafka, fromZero) {
				t.Errorf("%v with %s: harmed in %d seeds, %d by Kafka's rule, %d from zero; seed %d: %v", client,
					faultNames(faults), len(own), kafka, fromZero, own[0], runModel(client, rule, faults, own[0]))
			}
			total = [3]int{total[0] + len(own), total[1] + kafka, total[2] + fromZero}
		}
		t.Logf("%v is harmed in %d runs, in %d by Kafka's rule, and in %d from zero", client, total[0], total[1], total[2])
	}
}

// TestOrderRuleNeedsTheClientName shows that either answer to a first batch would harm one of the clients.
func TestOrderRuleNeedsTheClientName(t *testing.T) {
	for _, test := range []struct {
		client, takenFor producermodel.Client
		faults           int
	}{
		{producermodel.Java, producermodel.KafkaPython, faultNewLeader},
		{producermodel.KafkaPython, producermodel.Java, faultForgotten},
	} {
		client := modelClient{name: test.client}
		own := harmedSeeds(client, listenerRule(client, test.client), test.faults)
		other := harmedSeeds(client, listenerRule(client, test.takenFor), test.faults)
		if len(own) > 0 || len(other) == 0 {
			t.Errorf("%s is harmed in the seeds %v, and as %s in %v", test.client, own, test.takenFor, other)
		}
	}
}

// TestOrderRuleSparesLibrdkafka has faults that harm the client under Kafka's rule. Its name, which applications can
// set, makes no difference.
func TestOrderRuleSparesLibrdkafka(t *testing.T) {
	for _, client := range []modelClient{{name: producermodel.Librdkafka}, transactionalClient} {
		for _, faults := range []int{faultBusy, faultElection} {
			if len(harmedSeeds(client, kafkaRule, faults)) == 0 {
				t.Errorf("%v with %s: Kafka's rule does no harm", client, faultNames(faults))
			}
			for _, name := range []producermodel.Client{client.name, "orders", producermodel.Java} {
				if seeds := harmedSeeds(client, listenerRule(client, name), faults); len(seeds) > 0 {
					t.Errorf("%v as %s with %s: harmed in the seeds %v", client, name, faultNames(faults), seeds)
				}
			}
		}
	}
}
