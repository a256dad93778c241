package broker

import (
	"context"
	"net"
	"slices"
	"sync"
	"time"

	"github.com/flotilla-log/flotilla/broker/auth"
	"github.com/flotilla-log/flotilla/broker/secure"
)

const (
	// filesEvery is how often the files in TLSDir are looked at.
	filesEvery = 5 * time.Second
	// filesAgainAfter is how soon changed files are read again, which ends the sessions of a removed CA.
	filesAgainAfter = time.Second
	// sessionsEvery is how long a client that waits for something may go on after its session.
	sessionsEvery = time.Second
)

func (b *Broker) openSecurity(context.Context) (err error) {
	if b.cfg.TLSDir == "" {
		return nil
	}
	b.security, err = secure.Open(b.cfg.TLSDir, b.cfg.TLSMode)
	if err == nil {
		b.security.LogTo(b.log)
		b.metrics.LookAtTLS(b.tlsMetrics)
	}
	return err
}

func (b *Broker) openLogins(context.Context) error {
	b.logins = auth.New(b.admin.Credential)
	b.logins.TakeTenants(b.loginTenant)
	b.logins.TakeServerKeys(b.admin.ServerKey)
	if b.security != nil {
		b.logins.TakeClusterSecret(func() []byte { return b.security.GossipKeys()[0] })
	}
	if b.cfg.BootstrapPassword != "" {
		if err := b.makeFirstUser(); err != nil {
			return err
		}
	}
	if b.cfg.Tokens.Keys == "" {
		return nil
	}
	return b.logins.TakeTokens(b.cfg.Tokens, b.security.Trusted, b.log.Named("tokens"))
}

// protect puts TLS on a listener, if the broker has been given certificates. protocols are what is spoken there.
func (b *Broker) protect(l net.Listener, protocols ...string) net.Listener {
	if b.security == nil {
		return l
	}
	return b.security.Listener(l, protocols...)
}

func (b *Broker) certificateExpires() time.Time {
	if b.security == nil {
		return time.Time{}
	}
	return b.security.Expires()
}

// protection returns server.Config.Protect for the protocol of a listener.
func (b *Broker) protection(of listener) func(string, net.Listener, ...string) net.Listener {
	return func(name string, l net.Listener, alpn ...string) net.Listener {
		if of.certificateOnly {
			l = b.protect(l, alpn...)
		} else if l = b.quotas.Listener(l); b.security != nil {
			l = b.audit.Listener(b.loginListener(of.protocol, name, l, alpn), name)
		}
		if b.security != nil && !of.protocol.Reauthenticates {
			l = secure.Ending(l)
		}
		return l
	}
}

// watchSecurity takes new certificates and keys into use, and ends the sessions that are over.
func (b *Broker) watchSecurity() {
	if b.security == nil {
		return
	}
	var credentials sync.WaitGroup
	defer credentials.Wait()
	credentials.Go(func() { b.admin.WatchCredentials(b.ctx, b.logins.Retire) })
	tick := time.NewTicker(filesEvery)
	defer tick.Stop()
	sessions := time.NewTicker(sessionsEvery)
	defer sessions.Stop()
	if err := b.security.Check(secure.Needs{Broker: b.tlsNeeds().Broker}); err != nil {
		b.log.Warn("other brokers will reject this broker's certificate", "dir", b.cfg.TLSDir, "error", err)
	}
	logged := b.logTLSFindings(nil)
	for {
		select {
		case <-tick.C:
			next := b.reloadSecurity()
			tick.Reset(next)
			logged = b.logTLSFindings(logged)
		case <-sessions.C:
			b.logins.EndSessions()
		case <-b.ctx.Done():
			return
		}
	}
}

// reloadSecurity returns the time until the next reload.
func (b *Broker) reloadSecurity() time.Duration {
	changed, _ := b.security.ReloadFor(b.tlsNeeds()) // tlsFindings reports the error
	if !changed {
		return filesEvery
	}
	b.log.Info("certificates and keys have changed", "dir", b.cfg.TLSDir, "valid until", b.security.Expires())
	if err := b.members.Load().SetKeys(b.security.GossipKeys()); err != nil {
		b.log.Warn("cannot change the gossip keys", "error", err)
	}
	return filesAgainAfter
}

// Exposed lists the addresses at which this broker can be reached from other machines.
func (c *Config) Exposed() []string {
	var addrs []string
	for _, l := range c.listeners() {
		addrs = append(addrs, l.addr)
	}
	addrs = slices.Insert(addrs, min(1, len(addrs)), c.PeerAddr, c.GossipAddr) // after gRPC, as their ports are
	var out []string
	for _, a := range addrs {
		host, _, err := net.SplitHostPort(a)
		if ip := net.ParseIP(host); err == nil && host != "localhost" && (ip == nil || !ip.IsLoopback()) {
			out = append(out, a)
		}
	}
	return out
}
