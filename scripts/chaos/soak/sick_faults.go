package main

import (
	"bufio"
	"context"
	"errors"
	"fmt"
	"io"
	"os"
	"os/exec"
	"strings"
	"syscall"
	"time"
)

// slowSync is a hundred times a sync of one millisecond.
const slowSync = 100 * time.Millisecond

type faultKind int

const (
	stuckDisk faultKind = iota
	slowDisk
	failedDisk
	isolation
	failedLink
	frozenHost
)

// fault makes one broker sick, or its link to another.
type fault struct {
	kind   faultKind
	victim func(*soak, context.Context) (int, error)
	inject injection
}

// injection begins a fault, and returns the function that ends it.
type injection func(s *soak, ctx context.Context, victim, other int) (heal func() error, err error)

var faults = map[string]fault{
	"disk-hangs":       {stuckDisk, (*soak).coordinatingBroker, (*soak).hangDisk},
	"disk-slow":        {slowDisk, (*soak).randomBroker, (*soak).slowDownDisk},
	"disk-errors":      {failedDisk, (*soak).controllingBroker, (*soak).failDisk},
	"cut-off":          {isolation, (*soak).coordinatingBroker, (*soak).cutOff},
	"link-controller":  {failedLink, (*soak).controllingBroker, (*soak).cutLink},
	"link-coordinator": {failedLink, (*soak).coordinatingBroker, (*soak).cutLink},
	"link-followers":   {failedLink, (*soak).followingBroker, (*soak).cutLink},
	"link-one-way":     {failedLink, (*soak).randomBroker, (*soak).cutOneWay},
	"frozen":           {frozenHost, (*soak).coordinatingBroker, (*soak).freeze},
}

func (s *soak) randomBroker(context.Context) (int, error) { return s.rng.IntN(replicas), nil }

func (s *soak) controllingBroker(ctx context.Context) (int, error) {
	status, err := s.admin.Status(ctx)
	if err == nil && status.Controller < 1 {
		err = errors.New("there is no controller")
	}
	return int(status.Controller - 1), err
}

// followingBroker returns the broker whose link to the next one does not touch the controller.
func (s *soak) followingBroker(ctx context.Context) (int, error) {
	controller, err := s.controllingBroker(ctx)
	return nextBroker(controller), err
}

// coordinatingBroker returns the coordinator of all groups: see isolatedCommand.
func (s *soak) coordinatingBroker(ctx context.Context) (int, error) {
	groups, err := s.admin.ListGroups(ctx)
	if err != nil {
		return 0, err
	}
	for _, g := range groups {
		if g.ProtocolType == "consumer" && g.Coordinator > 0 {
			return int(g.Coordinator - 1), nil
		}
	}
	return 0, errors.New("no consumer group has a coordinator")
}

func nextBroker(i int) int { return (i + 1) % replicas }

func (s *soak) hangDisk(ctx context.Context, victim, _ int) (func() error, error) {
	return s.tamperWithSyncs(ctx, victim, fmt.Sprint("delay_enter=", patience.Microseconds()))
}

func (s *soak) slowDownDisk(ctx context.Context, victim, _ int) (func() error, error) {
	return s.tamperWithSyncs(ctx, victim, fmt.Sprint("delay_enter=", slowSync.Microseconds()))
}

// failDisk ends with a restart, because a failed sync is final. The broker may also exit by itself.
func (s *soak) failDisk(ctx context.Context, victim, _ int) (func() error, error) {
	s.stops[victim].Add(1)
	detach, err := s.tamperWithSyncs(ctx, victim, "error=EIO")
	return func() error {
		err := detach()
		s.kill(victim)
		return errors.Join(err, s.start(ctx, victim))
	}, err
}

// tamperWithSyncs attaches strace to a broker. That also slows the broker's other system calls.
func (s *soak) tamperWithSyncs(ctx context.Context, broker int, how string) (detach func() error, err error) {
	const calls = "fsync,fdatasync,syncfs"
	cmd := exec.CommandContext(ctx, "strace", "-f", "-o", os.DevNull, "-e", "trace="+calls,
		"-e", "inject="+calls+":"+how, "-p", fmt.Sprint(s.procs.Pid(broker)))
	stderr, err := cmd.StderrPipe()
	if err != nil {
		return nil, err
	}
	if err := cmd.Start(); err != nil {
		return nil, err
	}
	detach = func() error {
		err := cmd.Process.Kill()
		_, _ = io.Copy(io.Discard, stderr)
		_ = cmd.Wait() // reports the signal
		return err
	}
	line, _ := bufio.NewReader(stderr).ReadString('\n')
	if !strings.Contains(line, " attached") {
		return nil, errors.Join(fmt.Errorf("strace did not attach: %s", line), detach())
	}
	return detach, nil
}

func (s *soak) cutOneWay(_ context.Context, from, to int) (func() error, error) {
	return func() error { return s.net.Mend(from, to) }, s.net.Cut(from, to)
}

func (s *soak) cutLink(_ context.Context, a, b int) (func() error, error) {
	heal := func() error { return errors.Join(s.net.Mend(a, b), s.net.Mend(b, a)) }
	return heal, errors.Join(s.net.Cut(a, b), s.net.Cut(b, a))
}

func (s *soak) cutOff(ctx context.Context, victim, other int) (func() error, error) {
	healFirst, err := s.cutLink(ctx, victim, other)
	if err != nil {
		return nil, err
	}
	healSecond, err := s.cutLink(ctx, victim, nextBroker(other))
	return func() error { return errors.Join(healFirst(), healSecond()) }, err
}

// freeze also unplugs the broker, because its kernel would go on acknowledging packets.
func (s *soak) freeze(_ context.Context, victim, _ int) (func() error, error) {
	heal := func() error { return errors.Join(s.net.Plug(victim), s.procs.Signal(victim, syscall.SIGCONT)) }
	return heal, errors.Join(s.procs.Signal(victim, syscall.SIGSTOP), s.net.Unplug(victim))
}
