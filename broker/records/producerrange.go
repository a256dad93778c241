package records

import (
	"crypto/sha256"
	"encoding/binary"

	"github.com/flotilla-log/flotilla/broker/metadata"
	"github.com/flotilla-log/flotilla/partition"
	"github.com/flotilla-log/flotilla/proto/feature"
)

// lowestProducerID returns where a cluster's producer IDs begin. A switchover moves running producers to another
// cluster, where they must not meet a producer with the same ID. So each cluster counts from one of 2^51 numbers. The
// IDs stay below 2^53, which is exact in JSON, and are above those of earlier feature levels.
func lowestProducerID(s *metadata.State) int64 {
	const bits = 51
	if s.Level < feature.MirroredState {
		return 0
	}
	seed := s.ClusterID
	if s.Recovery != nil { // the recovery may have lost the first allocation from the cluster's range
		seed += s.Recovery.ID
	}
	sum := sha256.Sum256([]byte(seed))
	return partition.FirstPortableProducerID + int64(binary.BigEndian.Uint64(sum[:])>>(64-bits))
}
