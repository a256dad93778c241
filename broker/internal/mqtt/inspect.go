package mqtt

import (
	"context"

	"github.com/flotilla-log/flotilla/broker/api"
	"github.com/flotilla-log/flotilla/broker/internal/ops"
	"github.com/flotilla-log/flotilla/broker/internal/readers"
)

const (
	// BacklogTopicsMax bounds the topics in which the backlog of one session is counted.
	BacklogTopicsMax = 20
	// FiltersListedMax bounds the subscriptions in the description of a session.
	FiltersListedMax = 1000
)

// SessionDetails describes one session.
type SessionDetails struct {
	SessionInfo
	// Filters are the first FiltersListedMax of the stored subscriptions, sorted by filter.
	Filters []Subscription
	// Will has no topic if the session has no will.
	Will WillInfo
	// Mirror names the mirror that the session follows, or is empty.
	Mirror string
	// Backlogs has the topics that the session reads outside shared subscriptions. MoreTopics says that the session
	// may read others too, which are beyond BacklogTopicsMax or hidden from the caller.
	Backlogs   []TopicBacklog
	MoreTopics bool
}

// WillInfo describes a will. It leaves out the payload, which only the will's subscribers may read.
type WillInfo struct {
	Topic  string
	QoS    byte
	Retain bool
	Delay  uint32 // seconds
	Bytes  int64
}

// TopicBacklog is what a session has not acknowledged of one topic. Each figure may be readers.Unknown.
type TopicBacklog struct {
	Topic                     string
	Messages, InFlight, AgeMs int64
}

// DescribeSession describes a session of the caller's tenant. The error has api.CodeUnknownGroup if there is none.
func DescribeSession(ctx context.Context, b api.Broker, clientID string) (SessionDetails, error) {
	d, err := ops.Invoke(ctx, b, OpDescribeMQTTSession, Operations.DescribeMQTTSession, clientID)
	if err != nil {
		return d, err
	}
	topics := d.Backlogs
	d.Backlogs = nil
	for _, backlog := range topics {
		if b.AuthorizedOperations(api.ResourceTopic, backlog.Topic)&(1<<api.OpDescribe) == 0 {
			d.MoreTopics = true
			continue
		}
		backlog.Messages, backlog.InFlight, backlog.AgeMs = readers.Unknown, readers.Unknown, readers.Unknown
		// After an error the figures stay unknown.
		list, _ := readers.Of(ctx, b, readers.ListRequest{Topic: backlog.Topic, Name: clientID})
		for _, r := range list.Readers {
			if r.Kind == readers.MQTTSession && r.Name == clientID {
				backlog.Messages, backlog.InFlight, backlog.AgeMs = r.Backlog, r.InFlight, r.AgeMs
			}
		}
		d.Backlogs = append(d.Backlogs, backlog)
	}
	return d, nil
}
