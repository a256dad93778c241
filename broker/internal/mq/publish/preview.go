package publish

import (
	"context"

	"github.com/flotilla-log/flotilla/broker/internal/mq"
)

// PreviewExchange implements mq.Previewing. It takes the steps of publish up to the choice of the partitions.
func (s *Service) PreviewExchange(ctx context.Context, req mq.PreviewRequest) (mq.Preview, error) {
	var p mq.Preview
	to, via, err := s.cfg.Directory.Explain(ctx, req.VHost, req.Message, false, &p)
	if err != nil {
		return mq.Preview{}, err
	}
	if len(to) > mq.PreviewedMax {
		to, p.Cut = to[:mq.PreviewedMax], true
	}
	if err := s.place(ctx, req.Message, to, 0); err != nil {
		return mq.Preview{}, err
	}
	cluster := s.cfg.Route.Metadata.Latest()
	for _, d := range to {
		t := cluster.Topic(d.Queue.Topic)
		p.Queues = append(p.Queues, mq.PreviewedQueue{Queue: *d.Queue, Delay: d.Delay,
			AnyPartition: t != nil && len(t.Partitions) > 1 && d.Key == ""})
	}
	p.Bridged = via.Reached && via.Delay == 0 && s.bridge != nil && s.bridge.Open(req.VHost)
	return p, nil
}

// DeadLetterQueues returns the queues to which a message's dead letter would go now. It stores nothing.
func (s *Service) DeadLetterQueues(ctx context.Context, from *mq.Queue, m *mq.Message) (queues []*mq.Queue, _ error) {
	if from.IsScheduler() || from.Settings.DeadLetterExchange == nil {
		return nil, nil
	}
	dead := routedDeadLetter(deadLetterOf(m, from, mq.Rejected, s.cfg.Now()), from)
	to, _, err := s.cfg.Directory.Explain(ctx, from.Name.VHost, dead, true, new(mq.Preview))
	if mq.RefusalOf(err) == mq.NotFound { // the exchange is missing
		return nil, nil
	}
	for _, d := range to {
		queues = append(queues, d.Queue)
	}
	return queues, err
}

// DeathsIn returns how often a message has been dead-lettered from a queue, by the history that brokers have written.
func DeathsIn(m *mq.Message, queue string) (n int64) {
	for _, v := range deaths(m) {
		if death := v.(mq.Table); death["queue"] == queue {
			count, _ := mq.Integer(death["count"])
			n += count
		}
	}
	return n
}
