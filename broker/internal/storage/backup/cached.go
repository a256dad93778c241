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

// lock waits for the turn, unless ctx ends first.
func (c *cached[T]) lock(ctx context.Context) error {
	c.once.Do(func() { c.turn = make(chan struct{}, 1) })
	select {
	case c.turn <- struct{}{}:
		return nil
	case <-ctx.Done():
		return ctx.Err()
	}
}

func (c *cached[T]) unlock() { <-c.turn }

// drop frees the value.
func (c *cached[T]) drop(ctx context.Context) {
	if err := c.lock(ctx); err == nil {
		defer c.unlock()
		c.value = nil
	}
}

func (c *cached[T]) get(ctx context.Context, key string, load func() (T, error)) (value T, err error) {
	if err := c.lock(ctx); err != nil {
		return value, err
	}
	defer c.unlock()
	if c.value != nil && c.key == key {
		return *c.value, nil
	}
	if value, err = load(); err == nil {
		c.key, c.value = key, &value
	}
	return value, err
}
