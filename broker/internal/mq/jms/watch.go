package jms

import (
	"maps"
	"slices"
	"time"

	"github.com/flotilla-log/flotilla/broker/internal/mq"
	"github.com/flotilla-log/flotilla/broker/internal/server"
)

const (
	// After a connection's watchers have run, it pauses for watchPause, and watchIdle times as long as they took.
	watchPause = 20 * time.Millisecond
	watchIdle  = 20
)

// watchers are the tasks that run when queues have been created or deleted. They belong to the reader.
type watchers struct {
	tasks map[any]func() error
	armed bool // a worker waits for the next change
}

// Watch has the reader run a task after queues or temporary destinations have been created or deleted, until Unwatch
// is called with the same key. An error of the task aborts the connection.
func (c *Conn) Watch(key any, task func() error) error {
	if c.watchers.tasks == nil {
		c.watchers.tasks = map[any]func() error{}
	}
	c.watchers.tasks[key] = task
	if c.watchers.armed {
		return nil
	}
	return c.runWatchers(nil)
}

// Unwatch undoes Watch. Only the reader may call it.
func (c *Conn) Unwatch(key any) { delete(c.watchers.tasks, key) }

// runWatchers subscribes to the next change before it runs the tasks, so that they miss none.
func (c *Conn) runWatchers(keys []any) error {
	began := time.Now()
	next, err := c.watchQueues(mq.QueueWatch{})
	if err != nil {
		return err
	}
	c.watchers.armed = true
	for _, key := range keys {
		if task := c.watchers.tasks[key]; task != nil && err == nil {
			err = task()
		}
	}
	pause := watchPause + min(watchIdle*time.Since(began), time.Second)
	c.workers.Go(func() {
		server.Pause(c.ctx, pause)
		select {
		case <-next.Changed:
			c.Later(c.queuesChanged)
		case <-c.ctx.Done():
		}
	})
	return err
}

func (c *Conn) queuesChanged() error {
	c.watchers.armed = false
	if len(c.watchers.tasks) == 0 {
		return nil
	}
	return c.runWatchers(slices.Collect(maps.Keys(c.watchers.tasks)))
}

func (c *Conn) watchQueues(w mq.QueueWatch) (mq.QueueNames, error) {
	w.VHost = mq.DefaultVHost
	return invoke(c.ctx, c, mq.OpWatchQueues, mq.Watching.WatchQueues, w)
}
