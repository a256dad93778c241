package sessions

import (
	"context"
	"crypto/rand"

	"github.com/flotilla-log/flotilla/broker/api"
	"github.com/flotilla-log/flotilla/broker/internal/base/filter"
	"github.com/flotilla-log/flotilla/broker/internal/mqtt"
	"github.com/flotilla-log/flotilla/broker/internal/mqtt/state"
	"github.com/flotilla-log/flotilla/broker/internal/tenancy"
)

// ListMQTTRetained implements mqtt.Operations.
func (s *Service) ListMQTTRetained(ctx context.Context, req mqtt.RetainedRequest) (out mqtt.RetainedPage, _ error) {
	share, _ := filter.SplitShared(req.Filter)
	if len(req.Filter) > mqtt.MaxFilter || !filter.Valid(req.Filter) || share != "" {
		return out, api.Errorf(api.CodeInvalidRequest, "%.100q is not a topic filter such as sensors/+/state or #",
			req.Filter)
	}
	from, bytes := "", 0
	if req.After != "" {
		from = req.After + "\x00" // the first text that sorts after it
	}
	for {
		page, err := s.storedRetained(ctx, req.Filter, from)
		if err != nil {
			return mqtt.RetainedPage{}, err
		}
		nowMs := s.Now().UnixMilli()
		for _, r := range page.Messages {
			m := r.Message
			if state.Expired(m, nowMs) || req.Permissions != nil && !req.Permissions.Receive(m.Topic) {
				continue
			}
			if len(out.Messages) == mqtt.RetainedPerCall || bytes >= mqtt.RetainedBytesPerCall {
				out.Next = out.Messages[len(out.Messages)-1].Topic
				return out, nil
			}
			out.Messages = append(out.Messages, m)
			bytes += m.Size()
		}
		if page.Next == "" {
			return out, nil
		}
		from = page.Next
	}
}

// storedRetained asks the coordinator for one page of the caller's tenant, whatever the caller's ACLs.
func (s *Service) storedRetained(ctx context.Context, pattern, from string) (page state.Page, _ error) {
	reply, err := administer(ctx, s, methodRetained, retainedRequest{tenancy.FromContext(ctx), pattern, from})
	if err == nil && len(reply) > 0 {
		err = state.Decode(reply, &page)
	}
	return page, err
}

// DeleteMQTTRetained implements mqtt.Operations. It publishes through a session of its own, so the deletion keeps its
// order with the publications of clients, and reaches the log, mirrors and amq.topic as theirs do.
func (s *Service) DeleteMQTTRetained(ctx context.Context, req mqtt.DeleteRetainedRequest) (bool, error) {
	if !filter.ValidTopic(req.Topic) {
		return false, api.Errorf(api.CodeInvalidRequest, "%.100q is not an MQTT topic: name one, without wildcards",
			req.Topic)
	}
	page, err := s.storedRetained(ctx, req.Topic, "")
	if err != nil || len(page.Messages) == 0 {
		return false, err
	}
	x, err := s.ConnectMQTT(ctx, mqtt.ConnectRequest{ClientID: "flotilla-admin-" + rand.Text(), CleanStart: true,
		Wake: func() {}, Yield: func() {}, User: req.User, Permissions: req.Permissions})
	if err != nil {
		return false, withCode(err)
	}
	defer x.Close(mqtt.Disconnect{})
	stored := make(chan error, 1)
	x.Publish(&mqtt.Message{Topic: req.Topic, QoS: 1, Retain: true}, 0, func(err error) { stored <- err })
	select {
	case err = <-stored:
	case <-ctx.Done():
		return false, ctx.Err()
	}
	if err == mqtt.ErrQueueRefused { // the retained store has taken the message
		err = nil
	}
	return err == nil, withCode(err)
}

// withCode gives a retriable api.Code to the errors with which a session ends.
func withCode(err error) error {
	if err == mqtt.ErrUnavailable || err == mqtt.ErrTakenOver {
		return api.Errorf(api.CodeCoordinatorNotAvailable, "%w", err)
	}
	return err
}
