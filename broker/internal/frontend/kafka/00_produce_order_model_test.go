package kafka

import (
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

// orderRule sees each batch of a connection. It returns what to call if the batch is stored, and the answer if the
// partition does not know the producer.
type orderRule func(*modelConn, producermodel.Attempt) (stored func(), ifUnknown error)

// kafkaRule accepts an unknown producer at any sequence number.
func kafkaRule(*modelConn, producermodel.Attempt) (func(), error) { return func() {}, nil }

// fromZeroRule is that of the releases before feature.ResumedProducers.
func fromZeroRule(c *modelConn, a producermodel.Attempt) (func(), error) {
	c.firstMissing = c.firstMissing || a.Sequence == 0
	stored := func() { c.firstMissing = false }
	if c.firstMissing {
		return stored, kerr.OutOfOrderSequenceNumber
	}
	return stored, kerr.UnknownProducerID
}

// listenerRule runs the listener's code for a client with a software name.
func listenerRule(software producermodel.Client) orderRule {
	encoded := map[sequencePosition][]byte{}
	return func(c *modelConn, a producermodel.Attempt) (func(), error) {
		at := sequencePosition{a.Epoch, a.Sequence}
		if encoded[at] == nil {
			encoded[at] = recordtest.Batch(1, 1, recordtest.Producer(7, a.Epoch, a.Sequence))
		}
		b := c.unstored.arrive(&kmsg.ProduceRequestTopic{}, &kmsg.ProduceRequestTopicPartition{Records: encoded[at]},
			string(software))
		p, stored := new(produced), func() { c.unstored.stored(b) }
		if p.hint(b) == idempotent.Resumes {
			return stored, nil
		}
		return stored, kerr.ErrorForCode(p.unknownProducerCode(b))
	}
}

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
	conns            [3]modelConn
	leader, believed int
	tooLarge         int  // the value of a record, or -1
	busy             bool // the next batch gets a retriable error
	log              []int
	remembered       []producermodel.Attempt
}

var modelFaults = []struct {
	name  string
	apply func(*modelRun)
}{
	{"a record that is too large", func(r *modelRun) { r.tooLarge = r.producer.Send() }},
	{"a retriable refusal", func(r *modelRun) { r.busy = true }},
	{"a new leader", func(r *modelRun) { r.leader = (r.leader + 1) % len(r.conns) }},
	{"a new connection", func(r *modelRun) {
		for _, a := range r.conns[r.believed].attempts {
			r.producer.Handle(a, kerr.NetworkException)
		}
		r.conns[r.believed] = modelConn{}
	}},
	{"a forgotten producer", func(r *modelRun) { r.remembered = nil }},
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
	stored, ifUnknown := r.rule(&r.conns[broker], a)
	switch {
	case broker != r.leader:
		return kerr.NotLeaderForPartition
	case a.Value == r.tooLarge:
		return kerr.MessageTooLarge
	case r.busy:
		r.busy = false
		return kerr.NotEnoughReplicas
	}
	err := r.append(a, ifUnknown)
	if err == nil {
		stored()
	}
	return err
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
// close together, in half of the seeds at the producer's start.
func runModel(client producermodel.Client, rule orderRule, faults int, seed uint64) error {
	const sendingSteps, stepsMax = 120, 5000
	rng := rand.New(rand.NewPCG(seed, uint64(faults)))
	r := &modelRun{rule: rule, producer: producermodel.New(client), tooLarge: -1}
	from, spread, pace := rng.IntN(2)*50, 1+rng.IntN(30), 3+rng.IntN(15)
	var due []int
	for range modelFaults {
		due = append(due, from+rng.IntN(spread))
	}
	for step := 0; step < sendingSteps || r.producer.Pending() > 0 && step < stepsMax; step++ {
		for i, fault := range modelFaults {
			if faults&(1<<i) != 0 && due[i] == step {
				fault.apply(r)
			}
		}
		if step < sendingSteps && step%pace == 0 {
			r.producer.Send()
		}
		r.step(rng)
	}
	return r.producer.Check(r.log, 0)
}

// harmedSeeds returns the seeds in which the application is harmed.
func harmedSeeds(client producermodel.Client, rule orderRule, faults int) (seeds []uint64) {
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

// TestOrderRuleAgainstClientModels runs each client through each combination of faults. Some clients harm themselves
// under any rule, so the listener's rule is compared with the other two.
func TestOrderRuleAgainstClientModels(t *testing.T) {
	for _, client := range producermodel.Clients {
		var total [3]int
		for faults := range 1 << len(modelFaults) {
			rule := listenerRule(client)
			own := harmedSeeds(client, rule, faults)
			kafka, fromZero := len(harmedSeeds(client, kafkaRule, faults)), len(harmedSeeds(client, fromZeroRule, faults))
			if len(own) > min(kafka, fromZero) {
				t.Errorf("%s with %s: harmed in %d seeds, %d by Kafka's rule, %d from zero; seed %d: %v", client,
					faultNames(faults), len(own), kafka, fromZero, own[0], runModel(client, rule, faults, own[0]))
			}
			total = [3]int{total[0] + len(own), total[1] + kafka, total[2] + fromZero}
		}
		t.Logf("%s is harmed in %d runs, in %d by Kafka's rule, and in %d from zero", client, total[0], total[1], total[2])
	}
}

// TestOrderRuleNeedsTheClientName shows that either answer to a first batch would harm one of the clients.
func TestOrderRuleNeedsTheClientName(t *testing.T) {
	const newLeader, forgotten = 1 << 2, 1 << 4
	for _, test := range []struct {
		client, takenFor producermodel.Client
		faults           int
	}{
		{producermodel.Java, producermodel.KafkaPython, newLeader},
		{producermodel.KafkaPython, producermodel.Java, forgotten},
	} {
		own := harmedSeeds(test.client, listenerRule(test.client), test.faults)
		other := harmedSeeds(test.client, listenerRule(test.takenFor), test.faults)
		if len(own) > 0 || len(other) == 0 {
			t.Errorf("%s is harmed in the seeds %v, and as %s in %v", test.client, own, test.takenFor, other)
		}
	}
}
