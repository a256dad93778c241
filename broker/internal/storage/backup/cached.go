package backup

import (
	"context"
	"sync"
)

// cached keeps the value of the latest key. Concurrent callers share one load.
type cached[T any] struct {
	once  sync.Once
	turn  chan struct{} // a mutex whose wait a context can end
	key   string
	value *T
}

func (c *cached[T]) get(ctx context.Context, key string, load func() (T, error)) (value T, err error) {
	c.once.Do(func() { c.turn = make(chan struct{}, 1) })
	select {
	case c.turn <- struct{}{}:
		defer func() { <-c.turn }()
	case <-ctx.Done():
		return value, ctx.Err()
	}
	if c.value != nil && c.key == key {
		return *c.value, nil
	}
	if value, err = load(); err == nil {
		c.key, c.value = key, &value
	}
	return value, err
}
