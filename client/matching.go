package client

import (
	"context"
	"fmt"
	"regexp"
	"sync"
	"time"
)

// lookForQueues is how often WorkMatching looks for queues that were created or deleted.
const lookForQueues = 5 * time.Second

// WorkMatching is Queue.Work for all queues whose whole names match a regular expression (RE2), also those that are
// created later. With a subscription, it works on topics that are no queues, too. The options count for each queue, so
// there may be as many handlers as WithConcurrency says in each.
//
// It returns nil when ctx has ended. A queue that this client may not read, or that was deleted, is left out until it
// can be read; the log says so.
func (c *Client) WorkMatching(
	ctx context.Context, pattern, subscription string, handle Handler, opts ...WorkOption,
) error {
	matches, err := regexp.Compile("^(?:" + pattern + ")$")
	if err != nil {
		return fmt.Errorf("client: queue name pattern: %w", err)
	}
	if _, err := c.Queue("").newWorker(handle, opts); err != nil {
		return err
	}
	var workers sync.WaitGroup
	defer workers.Wait()
	ctx, stop := context.WithCancel(ctx)
	defer stop()
	var mu sync.Mutex
	working := map[string]bool{}
	look := time.NewTicker(lookForQueues)
	defer look.Stop()
	for {
		topics, err := c.Admin().ListTopics(ctx, false)
		if ctx.Err() != nil {
			return nil
		}
		if err != nil && !IsRetriable(err) {
			return err
		}
		for _, t := range topics {
			mu.Lock()
			begins := !working[t.Topic] && (t.Queue || subscription != "") && matches.MatchString(t.Topic)
			working[t.Topic] = working[t.Topic] || begins
			mu.Unlock()
			if !begins {
				continue
			}
			workers.Go(func() {
				if err := c.Subscription(t.Topic, subscription).Work(ctx, handle, opts...); err != nil {
					c.cfg.logger.Warn("a queue worker stopped; will retry", "queue", t.Topic, "error", err)
				}
				mu.Lock()
				defer mu.Unlock()
				delete(working, t.Topic)
			})
		}
		select {
		case <-look.C:
		case <-ctx.Done():
			return nil
		}
	}
}
