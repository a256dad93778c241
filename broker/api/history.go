package api

import (
	"context"
	"time"
)

// History is what the brokers remember of the last hour, so that somebody who looks at a cluster sees how it came to be
// as it is.
type History interface {
	// History asks all brokers that are there. The series of brokers that do not answer are missing.
	History(ctx context.Context, req HistoryRequest) ([]Series, error)
}

// HistoryStep is the time from one point of a series to the next, and HistoryPoints is how many are remembered: an
// hour.
const (
	HistoryStep   = 5 * time.Second
	HistoryPoints = 720
)

// HistoryRequest chooses series.
type HistoryRequest struct {
	// Type is ResourceTopic, ResourceGroup, ResourceUser for clients that write, or ResourceCluster for the brokers
	// themselves.
	Type ResourceType
	// Name is that of one topic or group; empty: all.
	Name string
	// Points is how many of the newest points are wanted.
	Points int
	// Commits adds the series of CommittedRecords to those of a group.
	Commits bool
}

// Measure says what the points of a series are.
type Measure string

// The measures. Rates are per second.
const (
	ProducedBytes   Measure = "produced-bytes" // of brokers, topics and clients, stored on a quorum
	ProducedRecords Measure = "produced-records"
	ConsumedBytes   Measure = "consumed-bytes"
	ConsumedRecords Measure = "consumed-records"
	Refusals        Measure = "refusals"    // operations of clients that failed, without what is part of the protocols
	AppendTime      Measure = "append-time" // µs from a batch's acceptance to its commit; 99 of 100 took less
	DiskFree        Measure = "disk-free"   // bytes; 0: not known
	DiskTotal       Measure = "disk-total"
	Lag             Measure = "lag"      // records that a group has not consumed of a topic
	LagTime         Measure = "lag-time" // ms that the oldest of them has been in the log
)

// CommittedRecords is the rate at which a consumer group advances in a topic. A request has to ask for it, because
// released clients take every series of a group other than Lag for LagTime.
const CommittedRecords Measure = "committed-records"

// The measures of a broker's process. A limit is 0 if the use is not known.
const (
	CPUUsed     Measure = "cpu-used" // thousandths of a core
	CPULimit    Measure = "cpu-limit"
	MemoryUsed  Measure = "memory-used" // resident bytes
	MemoryLimit Measure = "memory-limit"
)

// Series is one measure of one broker, topic or group as one broker saw it.
type Series struct {
	Broker BrokerID
	Name   string // of the topic or group; of a client, in words
	Topic  string // of a group's or a client's series
	Measure
	// Points has the newest point last. It is shorter than was asked for if the broker, or what is measured, began since.
	// Empty: always 0.
	Points []int64
}
