package stream

import (
	"github.com/flotilla-log/flotilla/broker/api"
	"github.com/flotilla-log/flotilla/broker/internal/mq"
	"github.com/flotilla-log/flotilla/proto/record"
)

// Sent has the offsets from a consumer's first delivery in a partition to its latest. To is 0 before the first.
type Sent struct {
	Tag      string
	From, To record.Offset
}

// noteSent needs c.mu.
func (c *consumer) noteSent(list []mq.Delivery) {
	for i := range list {
		t := list[i].Token
		if i > 0 && i+1 < len(list) && list[i-1].Token.Partition == t.Partition &&
			list[i+1].Token.Partition == t.Partition {
			continue // only the ends of a run matter
		}
		if c.sent == nil {
			c.sent = map[int32]offsetRange{}
		}
		offset := record.Offset(t.Offset)
		r, known := c.sent[t.Partition]
		if !known {
			r.from = offset
		}
		c.sent[t.Partition] = offsetRange{min(r.from, offset), max(r.to, offset+1)}
	}
}

type offsetRange struct{ from, to record.Offset }

// SentHere describes up to listedMax of this broker's consumers of a topic.
func (s *Service) SentHere(tp api.TopicPartition) (list []Sent) {
	for _, c := range s.consumers() {
		if c.queue.Topic == tp.Topic && len(list) < listedMax {
			list = append(list, c.sentIn(tp.Partition))
		}
	}
	return list
}

func (c *consumer) sentIn(partition int32) Sent {
	c.mu.Lock()
	defer c.mu.Unlock()
	return Sent{c.info.Tag, c.sent[partition].from, c.sent[partition].to}
}
