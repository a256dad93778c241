package sim

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"math/rand/v2"
	"slices"
	"sync"
	"sync/atomic"

	"github.com/flotilla-log/flotilla/broker/api"
	"github.com/flotilla-log/flotilla/broker/internal/catalog"
	"github.com/flotilla-log/flotilla/broker/internal/ops/account"
	"github.com/flotilla-log/flotilla/broker/internal/tenancy"
	"github.com/flotilla-log/flotilla/broker/internal/testkit/inspect"
	"github.com/flotilla-log/flotilla/broker/metadata"
	"github.com/flotilla-log/flotilla/broker/route"
)

const tenantPartitions = 2

// tenantWork creates and deletes one tenant again and again, while several brokers add objects to it. The simulation
// has no TLS, so it proposes the metadata commands itself.
type tenantWork struct {
	r          *run
	rng        *rand.Rand
	stop, done atomic.Bool
}

func withTenants(p Plan) Plan {
	p.Tenants, p.Pace, p.Absent = true, 30*milli, allWork
	p.MustCheck = []string{"deleted tenants", "full tenants", "states of tenants"}
	return p
}

func (r *run) startTenants() error {
	if r.plan.Tenants {
		r.tenants = &tenantWork{r: r, rng: rand.New(rand.NewPCG(r.plan.Seed, 64))}
		r.work.wg.Go(r.tenants.work)
	}
	return nil
}

func (r *run) endTenants() error {
	if r.tenants == nil {
		return nil
	}
	r.tenants.stop.Store(true)
	return r.eventually(groupWithin, func(context.Context) error {
		if !r.tenants.done.Load() {
			return errors.New("the last tenant is not deleted")
		}
		return nil
	})
}

func (w *tenantWork) work() {
	defer w.done.Store(true)
	deleted := map[tenancy.Key]bool{}
	var alive tenancy.Key // its creation succeeded, and its deletion was not tried
	for n := 0; w.r.work.taper(100*milli, n) == nil; n++ {
		var s *metadata.State
		if w.on(w.pick(), func(ctx context.Context, r *route.Router) (err error) {
			s, err = r.UpToDate(ctx)
			return err
		}) != nil {
			continue
		}
		if err := checkTenants(s, alive, deleted); err != nil {
			w.r.problem("%v", err)
			return
		}
		w.r.checked("states of tenants", 1)
		switch t := s.Tenants["acme"]; {
		case t == nil && w.stop.Load():
			return
		case t == nil:
			cmd := &metadata.CreateTenant{Initial: tenancy.Limits{Partitions: tenantPartitions}}
			if cmd.Key = tenancy.NewKey("acme"); w.race(cmd)[0] == nil {
				alive = cmd.Key
			}
		case w.stop.Load() || w.rng.IntN(3) == 0:
			alive = tenancy.Default
			errs := w.race(slices.Insert(w.objects(s, t.Key), 0,
				metadata.Command(&metadata.DeleteTenant{Key: t.Key, Force: true}))...)
			if deleted[t.Key] = errs[0] == nil; deleted[t.Key] {
				w.r.checked("deleted tenants", 1)
			}
		default:
			w.r.checked("full tenants", s.TenantPartitions(t.Key)/tenantPartitions)
			w.race(w.objects(s, t.Key)...)
		}
	}
}

// objects returns commands for a user with a tag, an ACL, a group, and more topics than the limit allows.
func (w *tenantWork) objects(s *metadata.State, k tenancy.Key) []metadata.Command {
	name, key := k.Qualify(fmt.Sprint(w.rng.Uint32())), []byte{1}
	cmds := []metadata.Command{
		&metadata.AlterUser{Name: name, Set: map[api.Mechanism]metadata.Credential{
			api.ScramSHA256: {Iterations: 4096, Salt: key, StoredKey: key, ServerKey: key}}},
		&metadata.AlterAccount{Name: name, Account: account.Kind.Put(name, account.Account{Tags: []string{"a"}}).Value,
			CountMax: account.Kind.CountMax},
		&metadata.AlterACLs{Add: []api.ACL{{Type: api.ResourceTopic, Name: name}}},
		&metadata.AlterGroup{Group: name, Set: map[string]string{metadata.ShareReset: metadata.ShareEarliest}},
	}
	brokers := slices.Sorted(maps.Keys(s.Brokers))[:min(3, len(s.Brokers))]
	for i := range tenantPartitions + 1 {
		cmds = append(cmds, &metadata.CreateTopic{Name: fmt.Sprint(name, "-", i), Assignment: [][]api.BrokerID{brokers},
			ID: [16]byte(fmt.Appendf(nil, "%016x", w.rng.Uint64())), ReplicationFactor: int16(len(brokers))})
	}
	return cmds
}

func (w *tenantWork) pick() *Node { return oneOf(w.rng, w.r.c.Members()...) }

func (w *tenantWork) on(n *Node, call func(context.Context, *route.Router) error) error {
	b := n.serving()
	if b == nil {
		return errors.New("the broker is down")
	}
	ctx, cancel := context.WithTimeout(w.r.work.ctx, impatience)
	defer cancel()
	return call(ctx, inspect.Of(b).Route)
}

// race proposes commands at the same time, through random brokers.
func (w *tenantWork) race(cmds ...metadata.Command) []error {
	errs := make([]error, len(cmds))
	var wg sync.WaitGroup
	for i, cmd := range cmds {
		n := w.pick()
		wg.Go(func() {
			errs[i] = w.on(n, func(ctx context.Context, r *route.Router) error { return r.Change(ctx, cmd) })
		})
	}
	wg.Wait()
	return errs
}

// checkTenants checks current metadata: acknowledged changes last, limits hold, and nothing outlives its tenant.
func checkTenants(s *metadata.State, alive tenancy.Key, deleted map[tenancy.Key]bool) error {
	if alive != tenancy.Default && s.Tenant(alive) == nil {
		return fmt.Errorf("tenant %s is lost", alive)
	}
	for _, t := range s.Tenants {
		if deleted[t.Key] {
			return fmt.Errorf("the deleted tenant %s is back", t.Key)
		}
		if n := s.TenantPartitions(t.Key); n > tenantPartitions {
			return fmt.Errorf("tenant %s has %d partitions, and its limit is %d", t.Key, n, tenantPartitions)
		}
	}
	names := slices.Concat(s.TopicNames(), slices.Collect(maps.Keys(s.Users)),
		s.GroupNames())
	for _, a := range s.ACLs {
		names = append(names, a.Name)
	}
	for _, o := range s.Catalog.Of(catalog.Cluster()) {
		names = append(names, o.Name)
	}
	for _, name := range names {
		if k := tenancy.Of(name); k != tenancy.Default && s.Tenant(k) == nil {
			return fmt.Errorf("%q has outlived its tenant", name)
		}
	}
	return nil
}
