package matrix

import (
	"context"
	"crypto/rand"
	"errors"
	"fmt"
	"slices"
	"sync"
	"time"

	"github.com/flotilla-log/flotilla/client"
)

// denialWait is how long a client without permission tries to send or receive. Some clients retry a denial, and some
// protocols deny a consumer by delivering nothing.
const denialWait = 3 * time.Second

// held has a flow for each backlog, which stays connected while its user loses access.
type held struct {
	mu    sync.Mutex
	flows map[string]flow // by the state's String
	close func()
}

// hold opens the flows, and proves that each delivers.
func (tr *trial) hold(e endpoint) *held {
	lifetime, cancel := context.WithCancel(tr.t.Context())
	var sessions sync.WaitGroup
	h := &held{flows: map[string]flow{}, close: func() {
		cancel()
		sessions.Wait()
	}}
	tr.t.Cleanup(h.close)
	tr.each("connecting", func(ctx context.Context, st *state) error {
		if st.backlog == nil {
			return nil
		}
		return eventually(ctx, func(ctx context.Context) error {
			defer st.backlog.consumerLost()
			connection, abandon := context.WithCancel(lifetime)
			defer context.AfterFunc(ctx, abandon)()
			opened := make(chan error)
			sessions.Go(func() {
				// The session's error says only that a client without permission could not close in order.
				_ = e.with(connection, func(s *session) error {
					err := h.open(ctx, s, st)
					opened <- err
					if err == nil {
						<-connection.Done()
					}
					return nil
				})
			})
			return <-opened
		})
	})
	return h
}

func (h *held) open(ctx context.Context, s *session, st *state) error {
	f, err := st.backlog.open(s)
	if err != nil {
		return err
	}
	if _, err := st.backlog.roundTrip(ctx, f); err != nil {
		return err
	}
	h.mu.Lock()
	defer h.mu.Unlock()
	h.flows[st.String()] = f
	return nil
}

// requireDenial requires that a flow can neither send to a backlog nor receive its pending messages.
func requireDenial(ctx context.Context, b *backlog, f flow) error {
	receiving, cancel := context.WithTimeout(ctx, denialWait)
	defer cancel()
	for err := error(nil); err == nil && receiving.Err() == nil; {
		var bodies []string
		bodies, err = f.receive(receiving)
		if slices.ContainsFunc(bodies, func(body string) bool { return b.messages[body] == pending }) {
			return fmt.Errorf("a consumer without permission has received %q", bodies)
		}
	}
	sending, cancel := context.WithTimeout(ctx, denialWait)
	defer cancel()
	body, err := b.send(sending, f.send)
	if err == nil {
		return errors.New("a send without permission was acknowledged")
	}
	b.messages[body] = forbidden
	return nil
}

// requireDenials checks the held flows, and then new clients of the same user.
func (tr *trial) requireDenials(h *held, e endpoint) {
	tr.each("using old connections", func(ctx context.Context, st *state) error {
		if st.backlog == nil {
			return nil
		}
		return requireDenial(ctx, st.backlog, h.flows[st.String()])
	})
	h.close()
	tr.each("using new connections", func(ctx context.Context, st *state) (violation error) {
		ctx, cancel := context.WithTimeout(ctx, 3*denialWait)
		defer cancel()
		_ = e.with(ctx, func(s *session) error { // Errors are expected here.
			violation = requireDenialOfNewClients(s, st)
			return nil
		})
		return violation
	})
}

func requireDenialOfNewClients(s *session, st *state) error {
	if st.backlog == nil {
		if st.check(s) == nil {
			return errors.New("a client without permission has read the state")
		}
		return nil
	}
	var f flow
	var sendErr, receiveErr error
	if f.receive, receiveErr = st.backlog.receiver(s); receiveErr != nil {
		f.receive = func(context.Context) ([]string, error) { return nil, receiveErr }
	}
	if f.send, sendErr = st.backlog.sender(s); sendErr != nil {
		f.send = func(context.Context, string) error { return sendErr }
	}
	return requireDenial(s.ctx, st.backlog, f)
}

func revoke(tr *trial) {
	e := tr.begin(*brokerBinary)
	c, colleague := e.cluster, e
	colleague.login = c.addUser(tr.newLogin("colleague", "colleague"))
	h := tr.hold(e)
	c.await(func(ctx context.Context) error {
		_, err := c.admin.DeleteACLs(ctx, client.ACL{Principal: "User:" + e.user})
		return err
	})
	tr.refill(colleague)
	tr.requireDenials(h, e)
	c.grant(e.user)
	tr.verify(e)
}

const tenantName, tenantAdmin = "acme", "owner"

func deleteTenant(tr *trial) {
	c := tr.start(*brokerBinary)
	c.configure()
	old := endpoint{cluster: c, login: c.addTenant(tenantAdmin)}
	tr.create(old)
	h := tr.hold(old)
	c.await(func(ctx context.Context) error {
		tenants, err := c.admin.ListTenants(ctx)
		if err != nil || len(tenants) == 0 {
			return err
		}
		return c.admin.DeleteTenant(ctx, tenantName, true)
	})
	for _, topic := range c.topics(true) {
		if slices.ContainsFunc(tr.states, func(st *state) bool { return st.owns(topic.Topic) }) {
			tr.t.Errorf("the topic %s has outlived its tenant", topic.Topic)
		}
	}

	// The old user's name exists in the new tenant too. Its failed logins delay all of its logins, so another user works.
	successor := endpoint{cluster: c, login: c.addTenant("successor")}
	tr.each("looking for old state", func(ctx context.Context, st *state) error {
		ctx, cancel := context.WithTimeout(ctx, denialWait)
		defer cancel()
		if st.check != nil && successor.with(ctx, st.check) == nil {
			return errors.New("the new tenant has the state of the deleted one")
		}
		return nil // A backlog notices old messages when it is created again.
	})
	tr.states = selectedStates()
	tr.create(successor)
	tr.requireDenials(h, old)
	tr.verify(successor)
}

// addTenant creates the tenant with tenantAdmin, makes a user an administrator too, and returns that user's login.
func (c *cluster) addTenant(user string) login {
	c.await(func(ctx context.Context) error {
		tenants, err := c.admin.ListTenants(ctx)
		if err == nil && len(tenants) == 0 { // Otherwise an earlier attempt has succeeded.
			_, err = c.admin.CreateTenant(ctx, client.TenantSpec{Name: tenantName, Admin: tenantAdmin, Password: rand.Text()})
		}
		return err
	})
	var tenant client.Tenant
	c.await(func(ctx context.Context) (err error) {
		tenant, err = c.admin.AlterTenant(ctx, tenantName, client.TenantChange{Admin: user, Password: rand.Text()})
		return err
	})
	c.awaitMetadata()
	l := c.newLogin(user+"@"+tenantName, user+"@"+tenant.Key)
	withCertificate, err := client.New(c.Addrs()[:replicas], client.WithTLS(l.certificate))
	must(c.t, err)
	defer func() { _ = withCertificate.Close() }()
	c.await(func(ctx context.Context) (err error) {
		l.secretKey, err = withCertificate.Admin().SetPasswordAndKey(ctx, user, l.password)
		return err
	})
	c.awaitMetadata()
	return l
}
