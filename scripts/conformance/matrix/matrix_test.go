package matrix

import (
	"context"
	"flag"
	"fmt"
	"regexp"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/flotilla-log/flotilla/scripts/procs/clienttest"
)

var (
	brokerBinary = flag.String("flotilla", clienttest.Built("flotilla"), "the broker binary")
	olderBinary  = flag.String("from", "", "the binary that the upgrade begins with; empty: this tree at -from-level")
	protocols    = flag.String("protocols", "", "a regular expression that selects protocols by name")
	giveUpAfter  = flag.Duration("patience", patience, "how long a step may take, with all its retries")
)

// operation is something that happens to a cluster.
type operation struct {
	name        string
	description string // for the manual
	run         func(*trial)
}

// operations begins with the slow ones, so that parallel tests end at about the same time.
var operations = []operation{
	{"Upgrade", "All state that the previous release has is created first. The brokers are upgraded one at a " +
		"time, with the state verified while they differ and after the upgrade is complete.", upgrade},
	{"Switchover", "A second cluster mirrors all topics and users, and is promoted with `--switchover`. Clients use " +
		"it, and then use the first cluster again after a switchover in the other direction.", switchOver},
	{"Failover", "A second cluster mirrors all topics and users, and catches up. The first cluster is killed, and the " +
		"second is promoted with `--force`.", failOver},
	{"Frozen leader", "One broker leads all partitions and gets SIGSTOP. Clients use another broker at once. The " +
		"state is verified again through the first broker after it has resumed.", freezeLeader},
	{"Broker down", "One of three brokers stops before any state exists. Clients create all state and use it, and " +
		"every topic must have three replicas. The broker returns, another one stops, and the state is verified again.",
		brokerDown},
	{"Set aside", "One of three brokers is set aside before any state exists. Clients create all state and use it, " +
		"and every topic must have three replicas.", setAside},
	{"Move", "Every partition moves a replica and its leadership to a new broker, and the old leader stops.", move},
	{"Restart", "All brokers shut down, and start again.", restart},
	{"Kill", "All brokers get SIGKILL, and start again.", kill},
	{"Recover", "Two of three brokers lose their disks, and `cluster recover` continues with the third, which has " +
		"all that was acknowledged.", recoverQuorum},
	{"Add partitions", "Each topic gets two more partitions.", addPartitions},
	{"Recreate", "Each topic is deleted, and its state is created again under the same names. No old message may " +
		"appear, and no old position may skip a new message.", recreate},
	{"Restore a cluster", "A new cluster starts from a backup.", restoreCluster},
	{"Restore a topic", "Each topic is deleted, and restored from a backup under its own name.", restoreTopics},
	{"Revoke", "The user loses all ACLs while producers and consumers are connected. Neither these nor new clients " +
		"may write or read. The state must be intact when the ACLs return.", revoke},
	{"Delete the tenant", "The state belongs to a tenant, which is deleted while its clients are connected, and then " +
		"created again. The old clients may not write or read, and the new tenant may find no old state.", deleteTenant},
}

func TestMatrix(t *testing.T) {
	for _, op := range operations {
		t.Run(op.name, func(t *testing.T) {
			t.Parallel()
			tr := &trial{site: newSite(t), operation: op.name, states: selectedStates(), failures: map[string]error{}}
			op.run(tr)
			tr.report()
		})
	}
}

func allStates() (states []*state) {
	for _, p := range probes {
		states = append(states, p.instantiate()...)
	}
	return states
}

func selectedStates() []*state {
	selected := regexp.MustCompile("(?i)" + *protocols)
	return slices.DeleteFunc(allStates(), func(st *state) bool { return !selected.MatchString(st.protocol) })
}

func (p probe) instantiate() []*state {
	states := p.states()
	for _, st := range states {
		st.protocol = p.protocol
	}
	return states
}

// trial is one operation with all probes.
type trial struct {
	*site
	operation string
	states    []*state
	failures  map[string]error // the first of each state, by its String
}

// begin starts a cluster, and creates all states as an ordinary user.
func (tr *trial) begin(program string) endpoint {
	return tr.beginOn(tr.start(program))
}

func (tr *trial) beginOn(c *cluster) endpoint {
	c.configure()
	e := endpoint{cluster: c, login: c.addUser(tr.newLogin("app", "app"))}
	tr.create(e)
	return e
}

// each runs a step for all states at once. A state that has failed takes no further steps.
func (tr *trial) each(step string, f func(context.Context, *state) error) {
	start := time.Now()
	errs, took := make([]error, len(tr.states)), make([]time.Duration, len(tr.states))
	var wg sync.WaitGroup
	for i, st := range tr.states {
		if tr.failures[st.String()] == nil {
			wg.Go(func() {
				errs[i] = f(retries.step(tr.t.Context(), tr.t.Name(), step, st.String()), st)
				took[i] = time.Since(start)
			})
		}
	}
	wg.Wait()
	for i, err := range errs {
		if err != nil {
			tr.failures[tr.states[i].String()] = fmt.Errorf("%s: %w", step, err)
		}
	}
	slowest := slices.Index(took, slices.Max(took))
	tr.t.Logf("%s took %.1f s; the slowest was %s", step, took[slowest].Seconds(), tr.states[slowest])
}

func (tr *trial) create(e endpoint) {
	tr.each("creating", func(ctx context.Context, st *state) error { return st.create(ctx, e) })
}

// verify requires each state to be intact, or to show the loss that its exception lists.
func (tr *trial) verify(e endpoint) {
	tr.each("verifying", func(ctx context.Context, st *state) error {
		listed := exceptionFor(tr.operation, st)
		if st.backlog != nil {
			st.backlog.listedLoss = listed.loss
		}
		return e.attempts(ctx, func(ctx context.Context) error {
			switch err := st.verify(ctx, e); {
			case listed.loss == "":
				return err
			case err == nil:
				return permanent{fmt.Errorf("the state is intact, but an exception lists the loss %q", listed.loss)}
			default:
				return unless(listed.loss, err)
			}
		})
	})
}

// refill gives each backlog new pending messages, for a further round of verification.
func (tr *trial) refill(e endpoint) {
	tr.each("sending", func(ctx context.Context, st *state) error {
		if st.backlog == nil {
			return nil
		}
		return e.eventually(ctx, st.backlog.add)
	})
}

// checkRefusal compares the broker's answer to an operation on a state with the exception for that state.
func (tr *trial) checkRefusal(st *state, err error) error {
	want := exceptionFor(tr.operation, st).refusal
	switch {
	case want == "":
		return err
	case err == nil:
		return fmt.Errorf("the operation was accepted, but an exception lists the refusal %q", want)
	}
	return unless(want, err)
}

// report has a subtest for each cell.
func (tr *trial) report() {
	for _, p := range probes {
		if !slices.ContainsFunc(tr.states, func(st *state) bool { return st.protocol == p.protocol }) {
			continue
		}
		tr.t.Run(strings.ReplaceAll(p.protocol, "/", ""), func(t *testing.T) {
			for _, st := range tr.states {
				if err := tr.failures[st.String()]; err != nil && st.protocol == p.protocol {
					t.Errorf("%s: %v", st.name, err)
				}
			}
		})
	}
}
