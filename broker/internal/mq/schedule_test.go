package mq

import "testing"

func TestOnlyTheBrokersQueueIsAScheduler(t *testing.T) {
	for name, c := range map[string]struct {
		change func(*Queue)
		want   bool
	}{
		"unchanged":         {func(*Queue) {}, true},
		"default type":      {func(q *Queue) { q.Arguments["x-queue-type"] = "quorum" }, true},
		"older broker":      {func(q *Queue) { q.Origin = OriginUnknown }, false},
		"another exchange":  {func(q *Queue) { q.Arguments["x-dead-letter-exchange"] = []byte("own") }, false},
		"another argument":  {func(q *Queue) { q.Arguments["x-max-length"] = int64(0) }, false},
		"deleted when idle": {func(q *Queue) { q.AutoDelete = true }, false},
	} {
		q := &Queue{QueueDefinition: Scheduler(Name{DefaultVHost, SchedulerQueue}), Origin: OriginCreated}
		c.change(q)
		if q.IsScheduler() != c.want {
			t.Errorf("%s: want %v", name, c.want)
		}
	}
}
