// Package load describes the throughput and size of partitions and brokers. Package monitor measures them. Nothing of
// it is replicated or stored.
package load

import (
	"time"

	"github.com/flotilla-log/flotilla/broker/api"
)

const (
	// Interval is the default time between two samples, and between two polls of the controller.
	Interval = 10 * time.Second
	// Smoothing is the time constant of the moving averages.
	Smoothing = 3 * Interval
	// MaxAge is how long the last report of a silent broker stays in use.
	MaxAge = 3 * Interval
)

// Partition is the load of a partition, or of one replica. Rates count batches as stored, without replication.
type Partition struct {
	BytesIn, BytesOut int64 // per second, smoothed
	RecentIn          int64 // bytes per second in the last interval alone
	Stored            int64 // bytes on the local disk
	Leads             bool
}

// Broker is the report of one broker.
type Broker struct {
	// DiskUsed is the size of the replicas. DiskCapacity adds the free space, and is 0 if that is unknown.
	DiskUsed, DiskCapacity int64
	BytesIn, BytesOut      int64
	// Partitions has the open replicas, by Raft group.
	Partitions map[uint64]Partition
	// Measured is how long the broker has been measuring. Averages begin at zero.
	Measured time.Duration
	// At is when the report arrived.
	At time.Time
}

// Cluster is the load of a cluster. It never changes once published.
type Cluster struct {
	// Brokers lacks those whose load is unknown, because they are down or run an older release.
	Brokers map[api.BrokerID]*Broker
	// Partitions has the sum of the replicas' rates, which a change of leader keeps steady, and the largest size.
	Partitions map[uint64]Partition
	At         time.Time
}

// Merge combines the reports of brokers. It keeps the map.
func Merge(brokers map[api.BrokerID]*Broker, at time.Time) *Cluster {
	c := &Cluster{Brokers: brokers, Partitions: map[uint64]Partition{}, At: at}
	for _, b := range brokers {
		for group, r := range b.Partitions {
			p := c.Partitions[group]
			c.Partitions[group] = Partition{
				BytesIn: p.BytesIn + r.BytesIn, BytesOut: p.BytesOut + r.BytesOut, RecentIn: p.RecentIn + r.RecentIn,
				Stored: max(p.Stored, r.Stored), Leads: p.Leads || r.Leads,
			}
		}
	}
	return c
}
