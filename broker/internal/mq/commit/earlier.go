package commit

import (
	"context"

	"github.com/flotilla-log/flotilla/broker/api"
	"github.com/flotilla-log/flotilla/broker/internal/mq"
	"github.com/flotilla-log/flotilla/broker/metadata"
)

// awaitEarlier keeps a transaction from overtaking the messages that were published to a queue before it. If those
// wait for disk space, the commit fails as its own messages would.
func (s *Service) awaitEarlier(ctx context.Context, q *mq.Queue) error {
	for {
		brief, cancel := context.WithTimeout(ctx, mq.FullDiskWait)
		err := s.cfg.Publisher.AwaitEarlier(brief, q)
		cancel()
		if err == nil || ctx.Err() != nil {
			return err
		}
		p := s.route.Metadata.Latest().Find(targetOf(q).partition())
		if p != nil && s.route.Statuses(ctx, []*metadata.Partition{p})[0].Full {
			return api.Errorf(api.CodeStorageFull, "the disk is full: queue '%s' takes no messages", q.Name.Name)
		}
	}
}
