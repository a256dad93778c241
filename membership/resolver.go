package membership

import (
	"context"
	"errors"
	"fmt"
	"net"
	"net/netip"
	"syscall"
	"time"

	"github.com/hashicorp/go-hclog"
)

const (
	resolveTimeout = 5 * time.Second // of one lookup
	// nameWait bounds the wait for a broker's own name, so that a mistyped name ends the start.
	nameWait      = 5 * time.Minute
	nameRetry     = 500 * time.Millisecond
	nameWarnEvery = 10 * time.Second
)

// Resolver looks up the addresses of a host name. A nil Resolver asks the operating system.
type Resolver func(ctx context.Context, host string) ([]net.IPAddr, error)

// lookup returns at least one address, or an error.
func (r Resolver) lookup(ctx context.Context, host string) ([]net.IPAddr, error) {
	if r == nil {
		r = net.DefaultResolver.LookupIPAddr
	}
	ctx, cancel := context.WithTimeout(ctx, resolveTimeout)
	defer cancel()
	ips, err := r(ctx, host)
	if err == nil && len(ips) == 0 {
		err = &net.DNSError{Err: "no addresses", Name: host, IsNotFound: true}
	}
	return ips, err
}

// IsName says whether host needs a lookup: it is neither empty nor an IP address.
func IsName(host string) bool {
	_, err := netip.ParseAddr(host)
	return host != "" && err != nil
}

// Await resolves a name of this machine and returns the result of use, which gets at least one address. DNS often lags
// behind a machine that has just started. So Await tries again, for up to five minutes, while the name does not
// resolve or use fails with EADDRNOTAVAIL.
func (r Resolver) Await(ctx context.Context, log hclog.Logger, name string, use func([]net.IPAddr) error) error {
	began := time.Now()
	var warned time.Time
	for {
		ips, err := r.lookup(ctx, name)
		if err == nil {
			if err = use(ips); !errors.Is(err, syscall.EADDRNOTAVAIL) {
				return err
			}
		}
		if time.Since(began) >= nameWait {
			return fmt.Errorf("%q did not resolve to this broker within %v: %w", name, nameWait, err)
		}
		if time.Since(warned) >= nameWarnEvery {
			warned = time.Now()
			log.Warn("waiting for this broker's host name to resolve", "name", name, "error", err)
		}
		select {
		case <-ctx.Done():
			return fmt.Errorf("waiting for %q to resolve (%w): %w", name, err, ctx.Err())
		case <-time.After(nameRetry):
		}
	}
}

// preferLocal returns the first of ips that belongs to this machine, or else the first. DNS may list the old and the
// new address for a while. Behind NAT none is local.
func preferLocal(ips []net.IPAddr) string {
	local, _ := net.InterfaceAddrs()
	for _, ip := range ips {
		for _, a := range local {
			if n, ok := a.(*net.IPNet); ok && n.IP.Equal(ip.IP) {
				return ip.IP.String()
			}
		}
	}
	return ips[0].IP.String()
}

// bindIP returns the IP address to listen on. An empty host means all addresses.
func (m *Membership) bindIP(ctx context.Context, host string) (string, error) {
	if host == "" {
		return "0.0.0.0", nil
	}
	if !IsName(host) {
		return host, nil
	}
	var ip string
	err := m.cfg.Resolver.Await(ctx, m.log, host, func(ips []net.IPAddr) error {
		if ip = preferLocal(ips); m.cfg.Transport != nil {
			return nil
		}
		// memberlist does not wrap the error of its own attempt, so a free port is tried first.
		probe, err := net.ListenPacket("udp", net.JoinHostPort(ip, "0"))
		if err != nil {
			return err
		}
		return probe.Close()
	})
	return ip, err
}
