package topology

import (
	"context"
	"slices"
	"time"

	"github.com/flotilla-log/flotilla/broker/api"
	"github.com/flotilla-log/flotilla/broker/internal/catalog"
	"github.com/flotilla-log/flotilla/broker/internal/mq"
	"github.com/flotilla-log/flotilla/broker/internal/mq/registry"
	useraccount "github.com/flotilla-log/flotilla/broker/internal/ops/account"
	"github.com/flotilla-log/flotilla/broker/internal/tenancy"
	"github.com/flotilla-log/flotilla/broker/metadata"
	"github.com/flotilla-log/flotilla/broker/wake"
)

// This file applies the mq.Checks with which the authorizer passes a call on. It also removes the permissions in a
// virtual host that is deleted.

// reviewPause is the shortest time between two reviews of all lasting checks.
const reviewPause = 20 * time.Millisecond

// checkForwarding checks a call that makes the broker pass messages on to an exchange, if exchange names one.
func (t *Topology) checkForwarding(checks mq.Checks, vhost string, exchange any) error {
	name, named := exchange.(string)
	if named && checks.Topics != nil && t.leadsToTopics(vhost, name) {
		return checks.Topics()
	}
	return nil
}

// leadsToTopics reports whether any message can get from an exchange to mq.TopicExchange.
func (t *Topology) leadsToTopics(vhost, exchange string) bool {
	seen := map[string]bool{}
	for work := []string{exchange}; len(work) > 0; work = work[1:] {
		if !seen[work[0]] {
			seen[work[0]] = true
			work = t.appendSuccessors(work, mq.Name{VHost: vhost, Name: work[0]})
		}
	}
	return seen[mq.TopicExchange]
}

func (t *Topology) appendSuccessors(names []string, exchange mq.Name) []string {
	t.mu.RLock()
	defer t.mu.RUnlock()
	if x := t.exchanges[exchange]; x != nil && x.alternate != nil {
		names = append(names, *x.alternate)
	}
	for _, b := range t.bindings[exchange] {
		if b.ToExchange {
			names = append(names, b.Destination)
		}
	}
	return names
}

// checked adds the checks of a queue's dead-letter exchange to a declaration.
func (t *Topology) checked(
	ctx context.Context, req mq.DeclareQueue, declare func(context.Context, mq.DeclareQueue) (mq.QueueStatus, error),
) (mq.QueueStatus, error) {
	if err := t.checkForwarding(req.Checks, req.Name.VHost, req.Arguments["x-dead-letter-exchange"]); err != nil {
		return mq.QueueStatus{}, err
	}
	status, err := declare(ctx, req)
	if err == nil {
		t.keepChecking(req.Checks, req.Owner, status.Name, keyOf(registry.Queue, status.Name))
	}
	return status, err
}

// keepChecking keeps a call's lasting check as long as its connection and its object, which is a temporary queue or a
// binding of one.
func (t *Topology) keepChecking(checks mq.Checks, owner mq.Owner, queue mq.Name, object registry.Key) {
	check := checks.Lasting
	if check == nil {
		return
	}
	c := t.addCheck(owner, queue, object, check)
	if c != nil {
		lastingCheck{c, check}.run() // the ACLs may have changed during the call
	}
}

func (t *Topology) addCheck(owner mq.Owner, queue mq.Name, object registry.Key, check func() error) *connection {
	t.mu.Lock()
	defer t.mu.Unlock()
	c, q := t.connections[owner], t.queues[queue]
	unbound := object.Kind == registry.QueueBinding && t.bindings[nameOf(object)][object] == nil
	if c == nil || q.Queue == nil || !q.Temporary() || unbound {
		return nil
	}
	obsolete := func(l lastingCheck) bool { return l.connection == c || t.connections[l.connection.owner] == nil }
	t.checks[object] = append(slices.DeleteFunc(t.checks[object], obsolete), lastingCheck{c, check})
	return c
}

// lastingCheck is a permission without which a connection is closed.
type lastingCheck struct {
	connection *connection
	check      func() error
}

func (l lastingCheck) run() {
	if err := l.check(); err != nil {
		l.connection.Disconnect("a permission was revoked: " + err.Error())
	}
}

// reviewChecks runs all lasting checks after each change of the ACLs.
func (t *Topology) reviewChecks() {
	var reviewed uint64
	for {
		changed := t.route.Metadata.Changed()
		if revision := t.route.Metadata.Latest().ACLRevision; revision != reviewed {
			reviewed = revision
			for _, l := range t.openChecks() {
				l.run()
			}
			wake.Pause(t.ctx, reviewPause)
		}
		select {
		case <-changed:
		case <-t.ctx.Done():
			return
		}
	}
}

func (t *Topology) openChecks() (open []lastingCheck) {
	t.mu.RLock()
	defer t.mu.RUnlock()
	for _, list := range t.checks {
		for _, l := range list {
			if t.connections[l.connection.owner] != nil {
				open = append(open, l)
			}
		}
	}
	return open
}

// RequireVHost refuses with mq.NotFound unless a virtual host exists.
func (t *Topology) RequireVHost(ctx context.Context, stored string) error {
	if stored == "" {
		return noVHost(stored)
	}
	return t.checkScope(ctx, mq.Scope{VHost: stored})
}

// revocationsMax bounds the accounts that one command changes.
const revocationsMax = 100

// RevokePermissions removes the permissions and topic permissions of all users in a virtual host.
func (t *Topology) RevokePermissions(ctx context.Context, stored string) error {
	s, err := t.route.UpToDate(ctx)
	if err != nil {
		return err
	}
	entries, err := useraccount.Kind.List(s.Catalog.Of(catalog.Cluster()))
	if err != nil {
		return err
	}
	tenant, vhost := tenancy.Split(stored)
	var writes []api.ObjectWrite
	for _, e := range entries {
		next := e.Value.With(useraccount.Edit{Revoke: vhost, RevokeTopics: vhost})
		changed := len(next.Permissions)+len(next.Topics) < len(e.Value.Permissions)+len(e.Value.Topics)
		if changed && tenancy.Of(e.Name) == tenant {
			writes = append(writes, useraccount.Kind.Put(e.Name, next).If(e.Version))
		}
	}
	for chunk := range slices.Chunk(writes, revocationsMax) {
		err := t.route.Change(ctx, &metadata.AlterBroker{Broker: api.NoBroker, Objects: catalog.Writes(chunk)})
		if err != nil {
			return err
		}
	}
	return nil
}
