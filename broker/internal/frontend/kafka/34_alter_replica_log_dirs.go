package kafka

import (
	"context"
	"slices"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/flotilla-log/flotilla/broker/api"
)

// AlterReplicaLogDirs, versions 0 to 2, of the broker that is asked. v2: flexible. A broker has one directory, so a
// replica that is to go there is there already, or will be once it is built. kafka-reassign-partitions asks for that
// when it goes back to an earlier assignment.

func (s *service) alterReplicaLogDirs(ctx context.Context, _ *request, req *kmsg.AlterReplicaLogDirsRequest) reply {
	resp := req.ResponseKind().(*kmsg.AlterReplicaLogDirsResponse)
	names := []string{}
	for _, d := range req.Dirs {
		for _, t := range d.Topics {
			names = append(names, t.Topic)
		}
	}
	m, _ := s.current(ctx, names)
	topics, allowed := byName(m), s.may(api.OpAlter, api.ResourceCluster, api.ClusterName)
	for _, d := range req.Dirs {
		for _, t := range d.Topics {
			out := kmsg.NewAlterReplicaLogDirsResponseTopic()
			out.Topic = t.Topic
			for _, p := range t.Partitions {
				e := kmsg.NewAlterReplicaLogDirsResponseTopicPartition()
				e.Partition, e.ErrorCode = p, errClusterAuthorizationFailed
				if allowed {
					e.ErrorCode = s.logDirCode(d.Dir, topics[t.Topic], p)
				}
				out.Partitions = append(out.Partitions, e)
			}
			resp.Topics = append(resp.Topics, out)
		}
	}
	return resp
}

// logDirCode says whether this broker has, or is to have, a replica of the partition in the directory.
func (s *service) logDirCode(dir string, t api.TopicMetadata, partition int32) int16 {
	switch {
	case dir != s.opts.LogDir:
		return errLogDirNotFound
	case partition < 0 || int(partition) >= len(t.Partitions):
		return errUnknownTopicOrPartition
	case !slices.Contains(t.Partitions[partition].Replicas, s.opts.Self):
		return errReplicaNotAvailable
	}
	return errNone
}
