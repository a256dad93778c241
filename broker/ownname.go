package broker

import (
	"context"
	"fmt"
	"net"
	"slices"

	"github.com/flotilla-log/flotilla/broker/api"
	"github.com/flotilla-log/flotilla/membership"
)

// resolveListenHosts waits until each host name in a listen address resolves to an address of this machine. It keeps
// the answers for listenOn, because the next lookup may reach a DNS server that still has the old record.
func (b *Broker) resolveListenHosts(ctx context.Context) error {
	c := &b.cfg
	var addrs []string
	if c.Seams.PeerListener == nil {
		addrs = append(addrs, c.PeerAddr)
	}
	for _, l := range c.listeners() {
		if l.socket == nil {
			addrs = append(addrs, l.addr)
		}
	}
	b.resolved = map[string]string{}
	for _, addr := range addrs {
		host, port, err := net.SplitHostPort(addr)
		if err != nil || !membership.IsName(host) {
			continue
		}
		err = c.Seams.Resolver.Await(ctx, b.log, host, func(ips []net.IPAddr) error {
			// As in net.Listen, the first IPv4 address is preferred.
			ip := ips[max(0, slices.IndexFunc(ips, func(a net.IPAddr) bool { return a.IP.To4() != nil }))].String()
			probe, err := net.Listen("tcp", net.JoinHostPort(ip, "0"))
			if err != nil {
				return err
			}
			b.resolved[addr] = net.JoinHostPort(ip, port)
			return probe.Close()
		})
		if err != nil {
			return fmt.Errorf("listening on %s: %w", addr, err)
		}
	}
	return nil
}

// addressProblems reports an advertised host name that does not lead to this broker.
func (b *Broker) addressProblems() []api.PartitionProblem {
	if m := b.members.Load(); m != nil {
		if err := m.AddressProblem(); err != nil {
			return []api.PartitionProblem{api.ClusterProblem("broker %d: %v", b.cfg.ID, err)}
		}
	}
	return nil
}
