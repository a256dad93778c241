package leaders

import (
	"context"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/hashicorp/go-hclog"

	"github.com/flotilla-log/flotilla/broker/api"
	"github.com/flotilla-log/flotilla/broker/metadata"
	"github.com/flotilla-log/flotilla/partition/transport/election"
)

type countingMetadata struct{ reports atomic.Int64 }

func (m *countingMetadata) Propose(_ context.Context, c metadata.Command) (metadata.Result, error) {
	m.reports.Add(int64(len(c.(*metadata.Report).Partitions)))
	return metadata.Result{}, nil
}

func TestOnlyAFewNewLeadersAreReportedAtOnce(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		node := &countingMetadata{}
		r := NewReporter(node, time.Minute, hclog.NewNullLogger())
		go r.Run()
		defer r.Close()
		post := func(partition, epoch int32, want int64) {
			t.Helper()
			r.Post(metadata.PartitionReport{TP: api.TopicPartition{Topic: "t", Partition: partition}, Epoch: epoch})
			synctest.Wait()
			if got := node.reports.Load(); got != want {
				t.Fatalf("%d reports after that of partition %d, want %d", got, partition, want)
			}
		}
		post(0, election.FirstTerm, 1)
		post(1, election.FirstTerm+1, 1)
		post(2, election.FirstTerm, 3)
		for p := range int32(promptMax) {
			post(10+p, election.FirstTerm+1, 3)
		}
		post(3, election.FirstTerm, 3)
		<-time.After(2 * reportDelay)
		post(4, election.FirstTerm, 4+promptMax) // the last command was large
		<-time.After(2 * reportDelay)
		post(5, election.FirstTerm, 6+promptMax)
	})
}
