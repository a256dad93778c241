package transport

import (
	"errors"
	"testing"

	"github.com/hashicorp/raft"
)

func emptyAppend(prev uint64) *raft.AppendEntriesRequest {
	req := entry(prev, 0)
	req.Entries = nil
	return req
}

// pipelineWith returns a pipeline in which the requests are under way.
func pipelineWith(t *testing.T, leader *Group, requests ...*raft.AppendEntriesRequest) raft.AppendPipeline {
	t.Helper()
	p, err := busy(leader).AppendEntriesPipeline("2", "2")
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { p.Close() })
	for _, req := range requests {
		if _, err := p.AppendEntries(req, &raft.AppendEntriesResponse{}); err != nil {
			t.Fatal(err)
		}
	}
	return p
}

func TestUnneededPipelineEndsOnlyAfterItsLastAnswer(t *testing.T) {
	_, leader, follower := pair(t, GroupOptions{})
	p := pipelineWith(t, leader, emptyAppend(1), entry(1, 10))
	leader.busyUntil.Store(0)
	if _, err := p.AppendEntries(emptyAppend(2), &raft.AppendEntriesResponse{}); err != nil {
		t.Fatalf("the pipeline has ended with an entry under way: %v", err)
	}
	serve(follower, agree)
	for i := range 3 {
		if f := <-p.Consumer(); !f.Response().Success {
			t.Fatalf("answer %d is a refusal, so raft would not read the later ones", i)
		}
	}
	eventually(t, "the end of the idle pipeline", func() bool {
		_, err := p.AppendEntries(emptyAppend(2), &raft.AppendEntriesResponse{})
		if err == nil {
			<-p.Consumer()
		}
		return errors.Is(err, errIdle)
	})
}

func TestAnswerBehindARefusalDoesNotCount(t *testing.T) {
	_, leader, follower := pair(t, GroupOptions{})
	p := pipelineWith(t, leader, emptyAppend(1), entry(1, 10))
	respond(<-follower.Consumer(), &raft.AppendEntriesResponse{Term: 2}, nil)
	agree(<-follower.Consumer())
	<-p.Consumer()
	<-p.Consumer()
	if f, _ := leader.Follower("2", 2); f.Match != 0 {
		t.Errorf("the follower counts as having entry %d, which raft does not know", f.Match)
	}
}
