package store

import (
	"cmp"
	"context"
	"encoding/json"
	"maps"
	"slices"
	"sync"
	"time"

	"github.com/hashicorp/go-hclog"

	"github.com/flotilla-log/flotilla/broker/internal/schemas"
	"github.com/flotilla-log/flotilla/broker/internal/tenancy"
	"github.com/flotilla-log/flotilla/broker/metadata"
	"github.com/flotilla-log/flotilla/broker/service"
)

// host is what a leader needs from its broker.
type host struct {
	metadata func() *metadata.State
	// current returns the metadata with everything that was committed before the call.
	current func(context.Context) (*metadata.State, error)
	now     func() time.Time
	parser  *parser
	logger  hclog.Logger
}

// leader serves requests for one term.
type leader struct {
	host
	machine *machine
	confirm func(context.Context) error // asks a quorum whether the term goes on
	propose func(context.Context, []byte) (any, error)
	turns   sync.Map // a channel for each tenant, which is full while a request writes
}

func (l *leader) submit(ctx context.Context, c command) error {
	result, err := l.propose(ctx, c.encode())
	refusal, _ := result.(error)
	return cmp.Or(err, refusal)
}

// dropDeletedTenants removes the spaces of tenants that no longer exist.
func (l *leader) dropDeletedTenants(ctx context.Context) error {
	var tenants []tenancy.Key
	err := l.machine.Read(func(s *state) error {
		tenants = slices.Collect(maps.Keys(s.spaces))
		return nil
	})
	for _, k := range tenants {
		if k == tenancy.Default || l.metadata().Tenant(k) != nil {
			continue
		}
		cluster, err := l.current(ctx) // this broker may not have heard of a new tenant
		if err == nil && cluster.Tenant(k) == nil {
			l.turns.Delete(k)
			err = l.submit(ctx, command{tenant: k, drop: true, change: &change{}})
		}
		if err != nil {
			return err
		}
	}
	return err
}

// request is one call at the leader.
type request struct {
	*leader
	ctx    context.Context
	tenant tenancy.Key
	nonce  string // the same for each attempt
}

func (r *request) read(f func(*space) error) error {
	return r.machine.Read(func(s *state) error { return f(s.space(r.tenant)) })
}

// takeTurn waits until no other request writes to the tenant's space.
func (r *request) takeTurn() (release func(), _ error) {
	value, _ := r.turns.LoadOrStore(r.tenant, make(chan struct{}, 1))
	turn := value.(chan struct{})
	select {
	case turn <- struct{}{}:
		return func() { <-turn }, nil
	case <-r.ctx.Done():
		return nil, service.TimedOut(r.ctx)
	}
}

// write replicates the change that plan makes, at most once for a nonce. plan also sets what reply points to.
// allowed is asked about a change with current metadata.
func (r *request) write(reply any, plan func(*change) error, allowed func(*space, *metadata.State) error) error {
	release, err := r.takeTurn()
	if err != nil {
		return err
	}
	defer release()
	c := command{tenant: r.tenant, change: &change{}}
	err = r.machine.Read(func(s *state) error {
		c.base = s.space(r.tenant).revision
		if i := slices.IndexFunc(s.receipts, func(old receipt) bool { return old.nonce == r.nonce }); i >= 0 {
			c.receipt = s.receipts[i]
			return json.Unmarshal([]byte(c.receipt.reply), reply)
		}
		return nil
	})
	if err != nil || c.receipt.nonce != "" {
		return err
	}
	refusal := plan(c.change)
	err = r.machine.Read(func(s *state) error {
		if s.space(r.tenant).revision != c.base { // a proposal that timed out has been applied
			return errStale
		}
		return cmp.Or(refusal, s.checkRoom(r.tenant, c.change))
	})
	if err != nil || c.change.empty() {
		return err
	}
	if c.change.isExtended() {
		if err := r.requireContexts(r.ctx); err != nil {
			return err
		}
	}
	cluster, err := r.current(r.ctx)
	if err != nil {
		return err
	}
	if r.tenant != tenancy.Default && cluster.Tenant(r.tenant) == nil {
		return schemas.NotPermitted.Errorf("tenant %q was deleted", r.tenant.Name())
	}
	encoded, err := json.Marshal(reply)
	if err = cmp.Or(err, r.read(func(s *space) error { return allowed(s, cluster) })); err != nil {
		return err
	}
	c.receipt = receipt{r.nonce, string(encoded)}
	return r.submit(r.ctx, c)
}

// query makes a request handler of a function that only reads.
func query[Req, Resp any](f func(*space, Req) (Resp, error)) func(*request, Req) (Resp, error) {
	return func(r *request, req Req) (resp Resp, err error) {
		err = r.read(func(s *space) error {
			resp, err = f(s, req)
			return err
		})
		return resp, err
	}
}

// update makes a request handler of a function that changes a subject without parsing.
func update[Req, Resp any](
	f func(*space, Req, *change) (Resp, error), subject func(*Req) string,
) func(*request, Req) (Resp, error) {
	return func(r *request, req Req) (resp Resp, err error) {
		err = r.write(&resp, func(c *change) error {
			return r.read(func(s *space) error {
				resp, err = f(s, req, c)
				return err
			})
		}, r.unlessMirrored(subject(&req)))
		return resp, err
	}
}
