package sim

import (
	"context"
	"errors"

	"github.com/flotilla-log/flotilla/broker"
	"github.com/flotilla-log/flotilla/broker/api"
	"github.com/flotilla-log/flotilla/client"
	"github.com/flotilla-log/flotilla/proto/record/recordtest"
)

const (
	pressureTopic      = "pressure"
	pressurePartitions = 3
	smallBroker        = api.BrokerID(2)
	throttledLeaders   = "leaders throttled by a follower"
)

func withPressure(p Plan) Plan {
	p.Pressure, p.Absent, p.MustCheck = true, allWork, []string{throttledLeaders}
	return p
}

// limitMemory gives one broker pools that a few messages and producers fill. Its buffers keep their minimum sizes.
func limitMemory(cfg *broker.Config) {
	cfg.Memory.LimitBytes = 1 << 30
	if cfg.ID == smallBroker {
		cfg.Memory.LimitBytes = 16 << 10
	}
}

func (r *run) startPressure() error {
	if !r.plan.Pressure {
		return nil
	}
	_, err := r.work.client.Admin().CreateTopic(r.work.ctx, client.TopicSpec{Name: pressureTopic,
		Partitions: pressurePartitions, ReplicationFactor: 3, Settings: map[string]string{"segment.bytes": "65536"}})
	return err
}

// throttled checks that reports still arrive after the faults: a leader with ample memory must refuse new producers.
func (r *run) throttled() error {
	if !r.plan.Pressure {
		return nil
	}
	producer := int64(1 << 50)
	return r.eventually(servedWithin, func(ctx context.Context) error {
		problem := errors.New("no leader refuses producers for its follower")
		for p := range int32(pressurePartitions) {
			n := r.node(r.leader(pressureTopic, p))
			if n == nil || n.ID == smallBroker {
				continue
			}
			b := n.Up()
			if b == nil {
				continue
			}
			producer++
			_, err := b.Append(ctx, api.AppendRequest{TopicPartition: api.TopicPartition{Topic: pressureTopic, Partition: p},
				Batch: recordtest.Batch(1, 1, recordtest.Producer(producer, 0, 0)), User: "many"})
			if api.CodeOf(err) == api.CodeThrottled {
				r.checked(throttledLeaders, 1)
				return nil
			}
			problem = errors.Join(problem, err)
		}
		return problem
	})
}
