package applications

import (
	"cmp"
	"context"
	"errors"
	"fmt"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/flotilla-log/flotilla/scripts/conformance/differential/harness"
)

func (s *session) leader(ctx context.Context, partition int32) (int32, error) {
	var partitions []partitionState
	err := await(ctx, func() (err error) {
		partitions, err = s.partitions(ctx)
		return err
	})
	if err != nil {
		return 0, err
	}
	if int(partition) >= len(partitions) {
		return 0, fmt.Errorf("there is no partition %d", partition)
	}
	return partitions[partition].Leader, nil
}

// move is "move PARTITION". It makes the next broker the preferred leader, and elects it.
func (s *session) move(call harness.Call) ([]string, error) {
	ctx, partition := call.Context, int32(number(call.Arg(0)))
	from, err := s.leader(ctx, partition)
	if err != nil {
		return nil, err
	}
	replicas := []int32{from%brokerCount + 1, (from+1)%brokerCount + 1, from}
	assignment := kadm.AlterPartitionAssignmentsReq{s.topic: {partition: replicas}}
	results, err := s.admin.AlterPartitionAssignments(ctx, assignment)
	if err := cmp.Or(err, results.Error()); err != nil {
		return nil, err
	}
	err = await(ctx, func() error {
		_, err := s.admin.ElectLeaders(ctx, kadm.ElectPreferredReplica, kadm.TopicsSet{s.topic: {partition: {}}})
		if err != nil {
			return err
		}
		leader, err := s.leader(ctx, partition)
		if err == nil && leader != replicas[0] {
			return errors.New("the leader has not moved")
		}
		return err
	})
	if err == nil {
		_, err = s.offsets(ctx, s.admin.ListEndOffsets) // which waits until the new leader serves
	}
	return nil, err
}

// kill is "kill PARTITION|group|transaction". It kills that leader or coordinator for the rest of the scenario, which
// must be exclusive. It does not wait for a successor.
func (s *session) kill(call harness.Call) ([]string, error) {
	var victim kadm.FindCoordinatorResponse
	switch call.Arg(0) {
	case "group":
		victim = s.admin.FindGroupCoordinators(call.Context, s.topic)[s.topic]
	case "transaction":
		victim = s.admin.FindTxnCoordinators(call.Context, s.topic)[s.topic]
	default:
		victim.NodeID, victim.Err = s.leader(call.Context, int32(number(call.Arg(0))))
	}
	if victim.Err != nil {
		return nil, victim.Err
	}
	s.dead = victim.NodeID
	return nil, s.world.control(call.Context, s.server, "stop", s.dead)
}

// revive starts the killed broker, and waits until all partitions of the cluster have all their replicas.
func (s *session) revive(ctx context.Context) error {
	if s.dead == 0 {
		return nil
	}
	if err := s.world.control(ctx, s.server, "start", s.dead); err != nil {
		return err
	}
	s.dead = 0
	return await(ctx, func() error { return s.onAllBrokers(ctx, &kmsg.MetadataRequest{}, checkReplicated) })
}

func checkReplicated(response kmsg.Response) error {
	for _, topic := range response.(*kmsg.MetadataResponse).Topics {
		for _, p := range topic.Partitions {
			if len(p.ISR) < len(p.Replicas) || p.Leader < 0 {
				return fmt.Errorf("%s has the leader %d and the in-sync replicas %v", *topic.Topic, p.Leader, p.ISR)
			}
		}
	}
	return nil
}
