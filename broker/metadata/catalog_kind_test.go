package metadata

import (
	"errors"
	"reflect"
	"testing"

	"github.com/flotilla-log/flotilla/broker/api"
	"github.com/flotilla-log/flotilla/broker/internal/catalog"
	"github.com/flotilla-log/flotilla/proto/feature"
)

// This file is all that the kind test.binding needs.

type binding struct {
	Pattern string `json:"pattern"`
}

var bindings = catalog.Register(catalog.Kind[binding]{
	Name: "test.binding", Scope: catalog.TopicScope, Since: feature.Catalog, CountMax: 2,
	Validate: func(b *binding) error {
		if b.Pattern == "" {
			return errors.New("the pattern is empty")
		}
		return nil
	},
})

func TestCatalogKindSurvivesSnapshotAndRestart(t *testing.T) {
	t.Parallel()
	c := newTestCluster(t, 1, 2, 3)
	c.bootstrap()
	c.register(1, 2, 3)
	c.propose(c.leader(), &RaiseLevel{To: feature.Catalog})
	put := func(name, pattern string) []catalog.Write {
		return catalog.Writes([]api.ObjectWrite{bindings.Put(name, binding{pattern})})
	}
	create := topic("orders", 1)
	create.Objects = put("in the snapshot", "eu.*")
	first := c.propose(c.leader(), create).Index
	c.ensureSame()
	for _, n := range c.nodes {
		must(t, n.raft.Snapshot().Error())
	}
	second := c.propose(c.leader(), &AlterTopic{Name: "orders", Objects: put("only in the log", "us.*")}).Index
	for _, n := range c.nodes {
		must(t, n.Kill())
		n.stop()
	}
	for _, n := range c.nodes {
		n.start()
	}
	want := []catalog.Entry[binding]{
		{Name: "in the snapshot", Version: first, Value: binding{"eu.*"}},
		{Name: "only in the log", Version: second, Value: binding{"us.*"}},
	}
	for id, n := range c.nodes {
		c.eventually("the log is replayed", func() bool { return n.State().Version >= second })
		got, err := bindings.List(n.State().Catalog.Of(catalog.Topic("orders")))
		if err != nil || !reflect.DeepEqual(got, want) {
			t.Errorf("broker %d has %+v, %v; want %+v", id, got, err, want)
		}
	}
}
