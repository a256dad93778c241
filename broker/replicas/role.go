package replicas

import (
	"github.com/flotilla-log/flotilla/broker/metadata"
	"github.com/flotilla-log/flotilla/partition"
)

var modes = map[metadata.MirrorMode]partition.Mode{
	metadata.MirrorWritable:  partition.ModeWritable,
	metadata.MirrorFollowing: partition.ModeMirror,
	metadata.MirrorReadOnly:  partition.ModeReadOnly,
}

// roleOf is the role that a topic's partitions are to take.
func roleOf(t *metadata.Topic) partition.Role {
	if t.Mirror == nil {
		return partition.Role{}
	}
	return partition.Role{Mode: modes[t.Mirror.Mode], Epoch: t.Mirror.Epoch}
}
