package sim

import (
	"context"
	"errors"
	"fmt"
	"math/rand/v2"
	"slices"
	"sync"
	"time"

	"github.com/flotilla-log/flotilla/broker/api"
	"github.com/flotilla-log/flotilla/broker/internal/streamsgroup"
	"github.com/flotilla-log/flotilla/client"
)

const (
	// The workload creates the changelog itself, because that is otherwise the task of the Kafka listener.
	streamsGroupName, streamsInput, streamsChangelog = "application", "application-input", "application-changelog"
	streamsTasks, streamsThreads                     = 3, 4
)

// streamsGroupWork has the threads of a stream processing application join, leave and crash. It checks that:
//
//  1. no thread gets an active task from a member epoch below that of an earlier owner, nor two threads from one epoch;
//  2. a thread gets an active task only after its last owner has given it up or has been removed from the group;
//  3. after the faults, each task runs once and has one standby.
type streamsGroupWork struct {
	mu      sync.Mutex
	threads [streamsThreads]streamsThread
	grants  map[streamsgroup.Task]taskGrant // the latest of each task
	calm    bool
	broken  error
}

type streamsThread struct {
	id    string
	epoch int32
	tasks streamsgroup.Assignment
	heard time.Time // when the last heartbeat that was answered began
}

type taskGrant struct {
	member string
	epoch  int32
}

// streamsSession is the session timeout. A thread that was not heard for so long may have been removed.
const streamsSession = 6 * time.Second

func streamsGroupFaults(name string) Plan {
	const coordinator = "group:" + streamsGroupName
	p := scenario(name, slow,
		Step{At: 1500 * milli, Fault: "isolate-peers", Victim: coordinator, For: 1500 * milli},
		Step{At: 4000 * milli, Fault: "slow-power", Victim: coordinator, For: 600 * milli, Amount: 60},
		Step{At: 6000 * milli, Fault: "power-all", For: 100 * milli},
		Step{At: 9000 * milli, Fault: "wipe", Victim: coordinator, For: 100 * milli})
	p.StreamsGroup, p.Pace, p.Absent = true, 40*milli, allWork
	p.MustCheck = []string{"assigned active tasks"}
	return p
}

// coordinatorOf returns api.NoBroker if the group has no coordinator at the moment.
func (r *run) coordinatorOf(group string) api.BrokerID {
	b, err := r.streamBroker(0)
	if err != nil {
		return api.NoBroker
	}
	ctx, cancel := context.WithTimeout(r.work.ctx, 100*milli)
	defer cancel()
	found, err := b.FindCoordinator(ctx, group)
	if err != nil {
		return api.NoBroker
	}
	return found.ID
}

func (r *run) startStreamsGroup() error {
	if !r.plan.StreamsGroup {
		return nil
	}
	for _, name := range []string{streamsInput, streamsChangelog} {
		spec := client.TopicSpec{Name: name, Partitions: streamsTasks, ReplicationFactor: 3}
		if _, err := r.work.client.Admin().CreateTopic(r.work.ctx, spec); err != nil {
			return err
		}
	}
	b, err := r.streamBroker(0)
	if err != nil {
		return err
	}
	err = b.AlterGroup(r.work.ctx, api.AlterGroupRequest{Group: streamsGroupName, Set: map[string]string{
		"streams.session.timeout.ms": fmt.Sprint(streamsSession.Milliseconds()), "streams.num.standby.replicas": "1",
		"streams.initial.rebalance.delay.ms": "300"}})
	if err != nil {
		return err
	}
	r.application.grants = map[streamsgroup.Task]taskGrant{}
	for i := range streamsThreads {
		rng := rand.New(rand.NewPCG(r.plan.Seed, 1071+uint64(i)))
		r.work.wg.Go(func() {
			for n := 0; r.work.taper(100*milli, n/2) == nil; n++ {
				r.beatStreams(i, rng)
			}
		})
	}
	return nil
}

// beatStreams sends a thread's next heartbeat to one broker after the other, until a coordinator answers.
func (r *run) beatStreams(i int, rng *rand.Rand) {
	w := &r.application
	req, began := w.request(i, rng), time.Now()
	ctx, cancel := context.WithTimeout(r.work.ctx, 2*time.Second)
	defer cancel()
	for n, first := 0, rng.IntN(3); n < len(r.c.Members()); n++ {
		b, err := r.streamBroker(first + n)
		if err != nil {
			return
		}
		reply, err := streamsgroup.Beat(ctx, b, req)
		if err == nil {
			r.checked("assigned active tasks", w.take(i, reply, began))
			return
		}
		if code := api.CodeOf(err); code == api.CodeUnknownMember || code == api.CodeFencedMemberEpoch {
			w.take(i, streamsgroup.Reply{Assignment: &streamsgroup.Assignment{}}, began)
			return
		}
	}
}

// request sometimes has the thread leave, or crash and start again as a new member.
func (w *streamsGroupWork) request(i int, rng *rand.Rand) streamsgroup.Heartbeat {
	w.mu.Lock()
	defer w.mu.Unlock()
	t, chance := &w.threads[i], rng.IntN(200)
	if t.id == "" || chance == 0 && !w.calm {
		*t = streamsThread{id: fmt.Sprint(i, "-", rng.Uint32())}
	}
	req := streamsgroup.Heartbeat{RebalanceTimeout: time.Hour, Owned: new(t.tasks),
		MemberRef: api.MemberRef{Group: streamsGroupName, MemberID: t.id, Generation: t.epoch}}
	if t.epoch == 0 {
		req.Process = new(fmt.Sprint(i % 3))
		req.Topology = &streamsgroup.Topology{Subtopologies: []streamsgroup.Subtopology{{ID: "0",
			Sources: []string{streamsInput}, Changelogs: []streamsgroup.InternalTopic{{Name: streamsChangelog}}}}}
	} else if chance < 12 && !w.calm {
		req.Generation = -1
		*t = streamsThread{id: t.id}
	}
	return req
}

// take applies a reply, and returns how many active tasks the thread has gained.
func (w *streamsGroupWork) take(i int, reply streamsgroup.Reply, began time.Time) (gained int) {
	w.mu.Lock()
	defer w.mu.Unlock()
	t := &w.threads[i]
	t.epoch, t.heard = max(reply.Epoch, 0), began
	if reply.Assignment == nil {
		return 0
	}
	for _, task := range reply.Assignment.Active {
		if !slices.Contains(t.tasks.Active, task) && time.Since(began) < streamsSession {
			w.grant(t, task)
			gained++
		}
	}
	t.tasks = *reply.Assignment
	return gained
}

func (w *streamsGroupWork) grant(t *streamsThread, task streamsgroup.Task) {
	if last := w.grants[task]; last.member != t.id && last.epoch >= t.epoch {
		w.broken = fmt.Errorf("%s got %v in epoch %d, after %s in epoch %d", t.id, task, t.epoch, last.member, last.epoch)
	}
	w.grants[task] = taskGrant{t.id, t.epoch}
	for _, other := range w.threads {
		if other.id != t.id && slices.Contains(other.tasks.Active, task) && time.Since(other.heard) < streamsSession {
			w.broken = fmt.Errorf("%s got %v while %s was running it", t.id, task, other.id)
		}
	}
}

func (r *run) endStreamsGroup() error {
	if !r.plan.StreamsGroup {
		return nil
	}
	w := &r.application
	err := r.eventually(healthyWithin, func(context.Context) error { return w.settle() })
	w.mu.Lock()
	defer w.mu.Unlock()
	return errors.Join(w.broken, err)
}

// settle ends the threads' own faults, and returns nil once all tasks run.
func (w *streamsGroupWork) settle() error {
	w.mu.Lock()
	defer w.mu.Unlock()
	w.calm = true
	active, standby := 0, 0
	for _, t := range w.threads {
		active, standby = active+len(t.tasks.Active), standby+len(t.tasks.Standby)
	}
	if active != streamsTasks || standby != streamsTasks {
		return fmt.Errorf("the threads have %d active and %d standby tasks: %+v", active, standby, w.threads)
	}
	return nil
}
