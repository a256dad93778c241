package publish

import (
	"context"
	"slices"
	"strings"

	"github.com/flotilla-log/flotilla/broker/internal/mq"
)

// route appends the queues of a client's message to an empty list.
func (s *Service) route(ctx context.Context, p *mq.Publish, to []mq.Destination) ([]mq.Destination, mq.Passage, error) {
	if p.Route != nil && !p.RouteOnly {
		return s.resume(ctx, p, to)
	}
	routed := p.Message
	if p.Queue != "" {
		routed = &mq.Message{RoutingKey: p.Queue}
	}
	to, via, err := s.cfg.Directory.Trace(ctx, p.VHost, routed, false, to)
	exists := func(d mq.Destination) bool { return !s.cfg.Gone(ctx, d.Queue) }
	if err == nil && p.Mandatory && !slices.ContainsFunc(to, exists) {
		to = to[:0]
	}
	return to, via, err
}

// resume appends the queues of a message that was routed earlier. If one has been deleted since, the message is
// refused, unless it now has a route to a new queue with that name. A generated name, which only the broker can begin
// with "amq.", cannot come back, so nobody waits for that copy.
func (s *Service) resume(
	ctx context.Context, p *mq.Publish, to []mq.Destination,
) ([]mq.Destination, mq.Passage, error) {
	via := p.Route.Via
	var current []mq.Destination // the routes that the message has now, once they are needed
	for _, d := range p.Route.To {
		name := d.Queue.Name
		generated := d.Hold == nil && strings.HasPrefix(name.Name, "amq.")
		if generated || s.exists(ctx, d.Queue) {
			d.Queue = s.withCurrentSettings(ctx, d.Queue)
			to = append(to, d)
			continue
		}
		if current == nil {
			found, passage, err := s.cfg.Directory.Trace(ctx, p.VHost, p.Message, false, nil)
			if err != nil {
				return nil, via, err
			}
			current = found
			via.ViaTopics = via.ViaTopics || passage.ViaTopics
		}
		i := slices.IndexFunc(current, func(d mq.Destination) bool { return d.Queue.Name == name })
		if i < 0 {
			return nil, via, mq.Refuse(mq.PreconditionFailed, "queue '%s' was deleted before the commit", name.Name)
		}
		if d.Hold != nil { // all delayed-message exchanges have the same queue
			current[i].Hold = d.Hold
		}
		to = append(to, current[i])
	}
	return to, via, nil
}

// withCurrentSettings returns a durable queue with the length limit that applies now. It never returns a later queue
// with the same name. The home of a volatile queue looks up the settings itself.
func (s *Service) withCurrentSettings(ctx context.Context, q *mq.Queue) *mq.Queue {
	if q.Topic == "" || q.Stream {
		return q
	}
	if now, err := s.cfg.Directory.QueueOfTopic(ctx, q.Topic); err == nil && now.ID == q.ID {
		return now
	}
	return q
}
