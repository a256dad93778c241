package transport

import (
	"testing"

	"github.com/hashicorp/raft"
)

func TestBorrowedDataIsNeverSent(t *testing.T) {
	f := newFleet(t)
	leader := f.group(f.start("1"), 1, GroupOptions{Load: func(index uint64, out *raft.Log) error {
		*out = raft.Log{Index: index, Term: 2, Data: []byte("stored")}
		return nil
	}})
	follower := f.group(f.start("2"), 1, GroupOptions{})
	req := entry(0, len("stored"))
	MarkBorrowed(req.Entries[0])
	var got raft.Log
	arrived := make(chan struct{})
	go func() {
		for rpc := range takeN(follower, 1) {
			got = *rpc.Command.(*raft.AppendEntriesRequest).Entries[0]
			close(arrived)
			rpc.Respond(success, nil)
		}
	}()
	if err := leader.AppendEntries("2", "2", req, &raft.AppendEntriesResponse{}); err != nil {
		t.Fatal(err)
	}
	<-arrived
	if string(got.Data) != "stored" || len(got.Extensions) > 0 {
		t.Errorf("the follower got %q with the extensions %q", got.Data, got.Extensions)
	}
}
