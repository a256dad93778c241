package e2e

import (
	"context"
	"errors"
	"fmt"
	"reflect"
	"slices"
	"testing"
	"time"

	"github.com/flotilla-log/flotilla/broker"
	"github.com/flotilla-log/flotilla/broker/api"
	"github.com/flotilla-log/flotilla/broker/brokertest"
	"github.com/flotilla-log/flotilla/broker/internal/ops"
	"github.com/flotilla-log/flotilla/broker/internal/storage/objectstore"
	"github.com/flotilla-log/flotilla/broker/metadata"
)

// absent is the broker that is down or set aside.
const absent api.BrokerID = 3

// notCalledWithAMajority says why an operation has no call in TestEveryOperationNeedsOnlyAMajority.
var notCalledWithAMajority = map[string]string{
	"Recover":            "it is for the loss of a majority",
	"Redrive":            "it only writes an audit event",
	"ConsoleAction":      "it only writes an audit event",
	"AlterNamespace":     "it only calls AlterBroker",
	"SwitchMirrorSource": "PromoteMirror calls it at a source that lacks a broker too",
	"ExportMirrorState":  "PromoteMirror calls it at a source that lacks a broker too",
}

// Each entry of the table of operations must succeed in a cluster that has lacked a broker since before its first
// topic, so internal topics are created without that broker too.
func TestEveryOperationNeedsOnlyAMajority(t *testing.T) {
	t.Parallel()
	for name, remove := range map[string]func(*brokertest.Cluster){"down": crashAbsent, "set aside": setAbsentAside} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			m := startMajority(t, remove)
			for _, subject := range []func(){m.mirrors, m.topics, m.records, m.groups, m.transactions, m.queues,
				m.messaging, m.mqtt, m.pulsar, m.schemas, m.streams, m.readers, m.tables, m.backups, m.secured,
				m.connections, m.cluster, m.fourthBroker} {
				subject()
			}
			for _, op := range ops.Declared() {
				if excused := notCalledWithAMajority[op.Name] != ""; m.called[op] == excused {
					t.Errorf("%s needs either a call in this test or an entry in notCalledWithAMajority", op.Name)
				}
			}
			m.checkReplicas()
		})
	}
}

func TestAssignmentsNeedALiveMajority(t *testing.T) {
	t.Parallel()
	m := startMajority(t, crashAbsent)
	b := m.Broker(1)
	_, err := b.CreateTopic(t.Context(), api.CreateTopicRequest{Name: "t", Assignment: [][]api.BrokerID{{1, absent}}})
	if api.CodeOf(err) != api.CodeInvalidReplicaAssignment {
		t.Errorf("one of two replicas on the offline broker: %v", err)
	}
	m.CreateTopic("t", 1, 2)
	target := api.ReassignPartition{TopicPartition: api.TopicPartition{Topic: "t"},
		Replicas: []api.BrokerID{1, 2, absent}}
	err = b.Reassign(t.Context(), api.ReassignRequest{Partitions: []api.ReassignPartition{target}})[0]
	if api.CodeOf(err) != api.CodeInvalidReplicaAssignment {
		t.Errorf("a copy to the offline broker: %v", err)
	}

	// Broker 1 cannot tell whether the others are down or have a majority without it.
	crashAndAwait(m.Cluster, 2)
	ctx, cancel := context.WithTimeout(t.Context(), time.Second)
	defer cancel()
	if _, err := b.CreateTopic(ctx, api.CreateTopicRequest{Name: "u"}); !api.CodeOf(err).Retriable() {
		t.Errorf("creating without a majority: %v", err)
	}
	dryRun := api.CreateTopicRequest{Name: "u", Assignment: [][]api.BrokerID{{1}}, ValidateOnly: true}
	if _, err := b.CreateTopic(t.Context(), dryRun); err != nil {
		t.Errorf("a dry run without a majority: %v", err)
	}
}

func crashAbsent(c *brokertest.Cluster) { crashAndAwait(c, absent) }

func crashAndAwait(c *brokertest.Cluster, victim api.BrokerID) {
	c.Crash(victim)
	for _, id := range c.Running() {
		c.Eventually("the others notice the crash", func() error {
			if inside(c.Broker(id)).Alive()[victim] {
				return fmt.Errorf("broker %d has not", id)
			}
			return nil
		})
	}
}

func setAbsentAside(c *brokertest.Cluster) {
	c.Eventually("the broker is set aside", func() error {
		err := c.Broker(1).AlterBroker(c.T.Context(),
			api.AlterBrokerRequest{Broker: absent, Set: map[string]string{metadata.SetAside: "true"}})
		if err == nil && !inside(c.Broker(1)).Route.Replicas().SetAside(absent) {
			return errors.New("broker 1 does not know it")
		}
		return err
	})
}

// majority calls operations at the brokers 1 and 2 of three.
type majority struct {
	*brokertest.Cluster
	remove func(*brokertest.Cluster)
	caller api.Caller
	called map[*ops.Op]bool
}

func startMajority(t testing.TB, remove func(*brokertest.Cluster), tune ...func(*broker.Config)) *majority {
	store := objectstore.NewMemory(1)
	c := brokertest.Start(t, brokertest.Options{AMQP: true, Tune: func(cfg *broker.Config) {
		cfg.Seams.ObjectStore, cfg.OffsetsPartitions = store, 1
		for _, f := range tune {
			f(cfg)
		}
	}})
	remove(c)
	return &majority{c, remove, api.Caller{Principal: api.Anonymous}, map[*ops.Op]bool{}}
}

// another starts a cluster that lacks a broker in the same way, and whose calls count for m.
func (m *majority) another(tune ...func(*broker.Config)) *majority {
	other := startMajority(m.T, m.remove, tune...)
	other.called = m.called
	return other
}

// try requires a call to succeed. Like a client, it turns to the other broker after a retriable error.
func (m *majority) try(op *ops.Op, call func(context.Context, api.Broker) error) {
	m.T.Helper()
	m.called[op] = true
	ctx, cancel := m.Context()
	defer cancel()
	for attempt := api.BrokerID(0); ; attempt++ {
		err := call(ctx, inside(m.Broker(1+attempt%2)).Access("grpc")(m.caller))
		if err == nil {
			return
		}
		if !api.CodeOf(err).Retriable() || ctx.Err() != nil {
			m.T.Errorf("%s: %v", op.Name, err)
			return
		}
		time.Sleep(10 * time.Millisecond)
	}
}

// call calls the method of api.Broker that op names, and returns its first result. Omitted arguments are zero.
func (m *majority) call(op *ops.Op, args ...any) (result any) {
	m.T.Helper()
	m.try(op, func(ctx context.Context, b api.Broker) error {
		method, rest := reflect.ValueOf(b).MethodByName(op.Name), args
		in := make([]reflect.Value, method.Type().NumIn())
		for i := range in {
			switch param := method.Type().In(i); {
			case param == reflect.TypeFor[context.Context]():
				in[i] = reflect.ValueOf(ctx)
			case len(rest) == 0:
				in[i] = reflect.Zero(param)
			default:
				in[i], rest = reflect.ValueOf(rest[0]).Convert(param), rest[1:]
			}
		}
		out := method.Call(in)
		result = out[0].Interface()
		pointer := reflect.New(out[0].Type())
		pointer.Elem().Set(out[0])
		err, _ := out[len(out)-1].Interface().(error)
		return (&ops.Call{Result: pointer.Interface(), Err: err}).FirstError()
	})
	return result
}

// invokeAt is call for the operation of a feature.
func invokeAt[T, A, R any](m *majority, op *ops.Op, method func(T, context.Context, A) (R, error), arg A) (result R) {
	m.T.Helper()
	m.try(op, func(ctx context.Context, b api.Broker) (err error) {
		result, err = ops.Invoke(ctx, b, op, method, arg)
		return (&ops.Call{Result: &result, Err: err}).FirstError()
	})
	return result
}

// checkReplicas requires that the absent broker, once it runs, gets a replica of every partition.
func (m *majority) checkReplicas() {
	if !slices.Contains(m.Running(), absent) {
		m.Restart(absent)
	}
	for _, topic := range m.call(ops.ListTopics, true).([]api.TopicSummary) {
		for p := range topic.Partitions {
			m.WaitReplicated(topic.Name, p, 1, 2, absent)
		}
	}
}
