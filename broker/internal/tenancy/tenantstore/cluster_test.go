package tenantstore_test

import (
	"path/filepath"
	"reflect"
	"strconv"
	"sync"
	"testing"
	"time"

	"github.com/flotilla-log/flotilla/broker"
	"github.com/flotilla-log/flotilla/broker/api"
	"github.com/flotilla-log/flotilla/broker/brokertest"
	"github.com/flotilla-log/flotilla/broker/internal/mq"
	"github.com/flotilla-log/flotilla/broker/internal/tenancy"
	"github.com/flotilla-log/flotilla/broker/internal/tenancy/tenantstore"
	"github.com/flotilla-log/flotilla/broker/internal/testkit/inspect"
	"github.com/flotilla-log/flotilla/broker/secure"
)

// cluster is a secured cluster. Its brokers are called directly, with stored names.
type cluster struct {
	*brokertest.Cluster
	ca         *secure.Authority
	engine     *tenantstore.Engine
	operations sync.Map
}

func start(t *testing.T, brokers int, tune func(*broker.Config)) *cluster {
	dir := t.TempDir()
	ca, _, err := secure.OpenAuthority(dir)
	ok(t, err)
	c := &cluster{ca: ca}
	c.Cluster = brokertest.Start(t, brokertest.Options{Brokers: brokers, Tune: func(cfg *broker.Config) {
		id := strconv.Itoa(int(cfg.ID))
		cfg.TLSDir, cfg.OffsetsPartitions = filepath.Join(dir, id), 1
		ok(t, ca.IssueBroker(cfg.TLSDir, id, nil, time.Hour))
		cfg.Seams.Messaging = func(b *broker.Broker, o mq.Operations) { c.operations.Store(b, o) }
		tune(cfg)
	}})
	c.engine = &tenantstore.Engine{Route: inspect.Of(c.Broker(1)).Route, Secured: true, Now: time.Now,
		CheckDelete: inspect.Of(c.Broker(1)).Modules.CheckTenantDeletion}
	return c
}

func (c *cluster) mq(id api.BrokerID) mq.Operations {
	o, _ := c.operations.Load(c.Broker(id))
	return o.(mq.Operations)
}

func (c *cluster) tenant(t *testing.T, name string) tenancy.Key {
	return try(c.engine.Create(t.Context(), tenancy.CreateRequest{Name: name, Admin: "admin"})).must(t).Key
}

func (c *cluster) topic(t *testing.T, name string, settings map[string]string) api.TopicPartition {
	t.Helper()
	try(c.Broker(1).CreateTopic(t.Context(), api.CreateTopicRequest{Name: name, Partitions: 1, Settings: settings,
		ReplicationFactor: 1})).must(t)
	return api.TopicPartition{Topic: name}
}

type result[T any] struct {
	value T
	err   error
}

func try[T any](value T, err error) result[T] { return result[T]{value, err} }

func (r result[T]) must(t *testing.T) T {
	t.Helper()
	ok(t, r.err)
	return r.value
}

func ok(t *testing.T, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}

func equal[T any](t *testing.T, got, want T) {
	t.Helper()
	if !reflect.DeepEqual(got, want) {
		t.Errorf("got %+v, want %+v", got, want)
	}
}

func refused(t *testing.T, err error, want api.Code) {
	t.Helper()
	if err == nil || api.CodeOf(err) != want {
		t.Errorf("got %v, want %v", err, want)
	}
}
