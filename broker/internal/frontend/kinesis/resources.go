package kinesis

import (
	"context"
	"strconv"

	"github.com/flotilla-log/flotilla/broker/api"
	"github.com/flotilla-log/flotilla/broker/internal/catalog"
	"github.com/flotilla-log/flotilla/broker/internal/server"
	"github.com/flotilla-log/flotilla/broker/internal/streams"
	"github.com/flotilla-log/flotilla/proto/feature"
)

// resource is what the catalog keeps about a stream or a consumer. Its JSON is a stored format.
type resource struct {
	Tags map[string]string `json:"tags,omitempty"`
	// Metrics are the shard-level metrics of a stream.
	Metrics []string `json:"metrics,omitempty"`
	// CreatedMs is when a consumer was registered, and Request is the ID of that request.
	CreatedMs int64  `json:"created_ms,omitempty"`
	Request   string `json:"request,omitempty"`
}

const (
	consumersMax = 1000
	// resourceBytesMax has room for tagsMax tags of the greatest length.
	resourceBytesMax = 80 << 10
)

var (
	streamKind = catalog.Register(catalog.Kind[resource]{
		Name: "kinesis.stream", Scope: catalog.TopicScope, Since: feature.Streams, CountMax: 1, BytesMax: resourceBytesMax,
	})
	consumerKind = catalog.Register(catalog.Kind[resource]{
		Name: streams.ConsumerKind, Scope: catalog.TopicScope, Since: feature.Streams, CountMax: consumersMax,
		BytesMax: resourceBytesMax,
	})
)

type entry = catalog.Entry[resource]

func (n resourceName) kind() *catalog.Kind[resource] {
	if n.consumer == "" {
		return streamKind
	}
	return consumerKind
}

// retry repeats f during an election or after a concurrent change.
func retry(ctx context.Context, f func() error) error {
	return server.Retry(ctx, func() error {
		err := f()
		if err != nil && kindOf(err) == notFound {
			return toFault(err) // which is final
		}
		return err
	})
}

func (c *call) objects(ctx context.Context, stream string) (objects catalog.Objects, err error) {
	err = retry(ctx, func() (err error) {
		objects, err = c.host.Catalog.Read(ctx, c.broker, catalog.Topic(stream))
		return err
	})
	if err != nil && kindOf(err) == notFound {
		return nil, noStream(stream)
	}
	return objects, err
}

func (c *call) load(ctx context.Context, n resourceName) (entry, error) {
	objects, err := c.objects(ctx, n.stream)
	if err != nil {
		return entry{}, err
	}
	e, err := n.kind().Get(objects, n.consumer)
	if err == nil && n.consumer != "" && (e.Version == 0 || n.created != "" && n.created != e.Value.arnTime()) {
		return e, notFound.errorf("Consumer %s of stream %s under account %s not found.", n.consumer, n.stream, account)
	}
	return e, err
}

func (r resource) arnTime() string { return strconv.FormatInt(r.CreatedMs/1000, 10) }

// write stores a conditional write. Every conflict is retriable.
func (c *call) write(ctx context.Context, stream string, w api.ObjectWrite) error {
	_, err := c.broker.AlterTopic(ctx, api.AlterTopicRequest{Name: stream, Objects: []api.ObjectWrite{w}})
	if api.CodeOf(err) == api.CodeDuplicateResource {
		return api.Errorf(api.CodeControllerNotAvailable, "stream %s was changed concurrently: try again", stream)
	}
	return err
}

// update changes a resource without losing concurrent changes. It may call change more than once.
func (c *call) update(ctx context.Context, n resourceName, change func(*resource) error) error {
	return retry(ctx, func() error {
		e, err := c.load(ctx, n)
		if err != nil {
			return err
		}
		if err := change(&e.Value); err != nil {
			return err
		}
		return c.write(ctx, n.stream, n.kind().Put(n.consumer, e.Value).If(e.Version))
	})
}
