package client

// A call that waits for the client's goroutines does not see their errors. This file adds them to the error of a call
// whose deadline has passed. It adds only text: a program that retries while IsRetriable holds must still stop when
// its context has ended.

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"sync/atomic"
	"time"
)

// lookupOutcome is how the client's requests for metadata have ended.
type lookupOutcome struct {
	succeeded atomic.Bool           // at least once
	last      atomic.Pointer[Error] // nil after a success
}

func (o *lookupOutcome) note(err error) {
	if err == nil {
		o.succeeded.Store(true)
		o.last.Store(nil)
	} else if e, ok := errors.AsType[*Error](err); ok {
		o.last.Store(e)
	}
}

// failure returns the error of the last request, or nil.
func (o *lookupOutcome) failure() error {
	if e := o.last.Load(); e != nil {
		return e
	}
	return nil
}

// misconfiguration returns the last failure if it points to a wrong port, TLS setting or login, and not to an outage.
func (o *lookupOutcome) misconfiguration() error {
	e := o.last.Load()
	if e == nil || o.succeeded.Load() {
		return nil
	}
	if e.Retriable && !handshakeFailed(e.Message) {
		return nil
	}
	return e
}

// handshakeFailed reports whether an error of gRPC is about a peer that accepts connections, but does not complete the
// handshake of TLS or HTTP/2. Only the text tells that from a refused connection.
func handshakeFailed(message string) bool {
	return strings.Contains(message, "server preface") || strings.Contains(message, "handshake failed")
}

// withReason adds a reason, which may be nil, to the error of a deadline. It returns other errors unchanged.
func withReason(err, reason error) error {
	if reason == nil || !errors.Is(err, context.DeadlineExceeded) {
		return err
	}
	return fmt.Errorf("%w: %s", err, reason.Error())
}

// pollError returns the error for a Poll of topics that has ended with err. Programs compare the error of an idle Poll
// with ==, so it stays unchanged in an election or an outage, and while any of the topics may exist.
func (k *Consumer) pollError(err error, topics func() []string) error {
	if err != context.DeadlineExceeded || time.Since(k.created) < unknownTopicWait {
		return err
	}
	if reason := k.client.lookups.misconfiguration(); reason != nil {
		return withReason(err, reason)
	}
	names := topics()
	mayExist := func(topic string) bool { return !k.client.meta.unknown(topic) }
	if len(names) == 0 || slices.ContainsFunc(names, mayExist) {
		return err
	}
	return withReason(err, noSuchTopic(names[0]))
}

// consumeError returns the result of Consume after ctx has ended. It is nil, unless a deadline has passed at a port
// where the client cannot work. A missing topic is no error, because programs call Consume again until it exists.
func (c *Client) consumeError(ctx context.Context) error {
	reason := c.lookups.misconfiguration()
	if reason == nil || !errors.Is(ctx.Err(), context.DeadlineExceeded) {
		return nil
	}
	return withReason(ctx.Err(), reason)
}

// unreadTopics returns the topic of each assigned partition, or none if a broker has answered a fetch of any.
func (k *Consumer) unreadTopics() (topics []string) {
	k.mu.Lock()
	defer k.mu.Unlock()
	for tp, fs := range k.parts {
		if fs.highWatermark >= 0 {
			return nil
		}
		topics = append(topics, tp.Topic)
	}
	return topics
}

// checkTopics has those of the member's topics looked up that are not known to exist, and explains a missing one. A
// coordinator accepts any topic, because it may be created later.
func (g *GroupConsumer) checkTopics() {
	meta := g.client.meta
	for _, topic := range g.topics {
		if _, exists := meta.count(topic); exists {
			continue
		}
		if meta.unknown(topic) {
			g.client.explainWait(g.consumer.created, noSuchTopic(topic))
		}
		meta.requestRefresh()
	}
}
