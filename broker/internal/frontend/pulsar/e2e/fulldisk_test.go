package e2e

import (
	"errors"
	"path/filepath"
	"testing"
	"time"

	"github.com/flotilla-log/flotilla/broker"
	"github.com/flotilla-log/flotilla/broker/api"
	"github.com/flotilla-log/flotilla/broker/brokertest"
	"github.com/flotilla-log/flotilla/broker/internal/pulsar/wire"
	"github.com/flotilla-log/flotilla/broker/internal/tenancy"
	"github.com/flotilla-log/flotilla/broker/internal/tenancy/tenantstore"
	"github.com/flotilla-log/flotilla/broker/internal/testkit/inspect"
	"github.com/flotilla-log/flotilla/broker/secure"
	"github.com/flotilla-log/flotilla/raftlog/vfs"
)

// A tenant's topic is stored under another name than its producer knows.
func TestFullDiskOfATenant(t *testing.T) {
	t.Parallel()
	const reserve = 1 << 20
	dir, disk := t.TempDir(), vfs.NewFaulty(vfs.Unsynced(vfs.OS()))
	ca, _, err := secure.OpenAuthority(dir)
	must(t, err)
	own, acme := filepath.Join(dir, "1"), filepath.Join(dir, "acme")
	must(t, ca.IssueBroker(own, "1", nil, time.Hour))
	c := brokertest.Start(t, brokertest.Options{Brokers: 1, Tune: func(cfg *broker.Config) {
		must(t, cfg.SetOption("pulsar-addr", "127.0.0.1:0"))
		cfg.TLSDir, cfg.SuperUsers = own, []api.Principal{{Type: api.UserPrincipal, Name: "broker-1"}}
		cfg.Seams.PartitionFS, cfg.DiskReserve = disk, reserve
	}})
	engine := &tenantstore.Engine{Route: inspect.Of(c.Broker(1)).Route, Secured: true, Now: time.Now}
	c.Eventually("a tenant", func() error {
		tenant, err := engine.Create(t.Context(), tenancy.CreateRequest{Name: "acme", Admin: "root"})
		if err != nil {
			return err
		}
		return ca.IssueClient(acme, "root@"+string(tenant.Key), time.Hour)
	})
	s := newSite(t, c.Broker(1), acme, "ada@acme")
	p := dial(s, s.addr, s.certified).connect("tls", "").produce("jobs").write(message(0, "a")).receipts(0)
	other := dial(s, s.addr, s.certified).connect("tls", "")

	disk.SetFreeBytes(reserve / 2)
	c.Eventually("the refusal of a reconnection", func() error {
		answer, err := other.send(&wire.Producer{Topic: full("jobs"), Epoch: 1}).read()
		must(t, err)
		if refusal, ok := answer.(*wire.Error); !ok || refusal.Code != wire.PersistenceError {
			return errors.New("got " + wire.Name(answer))
		}
		return nil
	})
	equal(t, expect[wire.SendError](p.write(message(1, "b"))).Code, wire.PersistenceError)
}
