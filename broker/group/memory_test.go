package group

import (
	"fmt"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/hashicorp/go-hclog"

	"github.com/flotilla-log/flotilla/broker/api"
	"github.com/flotilla-log/flotilla/broker/internal/pool"
	"github.com/flotilla-log/flotilla/broker/internal/pool/pooltest"
	"github.com/flotilla-log/flotilla/broker/internal/tenancy"
)

func offsetsIn(topics, partitions int) (all []api.OffsetCommit) {
	for i := range topics * partitions {
		tp := api.TopicPartition{Topic: fmt.Sprint(i / partitions), Partition: int32(i % partitions)}
		all = append(all, api.OffsetCommit{TopicPartition: tp})
	}
	return all
}

func TestWorstShapes(t *testing.T) {
	long, protocols := strings.Repeat("n", 249), []api.GroupProtocol{{Name: "p"}}
	commit := func(topics, partitions int) func(string) []Event {
		return func(id string) []Event {
			return []Event{&Commit{Group: id, Generation: -1, Offsets: offsetsIn(topics, partitions)}}
		}
	}
	var producer int64
	for name, events := range map[string]func(id string) []Event{
		"one offset": commit(1, 1), "many topics": commit(15, 1), "many partitions": commit(1, 57),
		"transactions": func(id string) (all []Event) {
			for range 9 {
				producer++
				all = append(all, &TxnCommit{Group: id, Generation: -1, ProducerID: producer, Number: 1, Offsets: offsetsIn(1, 1)})
			}
			return all
		},
		"static member": func(id string) []Event {
			return []Event{&Join{Group: id, NewID: "m", InstanceID: "i", ProtocolType: long + long, Protocols: protocols}}
		},
		"assignment": func(id string) []Event {
			assigned := TargetPart{MemberID: "m"}
			for p := range int32(17) {
				assigned.Partitions = append(assigned.Partitions, TargetPartition{api.TopicPartition{Topic: long, Partition: p}, 1})
			}
			return []Event{&Heartbeat{Group: id, MemberID: "m", Subscription: Subscription{Topics: []string{long}}},
				&Target{Group: id, Epoch: 1, Assignor: Uniform, Assignments: []TargetPart{assigned}},
				&Advance{Group: id, MemberID: "m"}}
		},
	} {
		t.Run(name, func(t *testing.T) {
			pooltest.CheckCharge(t, func() (any, int64) {
				m, p := NewMachine(nil), pool.NewReplicated("groups", 0, hclog.NewNullLogger())
				m.memory = pool.Join(p, m, 0, 0)
				for i := range 500 {
					for _, ev := range events(fmt.Sprint(i)) {
						out := m.Apply(encodeCommand(Limits{}, [][]byte{encodeEvent(ev)}), time.Now(), 1)
						if results, ok := out.([]Result); !ok || results[0].Err != nil {
							t.Fatalf("%T: %v", ev, out)
						}
					}
				}
				charged := p.Usage().Used
				if err := m.Restore(must[[]byte](t)(m.Checkpoint())); err != nil || p.Usage().Used != charged {
					t.Errorf("a restore changed the charge from %d to %d: %v", charged, p.Usage().Used, err)
				}
				return m, charged
			})
		})
	}
}

func TestTenantCannotFillCoordinator(t *testing.T) {
	for name, c := range map[string]struct {
		settings Settings
		memory   int64
		refusal  api.Code
	}{
		"groups":           {Settings{GroupsMax: 64}, 0, api.CodePolicyViolation},
		"partition's size": {Settings{StateBytesMax: 64 << 10}, 0, api.CodeStorageFull},
		"broker's memory":  {Settings{}, 64 << 10, api.CodeStorageFull},
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				l := newFakeLog(t, 2, c.settings)
				defer l.stop()
				for _, b := range l.brokers {
					b.ChargeTo(pool.NewReplicated("groups", c.memory, hclog.NewNullLogger()))
				}
				leader := l.start(0)
				commit := func(group string) error {
					return leader.CommitOffsets(ctx, api.MemberRef{Group: group, Generation: -1}, offsetsIn(1, 1))
				}
				var err error
				for i := 0; err == nil && i < 1000; i++ {
					err = commit(fmt.Sprint(i))
				}
				wantCode(t, err, c.refusal)
				leader = l.start(1)
				wantCode(t, commit("after the failover"), c.refusal)
				for _, group := range []string{"0", tenancy.NewKey("other").Qualify("new")} {
					if err := commit(group); err != nil {
						t.Error(err)
					}
				}
			})
		})
	}
}
