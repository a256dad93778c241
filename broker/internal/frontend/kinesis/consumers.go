package kinesis

import (
	"cmp"
	"context"

	"github.com/flotilla-log/flotilla/broker/internal/streams"
)

func (c *call) consumersOf(ctx context.Context, s *streams.Stream) ([]entry, error) {
	objects, err := c.objects(ctx, s.Name)
	if err != nil {
		return nil, err
	}
	return consumerKind.List(objects)
}

func (c *call) consumer(stream string, e entry) object {
	return object{
		"ConsumerName": e.Name, "ConsumerARN": c.streamARN(stream) + "/consumer/" + e.Name + ":" + e.Value.arnTime(),
		"ConsumerStatus": "ACTIVE", "ConsumerCreationTimestamp": millis(e.Value.CreatedMs),
	}
}

type registerRequest struct {
	StreamARN    string            `is:"streamARN"`
	ConsumerName string            `is:"name"`
	Tags         map[string]string `is:"firstTags"`
}

func (c *call) registerConsumer(ctx context.Context, req *registerRequest) error {
	if err := checkTags(req.Tags); err != nil {
		return err
	}
	n := resourceName{stream: parseARN(req.StreamARN).stream, consumer: req.ConsumerName}
	r := resource{Tags: req.Tags, CreatedMs: int64(c.now()), Request: c.w.Header().Get(requestIDHeader)}
	err := retry(ctx, func() error {
		e, err := c.load(ctx, n)
		switch {
		case err != nil && kindOf(err) == notFound:
			return c.write(ctx, n.stream, consumerKind.Put(n.consumer, r).If(0))
		case err == nil && e.Value.Request != r.Request:
			return inUse.errorf("Consumer %s of stream %s already exists.", n.consumer, n.stream)
		}
		return err
	})
	if err != nil {
		return err
	}
	return c.ok(object{"Consumer": c.consumer(n.stream, entry{Name: n.consumer, Value: r})})
}

type consumerRef struct {
	StreamARN    *string `is:"streamARN"`
	ConsumerName *string `is:"name"`
	ConsumerARN  *string `is:"consumerARN"`
}

func (c *call) findConsumer(ctx context.Context, ref *consumerRef) (stream string, e entry, err error) {
	given := resourceName{stream: parseARN(value(ref.StreamARN)).stream, consumer: value(ref.ConsumerName)}
	n := cmp.Or(parseARN(value(ref.ConsumerARN)), given)
	switch {
	case n.stream == "" || n.consumer == "":
		return "", e, invalidArgument.errorf("Either ConsumerARN, or StreamARN and ConsumerName, must be provided.")
	case cmp.Or(given.stream, n.stream) != n.stream || cmp.Or(given.consumer, n.consumer) != n.consumer:
		return "", e, invalidArgument.errorf("ConsumerARN does not match StreamARN and ConsumerName.")
	}
	e, err = c.load(ctx, n)
	return n.stream, e, err
}

func (c *call) deregisterConsumer(ctx context.Context, req *consumerRef) error {
	stream, e, err := c.findConsumer(ctx, req)
	if err != nil {
		return err
	}
	return c.done(c.write(ctx, stream, consumerKind.Delete(e.Name).If(e.Version)))
}

func (c *call) describeConsumer(ctx context.Context, req *consumerRef) error {
	stream, e, err := c.findConsumer(ctx, req)
	if err != nil {
		return err
	}
	d := c.consumer(stream, e)
	d["StreamARN"] = c.streamARN(stream)
	return c.ok(object{"ConsumerDescription": d})
}

func (c *call) listConsumers(ctx context.Context, req *listRequest) error {
	s, t, err := c.resume(ctx, *req, token{Use: forConsumers})
	if err != nil {
		return err
	}
	list, err := c.consumersOf(ctx, s)
	if err != nil {
		return err
	}
	list, t.After = page(list, func(e entry) string { return e.Name }, t.After, cmp.Or(value(req.MaxResults), 100))
	return c.okPage(object{"Consumers": each(list, func(e entry) object { return c.consumer(s.Name, e) })}, t)
}
