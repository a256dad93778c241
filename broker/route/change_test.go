package route

import (
	"context"
	"errors"
	"net"
	"path/filepath"
	"testing"
	"time"

	"github.com/hashicorp/go-hclog"
	"github.com/hashicorp/raft"

	"github.com/flotilla-log/flotilla/broker/api"
	"github.com/flotilla-log/flotilla/broker/calls"
	"github.com/flotilla-log/flotilla/broker/metadata"
	"github.com/flotilla-log/flotilla/partition/transport"
)

// singleNode returns the metadata node of a cluster of one broker.
func singleNode(t *testing.T) *metadata.Node {
	must := func(err error) {
		t.Helper()
		if err != nil {
			t.Fatal(err)
		}
	}
	dir := t.TempDir()
	id, err := metadata.OpenIdentity(dir, 1)
	must(err)
	l, err := net.Listen("tcp", "127.0.0.1:0")
	must(err)
	peers, err := transport.New(transport.Config{Local: metadata.ServerAddress(1), ClusterID: id.ClusterID, Listener: l,
		Resolve: func(raft.ServerAddress) (string, error) { return l.Addr().String(), nil }})
	must(err)
	t.Cleanup(func() { must(peers.Close()) })
	n, err := metadata.Open(metadata.Config{Dir: filepath.Join(dir, "metadata"), Identity: id, Transport: peers,
		Stable: raft.NewInmemStore(), Logger: hclog.NewNullLogger(),
		Timing: metadata.Timing{Heartbeat: 100 * time.Millisecond}})
	must(err)
	t.Cleanup(func() { must(n.Close()) })
	_, err = n.TryBootstrap(t.Context(), 1,
		[]metadata.Candidate{{ID: 1, Incarnation: id.Incarnation(), Expect: 1, Set: []api.BrokerID{1}}})
	must(err)
	return n
}

// Programs written for earlier releases read the maps of the State in their plans.
func TestChangeByFillsState(t *testing.T) {
	r := New(Config{Metadata: singleNode(t)})
	defer r.Close()
	set := map[string]string{metadata.ShareReset: metadata.ShareEarliest}
	if _, err := r.Metadata.Propose(t.Context(), &metadata.AlterGroup{Group: "g", Set: set}); err != nil {
		t.Fatal(err)
	}
	var seen *metadata.State
	err := r.ChangeBy(t.Context(), func(s *metadata.State) (metadata.Command, error) {
		seen = s
		return nil, nil
	})
	if err != nil || seen.Topics == nil || seen.GroupSettings["g"] == nil {
		t.Errorf("the plan saw %+v, error %v", seen, err)
	}
}

// failingPeers fails the calls with its errors, one after the other.
type failingPeers struct {
	calls.Peers
	errs []error
}

func (p *failingPeers) Call(context.Context, raft.ServerAddress, transport.Method, []byte) ([]byte, error) {
	err := p.errs[0]
	p.errs = p.errs[1:]
	return nil, err
}

func TestSyncIsRepeatedOnceAfterLostConnection(t *testing.T) {
	for _, errs := range [][]error{
		{transport.ErrUnreachable},
		{transport.ErrConnLost, transport.ErrUnreachable},
		{transport.ErrConnLost, transport.ErrConnLost},
	} {
		peers := &failingPeers{errs: errs}
		r := &Router{Config: Config{Peers: peers}}
		_, err := r.syncAt(t.Context(), 2)
		if !errors.Is(err, errs[len(errs)-1]) || len(peers.errs) > 0 {
			t.Errorf("with the errors %v: got %v, and %d calls too few", errs, err, len(peers.errs))
		}
	}
}
