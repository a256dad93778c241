package controller

import (
	"github.com/flotilla-log/flotilla/broker/api"
	"github.com/flotilla-log/flotilla/broker/internal/load"
	"github.com/flotilla-log/flotilla/broker/metadata"
)

// Usage is the load of a broker, and what follows from it for new replicas. The zero value restricts nothing.
type Usage struct {
	api.BrokerLoad
	// Busy is set if the broker has much more traffic than the average, and NearlyFull if its disk is much fuller.
	Busy, NearlyFull bool
	// DiskLimit is the DiskUsed up to which balancing may fill the broker; 0: no limit.
	DiskLimit int64
	// DiskMeasured is the size that the broker has reported. DiskUsed counts each replica that it is to have at the size
	// of the partition's largest one, and so can exceed DiskCapacity.
	DiskMeasured int64
}

// A disk is nearly full above diskHigh, and is relieved or filled to diskLow. Both rise in a cluster that is fuller.
const (
	diskHigh = 0.7
	diskLow  = 0.6
	// diskFloor is the least DiskLimit, so that little data never moves.
	diskFloor = 1 << 30
)

// usageOf attributes the load of partitions to their desired replicas, so a move shows as soon as it is decided.
// Brokers that did not report are absent.
func usageOf(s *metadata.State, sample *load.Cluster) map[api.BrokerID]*Usage {
	usage := make(map[api.BrokerID]*Usage, len(sample.Brokers))
	for id, b := range sample.Brokers {
		usage[id] = &Usage{BrokerLoad: api.BrokerLoad{DiskCapacity: b.DiskCapacity}, DiskMeasured: b.DiskUsed}
	}
	for p := range s.AllPartitions() {
		l := sample.Partitions[uint64(p.Group)]
		for _, r := range p.Replicas {
			if u := usage[r.Broker]; u != nil {
				u.BytesIn += l.BytesIn
				u.DiskUsed += l.Stored
			}
		}
		if u := usage[p.Leader]; u != nil {
			u.BytesOut += sent(p, l)
		}
	}
	return usage
}

// sent is what a leader sends to consumers and followers in a second.
func sent(p *metadata.Partition, l load.Partition) int64 {
	return l.BytesOut + int64(len(p.Replicas)-1)*l.BytesIn
}

// limitDisks sets NearlyFull and DiskLimit of the brokers that may hold replicas.
func limitDisks(v View, usage map[api.BrokerID]*Usage) {
	var known []*Usage
	var used, capacity float64
	for _, b := range v.eligible() {
		if u := usage[b.ID]; u != nil && u.DiskCapacity > 0 {
			known, used, capacity = append(known, u), used+float64(u.DiskUsed), capacity+float64(u.DiskCapacity)
		}
	}
	for _, u := range known {
		mean, size := used/capacity, float64(u.DiskCapacity)
		u.DiskLimit = int64(max(diskFloor, size*max(diskLow, mean+(1-mean)/8)))
		u.NearlyFull = float64(u.DiskUsed) > max(2*diskFloor, size*max(diskHigh, mean+(1-mean)/4))
	}
}
