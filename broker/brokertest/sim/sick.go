package sim

import (
	"errors"
	"fmt"
	"math/rand/v2"
	"net"
	"slices"
	"time"

	"github.com/flotilla-log/flotilla/broker"
)

// A plan with Sick has lasting faults, one after the other, on brokers with the default timings. For each fault:
//
//  1. Probers of each protocol connect to each broker, and the fault begins in the middle of their requests.
//  2. No round of a prober may take longer than the fault's limit.
//  3. The status of every broker must name the sick part.
//  4. New clients, which try a sick broker first, must be served within the same limit.
//  5. The fault ends. Without an operator, all brokers must become ready and lead again, while the limit still holds.

// Keys of Result.Checked.
const (
	checkedRounds   = "rounds of probers"
	checkedStatuses = "statuses during a fault"
	checkedReturns  = "returns after a fault"
)

const (
	// watchEvery is the pause between two checks of a lasting fault.
	watchEvery = 500 * milli
	// namedWithin is how long the status may take to name the sick part.
	namedWithin = 30 * second
	// restartEvery is how often a supervisor starts a broker that ends itself.
	restartEvery = 4 * second
	// relapseHold is how long a broker may stay aside after many relapses.
	relapseHold = 320 * second
)

// sickness is a lasting fault, and what the cluster has to do about it.
type sickness struct {
	begin, end func()
	// then begins the fault of Step.Then. It is nil if none is to come.
	then func()
	// err says that the fault could not be prepared.
	err error
	// sick are the brokers that may be blamed for the fault, and down are those that it ends.
	sick, down []*Node
	// victim is the broker that new clients try first.
	victim *Node
	// limit is the longest wait of a client. If it is 0, only safety and the return are checked.
	limit time.Duration
	// normalAfter, unless it is 0, is when latencies have to be as before the fault.
	normalAfter time.Duration
	// named returns an error unless the problems in a broker's status name the sick part. It may be nil.
	named func(problems string) error
	// steady says that no leadership may move, and that all brokers stay ready.
	steady bool
	// fatal says that the victim may end itself.
	fatal bool
	// short says that no client with state may lose its connection.
	short bool
	// erratic says that the fault comes and goes, at moments that differ between runs.
	erratic bool
}

// serveProtocols gives a broker the default timings, a coordinator partition for each broker, and more listeners.
func (r *run) serveProtocols(n *Node, cfg *broker.Config) {
	defaults := broker.DefaultConfig()
	cfg.Timing, cfg.Scrub, cfg.Seams.MetadataSnapshotEvery = defaults.Timing, defaults.Scrub, 0
	cfg.OffsetsPartitions = int32(r.plan.Founders)
	cfg.Seams.Listen = func(addr string) (net.Listener, error) { return r.c.Net.Listen(addr) }
	ports := map[string]int{"kafka-addr": kafkaPort, "amqp-addr": amqpPort, "mqtt-addr": mqttPort, "stomp-addr": stompPort}
	for option, port := range ports {
		if err := cfg.SetOption(option, n.addr(port)); err != nil {
			r.problem("%v", err)
		}
	}
}

// sicken brings the steps of a plan with Sick about.
func (r *run) sicken(rng *rand.Rand) error {
	defer r.heal()
	topics := when(!r.plan.FewProbers, []string{probedTopic, transactedTopic, kafkaProbedTopic})
	for _, topic := range append(topics, mqttProbedTopic) {
		settings := map[string]string{}
		if topic == mqttProbedTopic {
			settings["mqtt.filters"] = "probed/#"
		}
		if err := r.newSite(0, "").createSpread(r.work.ctx, r.work.client, topic, settings); err != nil {
			return err
		}
	}
	for i, s := range r.plan.Steps {
		e := &episode{r: r, step: s, name: fmt.Sprint("step", i), probers: newProbers(r.plan.Pace),
			contests: r.newContests()}
		if i == 0 && r.plan.Pair != nil {
			e.observer = r.newObserver()
		}
		if err := e.run(rng); err != nil {
			r.problem("%s %s: %v", s.Fault, s.What, err) // before the probers stop, so that the stacks show them
			e.stop()
			return errors.New("a lasting fault was not handled")
		}
		e.stop()
		if e.repeats() != nil {
			break
		}
	}
	return nil
}

// episode is one step of a plan with Sick.
type episode struct {
	sickness
	r        *run
	step     Step
	name     string
	probers  *probers
	contests *contests
	// observer is nil unless the episode is compared in a pair.
	observer *observer

	began, restarted time.Time
	// These are from before the fault.
	usual  map[*prober]time.Duration
	epochs map[string]int32
}

func (e *episode) stop() {
	if e.end != nil {
		e.end()
	}
	e.probers.stop()
	e.contests.stop()
	if e.observer != nil {
		e.observer.stop()
	}
}

// repeats returns the outcome of the run that this episode repeats, or nil.
func (e *episode) repeats() *Outcome {
	if e.observer == nil {
		return nil
	}
	return e.r.plan.Pair.Repeats
}

// prepare sets the fault up. A repetition lasts as long as its first run, and leaves the checks of progress to that.
func (e *episode) prepare(roles []*Node) error {
	e.sickness = e.r.sicknessOf(e.step, roles)
	if e.err != nil || e.observer == nil {
		return e.err
	}
	if first := e.repeats(); first != nil {
		e.step.For = first.Lasted
		e.limit, e.steady, e.short = 0, false, false
	}
	return e.observer.align()
}

// conclude ends the observation, but not earlier than the first run of the pair did.
func (e *episode) conclude(lasted time.Duration) error {
	if e.observer == nil {
		return nil
	}
	until := lasted + observeAfter
	if first := e.repeats(); first != nil {
		until = max(until, first.Observed)
	}
	if err := e.watchUntil(until); err != nil {
		return err
	}
	e.observer.out.Erratic = e.erratic
	e.observer.out.Lasted = lasted
	if err := e.observer.finish(e.probers, e.sick); err != nil {
		return err
	}
	return e.observer.checkStored()
}

func (e *episode) run(rng *rand.Rand) (err error) {
	r := e.r
	if err := e.warmUp(); err != nil {
		return fmt.Errorf("before the fault: %w", err)
	}
	roles := r.roles()
	if err := e.prepare(roles); err != nil {
		return err
	}
	if err := e.contests.own(e.name, e.sick); err != nil {
		return fmt.Errorf("before the fault: %w", err)
	}
	e.probers.beginRound()
	time.Sleep(time.Duration(rng.Int64N(int64(12 * milli))))
	e.began = time.Now()
	if e.observer != nil {
		e.observer.begin()
	}
	if r.plan.Founders == 3 && len(r.plan.Steps) == 1 { // otherwise the controller may still be balancing
		e.epochs = r.epochs()
	}
	r.logf("broker %d is the controller; the brokers' logs have the time %s", roles[0].ID, e.began.Format("04:05.000"))
	r.record(e.step, e.victim, func() {
		e.begin()
		e.contests.compete()
		err = e.endure()
	})
	if e.limit > 0 {
		defer r.noteWaits(e.step.Fault, e.probers, e.began)
	}
	if err != nil {
		return err
	}
	lasted := time.Since(e.began)
	e.end()
	e.down = nil
	if err := e.awaitReturn(); err != nil {
		return fmt.Errorf("after the fault: %w", err)
	}
	r.checked(checkedReturns, 1)
	if err := e.conclude(lasted); err != nil {
		return err
	}
	if e.short {
		return e.probers.check((*prober).keptState)
	}
	return nil
}

// warmUp starts the probers, and measures their usual latencies.
func (e *episode) warmUp() error {
	if e.observer != nil {
		if err := e.observer.start(); err != nil {
			return err
		}
	}
	for i := range e.r.c.Members() {
		if err := e.r.newSite(i, fmt.Sprint(e.name, "-", i+1)).startProbers(e.probers); err != nil {
			return err
		}
	}
	if err := errors.Join(e.awaitRound(), e.r.healthy()); err != nil {
		return err
	}
	since := time.Now()
	err := e.awaitRound()
	e.usual = e.probers.medians(since)
	return err
}

// endure checks the cluster while the fault lasts.
func (e *episode) endure() error {
	if within := e.r.plan.OwnedWithin; within > 0 {
		if err := e.await(within-watchEvery, e.contests.allTaken); err != nil {
			return err
		}
	}
	if e.limit == 0 {
		err := e.watchUntil(e.step.For - watchEvery)
		time.Sleep(e.step.For - time.Since(e.began))
		return err
	}
	if err := e.awaitRound(); err != nil {
		return err
	}
	if err := e.await(time.Until(e.began.Add(namedWithin)), e.checkStatuses); err != nil {
		return err
	}
	if err := e.r.newSite(int(e.victim.ID)-1, e.name+"-new").startNewProbers(e.probers); err != nil {
		return err
	}
	if err := e.checkLatencies(); err != nil {
		return err
	}
	if err := e.watchUntil(e.step.For); err != nil {
		return err
	}
	if err := e.awaitRound(); err != nil {
		return err
	}
	return e.checkStatuses()
}

// checkLatencies compares the median latencies with those before the fault. The margin is less than one slow sync.
// A change of the metadata stays slow: it waits for every broker that has clients, and a slow one keeps its clients.
func (e *episode) checkLatencies() error {
	if e.normalAfter == 0 {
		return nil
	}
	if err := e.watchUntil(e.normalAfter); err != nil {
		return err
	}
	for range 3 {
		if err := e.awaitRound(); err != nil {
			return err
		}
	}
	now := e.probers.medians(e.began.Add(e.normalAfter))
	return e.probers.check(func(p *prober) error {
		if usual, known := e.usual[p]; known && p.kind != metadataChange && now[p] > 2*usual+50*milli {
			return fmt.Errorf("a round of the %s takes %s after %s; it took %s before", p, now[p], e.normalAfter, usual)
		}
		return nil
	})
}

func (e *episode) awaitReturn() error {
	if err := e.await(healthyWithin+when(e.erratic, relapseHold), e.r.allReturned); err != nil {
		return err
	}
	return e.awaitRound()
}

// awaitRound waits until every prober has begun and completed a round.
func (e *episode) awaitRound() error {
	since := time.Now()
	e.probers.beginRound()
	return e.await(groupWithin, func() error { return e.probers.completed(since) })
}

// await watches until a condition returns nil.
func (e *episode) await(within time.Duration, condition func() error) error {
	for end := time.Now().Add(within); ; {
		if err := e.watch(); err != nil {
			return err
		}
		err := condition()
		if err == nil || time.Now().After(end) {
			return err
		}
	}
}

// watchUntil watches until the fault has lasted for a time.
func (e *episode) watchUntil(lasted time.Duration) (err error) {
	for err == nil && time.Since(e.began) < lasted {
		err = e.watch()
	}
	return err
}

// watch lets a moment pass, and checks what has to hold at all times.
func (e *episode) watch() error {
	time.Sleep(watchEvery)
	if e.observer != nil {
		e.observer.noteAside()
	}
	if e.then != nil && time.Since(e.began) >= e.step.Then.At {
		e.r.logf("second fault: %s", e.step.Then)
		if e.observer != nil {
			e.observer.noteLeaders()
		}
		e.then()
		e.then = nil
	}
	if err := e.supervise(); err != nil {
		return err
	}
	if e.steady {
		if err := errors.Join(e.r.allReady(), e.r.unmoved(e.epochs)); err != nil {
			return err
		}
	}
	if e.limit == 0 {
		return nil
	}
	return e.probers.check(func(p *prober) error { return p.stalled(e.began, e.limit) })
}

// supervise restarts a victim that has ended itself. No other broker may end.
func (e *episode) supervise() error {
	e.r.reap()
	for _, n := range e.r.c.Members() {
		switch {
		case n.Broker() != nil, slices.Contains(e.down, n):
		case !e.fatal || n != e.victim:
			return fmt.Errorf("broker %d has ended", n.ID)
		case time.Since(e.restarted) >= restartEvery:
			e.restarted = time.Now()
			e.r.startAll(n)
		}
	}
	return nil
}

// roles are the brokers in the order of their IDs, beginning with the controller. Steps call them a, b, c and so on.
// Those without a vote in the metadata group come last.
func (r *run) roles() []*Node {
	nodes := r.c.Members()
	at := max(slices.Index(nodes, r.victim(Step{Victim: "controller"})), 0)
	return r.votersFirst(slices.Concat(nodes[at:], nodes[:at]))
}
