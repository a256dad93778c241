package txn

import (
	"context"
	"errors"
	"slices"
	"strconv"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/flotilla-log/flotilla/broker/api"
	"github.com/flotilla-log/flotilla/broker/internal/base/calloption"
	"github.com/flotilla-log/flotilla/broker/service"
)

// cluster is coordinators of one partition that share a log, on a virtual clock. It writes markers into a list.
type cluster struct {
	t *testing.T

	mu      sync.Mutex
	log     []entry
	term    uint64
	nodes   []*node
	leader  *node
	ids     int64
	markers []Marker
	stuck   string // the topic without a leader
}

type entry struct {
	cmd []byte
	at  time.Time
}

// node is one broker with its replica of the coordinator partition.
type node struct {
	*cluster
	machine *Machine
	applied int
	slow    chan struct{} // proposals wait until it is closed; nil: they do not
	*Coordinator
}

func newCluster(t *testing.T) *cluster { return &cluster{t: t, ids: 100} }

// follow adds a broker, which replays the log and goes on with it.
func (cl *cluster) follow() *node {
	n := &node{cluster: cl, machine: NewMachine(nil)}
	c, err := NewCoordinator(Config{Partition: n, Machine: n.machine, NewProducerID: n.newID, Mark: n.mark})
	if err != nil {
		cl.t.Fatal(err)
	}
	n.Coordinator = c
	cl.mu.Lock()
	defer cl.mu.Unlock()
	cl.nodes = append(cl.nodes, n)
	n.applyAll()
	return n
}

// lead fails over to a new broker.
func (cl *cluster) lead() *node { return cl.follow().takeOver() }

func (n *node) takeOver() *node {
	cl := n.cluster
	cl.mu.Lock()
	old := cl.leader
	cl.leader = n
	cl.term++
	cl.mu.Unlock()
	if old != nil {
		old.LeaderStop()
	}
	if err := n.LeaderStart(); err != nil {
		cl.t.Fatal(err)
	}
	return n
}

var _ service.Partition = (*node)(nil)

func (n *node) Name() string { return "__consumer_offsets/0" }

func (n *node) Term() uint64 {
	n.mu.Lock()
	defer n.mu.Unlock()
	if n.leader != n {
		return 0
	}
	return n.term
}

func (n *node) Propose(_ context.Context, cmd []byte) (any, error) {
	if n.slow != nil {
		<-n.slow
	}
	n.mu.Lock()
	defer n.mu.Unlock()
	if n.leader != n {
		return nil, api.Errorf(api.CodeNotLeader, "not the leader")
	}
	n.log = append(n.log, entry{cmd, time.Now()})
	var res any
	for _, other := range n.nodes {
		if last := other.applyAll(); other == n {
			res = last
		}
	}
	return res, nil
}

func (n *node) applyAll() (last any) {
	for ; n.applied < len(n.log); n.applied++ {
		last = n.machine.Apply(n.log[n.applied].cmd, n.log[n.applied].at, 1)
	}
	return last
}

func (n *node) newID(context.Context) (int64, error) {
	n.mu.Lock()
	defer n.mu.Unlock()
	n.ids++
	return n.ids - 1, nil
}

// mark writes all markers but those for the topic without a leader. Those it tries again every second.
func (n *node) mark(ctx context.Context, markers []Marker) error {
	for left := n.tryMark(markers); len(left) > 0; left = n.tryMark(left) {
		select {
		case <-ctx.Done():
			return ctx.Err()
		case <-time.After(time.Second):
		}
	}
	return nil
}

// tryMark checks that the decision can be read from the log already.
func (n *node) tryMark(markers []Marker) (left []Marker) {
	n.mu.Lock()
	defer n.mu.Unlock()
	replica := NewMachine(nil)
	for _, e := range n.log {
		replica.Apply(e.cmd, e.at, 1)
	}
	for _, m := range markers {
		if p := replica.producers["x"]; p.number == m.Number && (!p.state.preparing() || p.state.committed() != m.Commit) {
			n.t.Errorf("a marker is written before its decision: %+v, %v", m, p.state)
		}
		if m.Topic == n.stuck {
			left = append(left, m)
			continue
		}
		n.markers = append(n.markers, m)
	}
	return left
}

func (cl *cluster) written() []Marker {
	cl.mu.Lock()
	defer cl.mu.Unlock()
	return slices.Clone(cl.markers)
}

func parts(topics ...string) (out []Participant) {
	for _, name := range topics {
		out = append(out, Participant{TopicPartition: api.TopicPartition{Topic: name}, ID: 1})
	}
	return out
}

func (n *node) init() api.TransactionRef {
	n.t.Helper()
	id, err := n.Init(n.t.Context(), api.InitTransactionsRequest{TransactionalID: "x", Timeout: time.Minute})
	if err != nil {
		n.t.Fatal(err)
	}
	return api.TransactionRef{TransactionalID: "x", Producer: id}
}

func (n *node) register(ref api.TransactionRef, topics ...string) {
	n.t.Helper()
	if _, err := n.Register(n.t.Context(), ref, parts(topics...)); err != nil {
		n.t.Fatal(err)
	}
}

// state is where the transactional ID stands when nothing is on its way any more.
func (n *node) state() (s State) {
	synctest.Wait()
	n.machine.view("x", func(p *producer) { s = p.state })
	return s
}

func commit(ref api.TransactionRef) api.EndTransactionRequest {
	return api.EndTransactionRequest{TransactionRef: ref, Commit: true, NextEpoch: true}
}

func wantCode(t *testing.T, err error, code api.Code) {
	t.Helper()
	if err == nil || api.CodeOf(err) != code {
		t.Fatalf("have %v, want %v", err, code)
	}
}

func TestCommit(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		n := newCluster(t).lead()
		defer n.LeaderStop()
		ref := n.init()
		n.register(ref, "a", "b")
		next, err := n.End(t.Context(), commit(ref))
		if err != nil || next.Epoch != 1 {
			t.Fatalf("%+v, %v", next, err)
		}
		want := Marker{Participant: parts("a")[0], ProducerID: 100, Epoch: 1, Commit: true, CoordinatorEpoch: 1, Number: 1}
		if got := n.written(); len(got) != 2 || got[0] != want || got[1].Topic != "b" {
			t.Fatalf("markers %+v", got)
		}
	})
}

// TestStuckPartition: one partition without a leader holds up neither the answer nor the other markers.
func TestStuckPartition(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		n := newCluster(t).lead()
		defer n.LeaderStop()
		ref := n.init()
		n.register(ref, "a", "b")
		n.mu.Lock()
		n.stuck = "a"
		n.mu.Unlock()
		begin := time.Now()
		next, err := n.End(t.Context(), commit(ref))
		if err != nil || time.Since(begin) > patience {
			t.Fatalf("after %v: %v", time.Since(begin), err)
		}
		ref.Producer = next
		if _, err := n.Register(t.Context(), ref, parts("c")); api.CodeOf(err) != api.CodeConcurrentTransactions {
			t.Fatalf("the next transaction: %v", err)
		}
		if got := n.written(); len(got) != 1 || got[0].Topic != "b" {
			t.Fatalf("markers %+v", got)
		}
		n.mu.Lock()
		n.stuck = ""
		n.mu.Unlock()
		time.Sleep(time.Second)
		n.register(ref, "c")
	})
}

// TestPromptEnd: the answer waits for the decision and for no marker. The markers are written all the same.
func TestPromptEnd(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		n := newCluster(t).lead()
		defer n.LeaderStop()
		ref := n.init()
		n.register(ref, "a", "b")
		n.mu.Lock()
		n.stuck = "a"
		n.mu.Unlock()
		req, begin := commit(ref), time.Now()
		req.Prompt = true
		if _, err := n.End(t.Context(), req); err != nil || time.Since(begin) > 0 || n.state() != PrepareCommit {
			t.Fatalf("%v after %v: %v", n.state(), time.Since(begin), err)
		}
		synctest.Wait()
		if got := n.written(); len(got) != 1 || got[0].Topic != "b" {
			t.Fatalf("markers %+v", got)
		}
	})
}

// TestFailoverCarriesOn: a decision is irrevocable, whoever coordinates; and a timeout goes on from the transaction's
// beginning, whatever time the new coordinator has.
func TestFailoverCarriesOn(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		cl := newCluster(t)
		cl.stuck = "a"
		n := cl.lead()
		ref := n.init()
		n.register(ref, "a")
		next, err := n.End(t.Context(), commit(ref))
		if err != nil {
			t.Fatal(err)
		}
		cl.mu.Lock()
		cl.stuck = ""
		cl.mu.Unlock()
		old := n
		n = cl.lead()
		synctest.Wait()
		if got := cl.written(); len(got) != 1 || !got[0].Commit || got[0].CoordinatorEpoch != 2 ||
			n.state() != CompleteCommit {
			t.Fatalf("markers %+v, state %v", got, n.state())
		}
		_, err = old.Register(t.Context(), ref, parts("a"))
		wantCode(t, err, api.CodeNotCoordinator)

		follower := cl.follow()
		follower.now = func() time.Time { return time.Now().Add(time.Hour) }
		ref.Producer = next
		n.register(ref, "a")
		time.Sleep(40 * time.Second)
		n = follower.takeOver()
		defer n.LeaderStop()
		time.Sleep(19 * time.Second)
		if n.state() != Ongoing {
			t.Fatalf("%v before the timeout", n.state())
		}
		time.Sleep(2 * time.Second)
		if got := cl.written(); n.state() != CompleteAbort || got[len(got)-1].Commit {
			t.Fatalf("%v after the timeout, markers %+v", n.state(), got)
		}
	})
}

// TestTakeOver: a new producer does not see what the old one left open.
func TestTakeOver(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		n := newCluster(t).lead()
		defer n.LeaderStop()
		old := n.init()
		n.register(old, "a")
		ref := n.init()
		if got := n.written(); len(got) != 1 || got[0].Commit || ref.Producer.Epoch != 2 {
			t.Fatalf("markers %+v, then %+v", got, ref)
		}
		_, err := n.End(t.Context(), commit(old))
		wantCode(t, err, api.CodeProducerFenced)
	})
}

// TestAbortBehindCommit: an operator is not told that a transaction is aborted if its commit was quicker.
func TestAbortBehindCommit(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		n := newCluster(t).lead()
		defer n.LeaderStop()
		ref := n.init()
		n.register(ref, "a")
		synctest.Wait()
		n.slow = make(chan struct{})
		committed, aborted := make(chan error, 1), make(chan error, 1)
		go func() { _, err := n.End(t.Context(), commit(ref)); committed <- err }()
		synctest.Wait()
		go func() { aborted <- n.Abort(t.Context(), "x") }()
		synctest.Wait()
		close(n.slow)
		if err := <-committed; err != nil || n.state() != CompleteCommit {
			t.Fatalf("%v, and the transaction is %v", err, n.state())
		}
		wantCode(t, <-aborted, api.CodeInvalidTransactionState)
	})
}

func TestTimeoutsAreLimited(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		n := newCluster(t).lead()
		defer n.LeaderStop()
		for _, timeout := range []time.Duration{0, -time.Second, 15*time.Minute + time.Millisecond} {
			_, err := n.Init(t.Context(), api.InitTransactionsRequest{TransactionalID: "x", Timeout: timeout})
			wantCode(t, err, api.CodeInvalidTransactionTimeout)
		}
	})
}

// TestLateEnd: what an old client sent by a connection that it has given up does not end its next transaction.
func TestLateEnd(t *testing.T) {
	for name, meanwhile := range map[string]func(*node){"same term": func(*node) {},
		"next term": func(n *node) { n.takeOver() }} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				n := newCluster(t).lead()
				defer n.LeaderStop()
				ref, late := n.endTwice()
				n.register(ref, "a")
				meanwhile(n)
				if _, err := n.End(t.Context(), late); !errors.Is(err, api.ErrOldConnection) || n.state() != Ongoing {
					t.Fatalf("%v, and the transaction is %v", err, n.state())
				}
				late.Connection = api.NextConnection() // the same client again, or another process
				if _, err := n.End(t.Context(), late); err != nil || n.state() != CompleteCommit {
					t.Fatalf("%v, and the transaction is %v", err, n.state())
				}
			})
		})
	}
}

// A client that still waits is believed after a move, but not if the transaction has used a newer connection since.
func TestEndOfAWaitingClient(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		n := newCluster(t).lead()
		defer n.LeaderStop()
		ref, end := n.endTwice()
		n.register(ref, "a")
		ctx := calloption.WithWaitingClient(t.Context())
		if _, err := n.End(ctx, end); !errors.Is(err, api.ErrOldConnection) {
			t.Fatalf("in the same term: %v", err)
		}
		n.takeOver()
		if _, err := n.End(ctx, end); err != nil || n.state() != CompleteCommit {
			t.Fatalf("%v, and the transaction is %v", err, n.state())
		}
	})
}

// endTwice has an old client commit a transaction by a second connection. late is its request on the first one.
func (n *node) endTwice() (ref api.TransactionRef, late api.EndTransactionRequest) {
	ref = n.init()
	ref.Connection = api.NextConnection()
	n.register(ref, "a")
	late = api.EndTransactionRequest{TransactionRef: ref, Commit: true}
	ref.Connection = api.NextConnection()
	if _, err := n.End(n.t.Context(), api.EndTransactionRequest{TransactionRef: ref, Commit: true}); err != nil {
		n.t.Fatal(err)
	}
	return ref, late
}

// TestLateEndWaitsForMarkers: so does the beginning of the next transaction, and either may go first afterwards.
func TestLateEndWaitsForMarkers(t *testing.T) {
	for range 20 {
		synctest.Test(t, func(t *testing.T) {
			cl := newCluster(t)
			cl.stuck = "a"
			n := cl.lead()
			defer n.LeaderStop()
			ref, late := n.endTwice()
			cl.mu.Lock()
			cl.stuck = ""
			cl.mu.Unlock()
			// Virtual time passes until the next try of the markers is nearer than the patience of both requests.
			time.Sleep(time.Second - patience - patience/2)
			answered := make(chan error)
			go func() { _, err := n.End(t.Context(), late); answered <- err }()
			synctest.Wait()
			n.register(ref, "b")
			if err := <-answered; n.state() != Ongoing {
				t.Fatalf("the late request ended with %v, and the next transaction is %v", err, n.state())
			}
		})
	}
}

func TestVerify(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		n := newCluster(t).lead()
		defer n.LeaderStop()
		ref := n.init()
		n.register(ref, "a")
		if reg, err := n.Verify(ref, parts("a")); err != nil || reg.Number != 1 || reg.CoordinatorEpoch != 1 {
			t.Fatalf("%+v, %v", reg, err)
		}
		_, err := n.Verify(ref, parts("a", "b"))
		wantCode(t, err, api.CodeTransactionAbortable)
		ref.Producer.Epoch++
		_, err = n.Verify(ref, parts("a"))
		wantCode(t, err, api.CodeProducerFenced)
	})
}

func TestUnusedIDsAreForgotten(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		n := newCluster(t).lead()
		defer n.LeaderStop()
		n.init()
		time.Sleep(7*24*time.Hour + forgetEvery + time.Second)
		n.machine.view("x", func(p *producer) {
			if p != nil {
				t.Fatal("it is still there")
			}
		})
	})
}

func TestShortRetentionIsHonoured(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		n := newCluster(t).follow()
		n.settings.Retention = time.Minute
		n.takeOver()
		defer n.LeaderStop()
		n.init()
		<-time.After(2*time.Minute + time.Second) // on the virtual clock
		n.machine.view("x", func(p *producer) {
			if p != nil {
				t.Error("the ID is still there after twice its retention")
			}
		})
	})
}

// TestManyIDs: IDs that are used once take no room from the transactions of others, and are forgotten early.
func TestManyIDs(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		n := newCluster(t).follow()
		n.settings.StateBytesMax = 16 << 10
		n.takeOver()
		defer n.LeaderStop()
		another := func(id string) error {
			_, err := n.Init(t.Context(), api.InitTransactionsRequest{TransactionalID: id, Timeout: time.Minute})
			return err
		}
		n.init()
		for i := range 100 {
			if another(strconv.Itoa(i)) != nil {
				break
			}
		}
		time.Sleep(55 * time.Minute) // on the virtual clock
		wantCode(t, another("new"), api.CodeStorageFull)
		ref := n.init()
		n.register(ref, "a", "b", "c", "d", "e", "f")
		time.Sleep(2 * forgetEvery)
		if err := another("new"); err != nil {
			t.Fatal(err)
		}
		if again := n.init(); again.Producer.ID != ref.Producer.ID {
			t.Errorf("an ID that was used lately is forgotten: %+v became %+v", ref, again)
		}
	})
}
