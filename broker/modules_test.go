package broker_test

import (
	"context"
	"fmt"
	"slices"
	"testing"

	"github.com/flotilla-log/flotilla/broker"
	"github.com/flotilla-log/flotilla/broker/api"
	"github.com/flotilla-log/flotilla/broker/brokertest"
	"github.com/flotilla-log/flotilla/broker/internal/module"
	"github.com/flotilla-log/flotilla/broker/internal/ops"
	"github.com/flotilla-log/flotilla/broker/internal/storage"
	"github.com/flotilla-log/flotilla/broker/internal/storage/objectstore"
	"github.com/flotilla-log/flotilla/broker/internal/tables/state"
	"github.com/flotilla-log/flotilla/broker/internal/testkit/countermodule"
	"github.com/flotilla-log/flotilla/broker/internal/testkit/inspect"
)

func startOne(t *testing.T, store objectstore.Store, restoreFrom string) *brokertest.Cluster {
	return brokertest.Start(t, brokertest.Options{Brokers: 1, Tune: func(cfg *broker.Config) {
		cfg.Seams.ObjectStore, cfg.RestoreFrom = store, restoreFrom
	}})
}

// add calls the counter as a front end would. It first waits for a leader, with calls that add nothing.
func add(t *testing.T, c *brokertest.Cluster, amount uint64) uint64 {
	t.Helper()
	b, op := inspect.Of(c.Broker(1)).Access("grpc")(api.Caller{}), &ops.Op{Name: "AddToCounter"}
	c.Eventually("the counter has a leader", func() error {
		_, err := ops.Invoke(t.Context(), b, op, countermodule.Operations.Add, 0)
		return err
	})
	counter, err := ops.Invoke(t.Context(), b, op, countermodule.Operations.Add, amount)
	if err != nil {
		t.Fatal(err)
	}
	return counter
}

func awaitWarning(t *testing.T, c *brokertest.Cluster, warning string) {
	c.Eventually("the status says: "+warning, func() error {
		status, err := c.Broker(1).Status(t.Context())
		if err == nil && !slices.Contains(status.Warnings, warning) {
			return fmt.Errorf("the warnings are %q", status.Warnings)
		}
		return err
	})
}

func TestAddedModuleSurvivesARestoreAndAppearsInStatus(t *testing.T) {
	broker.AddModule(t, func() module.Module { return countermodule.New() })
	store := objectstore.NewMemory(1)
	c := startOne(t, store, "")
	_, err := c.Broker(1).CreateTopic(t.Context(), api.CreateTopicRequest{Name: countermodule.Topic})
	if api.CodeOf(err) != api.CodeInvalidTopic {
		t.Fatalf("creating the module's topic as a client: %v", err)
	}
	add(t, c, 40)
	awaitWarning(t, c, "the counter is at 40")
	var backup storage.Backup
	c.Eventually("a backup is made", func() (err error) {
		backup, err = c.Broker(1).CreateBackup(t.Context(), storage.CreateRequest{})
		return err
	})
	add(t, c, 100)
	c.Crash(1)

	restored := startOne(t, store, backup.ID)
	awaitWarning(t, restored, "the counter is at 40")
	if counter := add(t, restored, 2); counter != 42 {
		t.Errorf("after the restore, 40 + 2 = %d", counter)
	}
}

// recorder notes each step of its lifecycle, and whether the counter's replica is open then.
type recorder struct {
	*countermodule.Module
	host  *module.Host
	steps []string
}

func (r *recorder) note(step string) {
	p := r.host.Route.Metadata.Latest().Find(api.TopicPartition{Topic: countermodule.Topic})
	if p != nil {
		if h := r.host.Route.Replicas().Get(p); h != nil && h.Open() != nil {
			step += " with the replica"
		}
	}
	r.steps = append(r.steps, step)
}

func (r *recorder) Open(h *module.Host) {
	r.host = h
	r.Module.Open(h)
	r.note("open")
}

func (r *recorder) Start()                { r.note("start") }
func (r *recorder) Flush(context.Context) { r.note("flush") }
func (r *recorder) Stop()                 { r.note("stop") }
func (r *recorder) Close()                { r.note("close") }

func TestModuleStopsBeforeItsReplicasAndClosesAfterThem(t *testing.T) {
	r := &recorder{Module: countermodule.New()}
	broker.AddModule(t, func() module.Module { return r })
	c := startOne(t, objectstore.NewMemory(1), "")
	add(t, c, 1)
	c.Stop(1)
	want := []string{"open", "start", "flush with the replica", "stop with the replica", "close"}
	if !slices.Equal(r.steps, want) {
		t.Errorf("the steps are %q, want %q", r.steps, want)
	}
}

func TestClientsCannotWriteTheStateOfTables(t *testing.T) {
	c := startOne(t, objectstore.NewMemory(1), "")
	for _, w := range []api.ObjectWrite{state.Kind.Put("orders", state.Table{}), state.Kind.Delete("orders"),
		state.Removals.Put("files/x", state.Removal{}), state.TenantRemovals.Put("x", state.Removal{})} {
		err := c.Broker(1).AlterBroker(t.Context(), api.AlterBrokerRequest{Broker: api.NoBroker,
			Objects: []api.ObjectWrite{w}})
		if api.CodeOf(err) != api.CodeInvalidRequest {
			t.Errorf("%s: %v", w.Kind, err)
		}
	}
}
