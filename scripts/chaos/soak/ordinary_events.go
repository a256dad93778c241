package main

import (
	"context"
	"errors"
	"fmt"
	"os/exec"
	"slices"
	"syscall"
	"time"

	"github.com/flotilla-log/flotilla/scripts/internal/netns"
	"github.com/flotilla-log/flotilla/scripts/measure"
)

// event is something that happens to every installation. It begins on a healthy cluster.
type event struct {
	name string
	play func(*soak, context.Context) error
	// wait is how long an application may wait. With 0, waits are not measured.
	wait time.Duration
	// latency limits the upper quartile of each application's latencies, unless it is 0.
	latency time.Duration
	// long leaves the event out of the short form.
	long bool
	// needs returns what the machine lacks for the event. It may be nil.
	needs func() error
}

const (
	// usualWait allows for a new leader or a rebalance, and for the pauses between a default client's retries.
	usualWait = 15 * time.Second
	// shortFormWait replaces each event's limit in the short form, which shares its machine and so detects only stalls.
	shortFormWait = time.Minute
)

// schedule has the events in their order. A blip ends before a broker is set aside, and a pause does not. The sweep
// draws them by the patterns in dimensions.
var schedule = []event{
	{name: "rolling-restart", play: (*soak).restartInTurn, wait: usualWait},
	{name: "broker-down", play: (*soak).keepOneDown, wait: usualWait},
	{name: "deployment", play: (*soak).redeployAll, wait: usualWait},
	{name: "backlog", play: (*soak).idle, wait: usualWait, latency: time.Second, long: true},
	pauseOf("network-blip", 2*time.Second, (*soak).cutAllLinks, needNamespaces),
	pauseOf("disk-blip", 2*time.Second, (*soak).hangDisk, needStrace),
	pauseOf("disk-pause", 6*time.Second, (*soak).hangDisk, needStrace),
	pauseOf("network-pause", 7*time.Second, (*soak).cutAllLinks, needNamespaces),
	pauseOf("link-pause", 10*time.Second, (*soak).cutLink, needNamespaces),
	pauseOf("packet-loss", 7*time.Second, (*soak).losePackets, needNamespaces),
	pauseOf("cpu-blip", 2*time.Second, (*soak).withholdCPU, nil),
	crash,
}

// crash is no everyday event, so it comes when all applications but its own have finished.
var crash = event{name: "crash", play: (*soak).killFirst, long: true}

func eventNames() (names []string) {
	for _, e := range schedule {
		names = append(names, e.name)
	}
	return names
}

// possibleEvents returns the selected events that this machine can play, and reports the others. It may start the
// program again in namespaces of its own.
func possibleEvents(o options) (names []string) {
	for _, e := range schedule {
		if !slices.Contains(o.events, e.name) || e.long && o.short {
			continue
		}
		if e.needs != nil {
			if err := e.needs(); err != nil {
				fmt.Printf("%s is not possible: it needs %v\n", e.name, err) // scripts/verify/nightly looks for this
				continue
			}
		}
		names = append(names, e.name)
	}
	return names
}

func needNamespaces() error {
	if err := netns.Enter(); err != nil {
		return fmt.Errorf("root and iproute2 on Linux: %w", err)
	}
	return nil
}

// needStrace takes the right to create namespaces as proof of the right to trace the brokers.
func needStrace() error {
	if _, err := exec.LookPath("strace"); err != nil {
		return fmt.Errorf("strace: %w", err)
	}
	return needNamespaces()
}

func (s *soak) restartInTurn(ctx context.Context) error {
	rounds := 2
	if s.short {
		rounds = 1
	}
	for range rounds {
		for _, i := range s.shuffled() {
			if err := s.takeDown(ctx, i, 0); err != nil {
				return err
			}
		}
		if err := s.spreadClients(ctx); err != nil {
			return err
		}
	}
	return nil
}

func (s *soak) keepOneDown(ctx context.Context) error {
	downFor := time.Minute
	if s.short {
		downFor = 10 * time.Second
	}
	if err := s.takeDown(ctx, s.victim(), downFor); err != nil {
		return err
	}
	return s.spreadClients(ctx)
}

// killFirst restarts the broker with half its memory, so that half as many bytes of log test the limit.
func (s *soak) killFirst(ctx context.Context) error {
	s.kill(0)
	s.memoryLimit /= 2
	return s.start(ctx, 0)
}

// takeDown stops a broker gracefully and starts it again. The load balancers avoid it until it is ready.
func (s *soak) takeDown(ctx context.Context, broker int, downFor time.Duration) error {
	for _, b := range s.balancers() {
		b.SetExcluded(broker, true)
		defer b.SetExcluded(broker, false)
	}
	ready := s.outages.begin(broker)
	defer ready()
	exited := s.outages.begin(unknownBroker)
	err := s.stop(broker)
	exited()
	if err != nil {
		return err
	}
	if err := measure.Pause(ctx, downFor); err != nil {
		return err
	}
	if err := s.start(ctx, broker); err != nil {
		return err
	}
	return eventually(ctx, func(ctx context.Context) error { return s.ready(ctx, broker) })
}

// spreadClients returns the clients of roam to their home brokers, so that the next event finds some at each broker.
func (s *soak) spreadClients(ctx context.Context) error {
	s.recalls.Add(1)
	return measure.Pause(ctx, taskTime)
}

func (s *soak) redeployAll(context.Context) error {
	s.round.Add(1)
	return s.each((*workload).redeploy)
}

// pauseOf returns an event in which a fault lasts for a time. Clients that back off can wait for twice that time.
func pauseOf(name string, length time.Duration, inject injection, needs func() error) event {
	play := func(s *soak, ctx context.Context) error {
		victim := s.rng.IntN(replicas)
		heal, err := inject(s, ctx, victim, nextBroker(victim))
		if err != nil {
			return err
		}
		err = measure.Pause(ctx, length)
		if err := errors.Join(err, heal()); err != nil {
			return err
		}
		if err := s.settle(ctx); err != nil {
			return err
		}
		return s.spreadClients(ctx)
	}
	return event{name: name, play: play, wait: usualWait + 2*length, long: true, needs: needs}
}

func (s *soak) cutAllLinks(ctx context.Context, victim, other int) (func() error, error) {
	healVictim, err := s.cutOff(ctx, victim, other)
	if err != nil {
		return nil, err
	}
	healOthers, err := s.cutLink(ctx, other, nextBroker(other))
	return func() error { return errors.Join(healVictim(), healOthers()) }, err
}

// losePackets loses a quarter of the packets on one link.
func (s *soak) losePackets(_ context.Context, a, b int) (func() error, error) {
	heal := func() error {
		_, err := s.net.LoseNothing()
		return err
	}
	return heal, errors.Join(s.net.Lose(a, b, 25), s.net.Lose(b, a, 25))
}

func (s *soak) withholdCPU(_ context.Context, victim, _ int) (func() error, error) {
	heal := func() error { return s.procs.Signal(victim, syscall.SIGCONT) }
	return heal, s.procs.Signal(victim, syscall.SIGSTOP)
}
