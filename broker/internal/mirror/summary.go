package mirror

import (
	"fmt"
	"time"
)

// Summary condenses the partitions of a link for the console and the metrics.
type Summary struct {
	Lag               time.Duration
	LagRecords        int64
	Stopped, Retrying Failures
}

// Failures counts partitions that do not copy.
type Failures struct {
	Count int
	// Reason names one partition and its reason. The choice does not depend on the order of the partitions.
	Reason string
}

// Add includes a partition.
func (s *Summary) Add(p PartitionStatus) {
	s.Lag = max(s.Lag, p.Lag)
	s.LagRecords += max(p.LagRecords, 0)
	if p.Stopped != "" {
		s.Stopped.add(p, p.Stopped)
	} else if p.Error != "" {
		s.Retrying.add(p, p.Error)
	}
}

func (f *Failures) add(p PartitionStatus, reason string) {
	f.Count++
	if reason = fmt.Sprintf("%s/%d: %s", p.Topic, p.Partition, reason); f.Count == 1 || reason < f.Reason {
		f.Reason = reason
	}
}
