package scalesim

import "time"

// Size describes a cluster in three zones. Each partition has three replicas.
type Size struct{ Brokers, Partitions int }

const (
	zones             = 3
	replicationFactor = 3
	// topicPartitions is the size of the topics that fill a cluster.
	topicPartitions = 100
)

// zoneOf assigns consecutive IDs to each zone, so that the first brokers are not spread by luck. i counts from 0.
func (s Size) zoneOf(i int) string { return string(rune('a' + i*zones/s.Brokers)) }

// peers is the number of brokers with which a broker shares partitions: those in the other zones.
func (s Size) peers() float64 { return float64(s.Brokers) * (zones - 1) / zones }

// Hardware is what the brokers run on.
type Hardware struct {
	Cores int
	// OneMachine makes all brokers share the cores, as the processes of a calibration do.
	OneMachine bool
	// Sync is the time of one fsync. Syncs do not wait for one another.
	Sync time.Duration
	// Latency is the one-way delay between any two brokers.
	Latency time.Duration
	// BytesPerSecond limits what one broker sends.
	BytesPerSecond float64
}

// Costs are the processor time and memory of what the simulation cannot measure while it runs. Fit derives them from
// real clusters.
type Costs struct {
	IdleBroker  time.Duration // per second
	IdlePeer    time.Duration // per second; charged as messages
	IdleReplica time.Duration // per second
	Start       time.Duration // of a process
	LogWrite    time.Duration // storing a batch of metadata entries, and waking those who watch the metadata
	Create      time.Duration // of one replica
	Open        time.Duration // of one replica after a crash
	Election    time.Duration // of one partition, on all its brokers together

	BrokerBytes, PeerBytes, ReplicaBytes int64 // resident memory

	// Measured scales the processor time that the state machine, the controller and placement take during the run.
	// With 0, results do not depend on the speed of this machine.
	Measured float64 `json:"-"`
}

const (
	// idleMessages is how many messages an idle broker sends each peer per second: claims, their replies and pings.
	idleMessages = 8
	// byteCost is the assumed processor time to copy and checksum a byte, at each end of a connection.
	byteCost = time.Nanosecond
	// claimCost is the assumed time that a round of claims spends on a replica. The transport paces rounds by it.
	claimCost = 500 * time.Nanosecond
)

// message is the processor time to send or to receive a message.
func (c *Costs) message(bytes int) time.Duration {
	return c.IdlePeer/(2*idleMessages) + time.Duration(bytes)*byteCost
}

// memory is the resident size of an idle broker, without the metadata of the other brokers' partitions.
func (c *Costs) memory(s Size) int64 {
	return c.BrokerBytes + c.PeerBytes*int64(s.peers()) + c.ReplicaBytes*int64(replicationFactor*s.Partitions/s.Brokers)
}
