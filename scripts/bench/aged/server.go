package main

// The rows for queues and sessions measure either Flotilla's brokers or another server.

import (
	"errors"
	"path/filepath"
	"strconv"
	"strings"
	"time"

	"github.com/flotilla-log/flotilla/scripts/procs"
)

// realRows are those that need nothing but AMQP 0-9-1 or MQTT.
var realRows = []string{"devices", "subscribers", "unsettled", "workers", "queues"}

// realServer runs on this machine. Its pid is 0 if Flotilla is measured.
type realServer struct {
	addr, dir string
	pid       int
}

func (s *realServer) parse(text string) (err error) {
	fields := strings.SplitN(text, ",", 3)
	if len(fields) < 3 {
		return errors.New("want ADDRESS,PID,DIRECTORY")
	}
	s.addr, s.dir = fields[0], fields[2]
	s.pid, err = strconv.Atoi(fields[1])
	return err
}

func (t *trial) addrs(listener string) []string {
	if t.real.pid != 0 {
		return []string{t.real.addr}
	}
	return t.cluster.ListenerAddrs(listener)
}

func (t *trial) pids() (pids []int) {
	if t.real.pid != 0 {
		return []int{t.real.pid}
	}
	for i := range t.cluster.Addrs() {
		pids = append(pids, t.cluster.Pid(i))
	}
	return pids
}

// messagesDir is the directory in which the first broker stores messages.
func (t *trial) messagesDir() string {
	if t.real.pid != 0 {
		return t.real.dir
	}
	return filepath.Join(t.cluster.Dir(0), "partitions")
}

// cost is what a step has taken of all brokers.
type cost struct {
	took, cpu time.Duration
	read      float64 // bytes, from files and sockets
	resident  float64 // bytes, at the end
}

func (t *trial) costOf(step func() error) (cost, error) {
	before, err := t.used()
	if err != nil {
		return cost{}, err
	}
	began := time.Now()
	if err := step(); err != nil {
		return cost{}, err
	}
	after, err := t.used()
	return cost{time.Since(began), after.cpu - before.cpu, after.read - before.read, after.resident}, err
}

// used returns the CPU time and the reads of all brokers since their starts, and their memory.
func (t *trial) used() (sum cost, _ error) {
	for _, pid := range t.pids() {
		usage, err := procs.UsageOf(pid)
		if err != nil {
			return sum, err
		}
		sum.cpu += usage.CPU
		sum.read += float64(usage.Read)
		sum.resident += float64(usage.RSS)
	}
	return sum, nil
}

func (t *trial) noteMessages(c cost, messages int) {
	t.note("Messages/s", float64(messages)/c.took.Seconds())
	t.note("CPU for each message, µs", float64(c.cpu.Microseconds())/float64(messages))
}
