package replicas

import (
	"fmt"

	"github.com/flotilla-log/flotilla/broker/api"
	"github.com/flotilla-log/flotilla/broker/internal/base/panics"
	"github.com/flotilla-log/flotilla/partition"
)

// A panic in the background work of a replica affects only that replica.
//
//   - Work that changes the replica may have stopped halfway. The replica fails and is reopened from its files.
//   - Compaction, retention and scrubbing would meet the same data and panic again. The replica can serve without them,
//     so the task is suspended until the topic's settings change or the broker restarts.

// unlessSuspended calls f unless its task is suspended. If f panics, it suspends the task and returns the panic.
func (h *Replica) unlessSuspended(task string, f func()) error {
	if _, suspended := h.suspended.Load(task); suspended {
		return nil
	}
	err := h.m.cfg.Panics.Run(task, h.name, f)
	if err != nil {
		h.suspended.Store(task, err)
	}
	return err
}

// containTask implements partition.Config.Contain.
func (h *Replica) containTask(task partition.Task, f func()) error {
	if task == partition.TaskRetention {
		return h.unlessSuspended(panics.Retention, f)
	}
	return h.m.cfg.Panics.Run(panics.Replica, h.name, f)
}

// Contain implements service.Container.
func (h *Replica) Contain(f func()) error { return h.failOnPanic(panics.Service, f) }

// failOnPanic calls f. If f panics, it fails the open replica and returns the panic.
func (h *Replica) failOnPanic(task string, f func()) error {
	err := h.m.cfg.Panics.Run(task, h.name, f)
	if err == nil {
		return nil
	}
	if r := h.Open(); r != nil {
		h.setTrouble(err)
		r.Fail(err)
	}
	return err
}

// suspensions lists the suspended tasks.
func (h *Replica) suspensions() (out []api.PartitionProblem) {
	for task, cause := range h.suspended.Range {
		out = append(out, api.PartitionProblem{TopicPartition: h.TP, Problem: fmt.Sprintf(
			"replica on broker %d: %s is suspended until a topic setting changes or the broker restarts: %v",
			h.m.cfg.ID, task, cause)})
	}
	return out
}
