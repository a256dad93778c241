package sim

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"sync"
	"time"

	"github.com/flotilla-log/flotilla/broker/api"
)

// In a plan with Owners, a client of each sick broker owns one of everything that is exclusive. When the fault has
// begun, rivals at another broker keep asking for the same. No rival may succeed before the owner has been told, unless
// the owner's broker is down.

const (
	checkedOwners = "changes of owner"
	// toldWithin is the time for which news of a disconnection may be on its way to the owner.
	toldWithin = 100 * milli
)

// exclusive is a kind of thing that has one owner.
type exclusive struct {
	kind string
	// topic and queue say that the leader of such a thing decides about the owner. The owner's broker leads it. A
	// queue's consumers need not be at its leader, so the rival's broker leads a second one.
	topic, queue bool
	// resumes says that the rival counts as the owner itself, which has connected again. It need not wait.
	resumes bool
	// take returns when the client owns the thing. lost then waits until it is told otherwise. ctx ends the client.
	take func(c contender, ctx context.Context) (lost func(), err error)
}

// contender is a client that wants a thing.
type contender struct {
	r    *run
	at   *Node
	name string
}

// contest is one thing with its owner and its rival.
type contest struct {
	exclusive
	owner, rival contender
	told, taken  chan struct{}
}

func (c *contest) String() string {
	return fmt.Sprintf("the %s %s of broker %d", c.kind, c.owner.name, c.owner.at.ID)
}

// contests are those of one fault. stop ends their goroutines.
type contests struct {
	r      *run
	all    []*contest
	ctx    context.Context
	cancel context.CancelFunc
	wg     sync.WaitGroup
}

func (r *run) newContests() *contests {
	cs := &contests{r: r}
	cs.ctx, cs.cancel = context.WithCancel(context.Background())
	return cs
}

func (cs *contests) stop() {
	cs.cancel()
	cs.wg.Wait()
}

// own gives each sick broker its owners.
func (cs *contests) own(prefix string, sick []*Node) error {
	members := cs.r.c.Members()
	healthy := slices.IndexFunc(members, func(n *Node) bool { return !slices.Contains(sick, n) })
	if !cs.r.plan.Owners || healthy < 0 {
		return nil
	}
	rival := members[healthy]
	for _, owner := range sick {
		for _, x := range exclusives {
			for _, leader := range append([]*Node{owner}, when(x.queue, []*Node{rival})...) {
				name := fmt.Sprintf("%s-owned-%d-led-by-%d", prefix, len(cs.all), leader.ID)
				c := &contest{exclusive: x, owner: contender{cs.r, owner, name}, rival: contender{cs.r, rival, name},
					told: make(chan struct{}), taken: make(chan struct{})}
				if err := cs.add(c, leader); err != nil {
					return fmt.Errorf("%s: %w", c, err)
				}
			}
		}
	}
	return nil
}

func (cs *contests) add(c *contest, leader *Node) error {
	if c.topic || c.queue {
		replicas := []api.BrokerID{leader.ID}
		for _, n := range slices.Concat([]*Node{c.owner.at, c.rival.at}, cs.r.c.Members()) {
			if len(replicas) < 3 && !slices.Contains(replicas, n.ID) {
				replicas = append(replicas, n.ID)
			}
		}
		settings := map[string]string{"queue": fmt.Sprint(c.queue)}
		if err := cs.r.createPlaced(c.owner.name, [][]api.BrokerID{replicas}, settings); err != nil {
			return err
		}
	}
	var lost func()
	err := cs.r.eventually(groupWithin, func(context.Context) (err error) { // a new topic has no leader at first
		lost, err = c.take(c.owner, cs.ctx)
		return err
	})
	if err != nil {
		return err
	}
	cs.all = append(cs.all, c)
	cs.wg.Go(func() {
		lost()
		close(c.told)
	})
	return nil
}

// compete starts the rivals.
func (cs *contests) compete() {
	for _, c := range cs.all {
		cs.wg.Go(func() {
			for sleep(cs.ctx, retryPause) == nil {
				if cs.challenge(c) {
					return
				}
			}
		})
	}
}

// challenge is one attempt of a rival.
func (cs *contests) challenge(c *contest) (taken bool) {
	ctx, cancel := context.WithCancel(cs.ctx)
	defer cancel()
	if _, err := c.take(c.rival, ctx); err != nil {
		return false
	}
	close(c.taken)
	cs.r.logf("a rival has %s", c)
	cs.r.checked(checkedOwners, 1)
	select {
	case <-c.told:
	case <-time.After(toldWithin):
		if !c.resumes && c.owner.at.serving() != nil {
			cs.r.problem("two clients own %s", c)
		}
	}
	return true
}

// allTaken returns an error for each thing that its rival does not have.
func (cs *contests) allTaken() (err error) {
	for _, c := range cs.all {
		select {
		case <-c.taken:
		default:
			err = errors.Join(err, fmt.Errorf("no rival has got %s", c))
		}
	}
	return err
}
