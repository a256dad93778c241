package main

import (
	"context"
	"net"
	"net/netip"
	"strings"
	"sync"
	"time"

	"golang.org/x/net/dns/dnsmessage"
	"golang.org/x/sync/errgroup"
)

const dnsAddress = "10.244.0.1:53" // the kubelet's clusterDNS

// resolver resolves names as a pod does.
var resolver = &net.Resolver{PreferGo: true, Dial: func(ctx context.Context, _, _ string) (net.Conn, error) {
	return new(net.Dialer).DialContext(ctx, "udp", dnsAddress)
}}

// clusterDNS serves the A records of services, and of the ready endpoints of headless services. Like CoreDNS it caches
// answers, so a new pod's name is missing or stale for a while.
type clusterDNS struct {
	ttl time.Duration

	mu      sync.Mutex
	objects map[string]records // by UID
	cache   map[string]answer  // by name
}

type records map[string][]netip.Addr

type answer struct {
	addresses []netip.Addr
	expires   time.Time
}

type service struct {
	Metadata metadata
	Spec     struct{ ClusterIP string }
}

type endpointSlice struct {
	Metadata  metadata
	Endpoints []struct {
		Hostname   string
		Addresses  []netip.Addr
		Conditions struct{ Ready bool } // always true with publishNotReadyAddresses
	}
}

// serveDNS answers queries until ctx ends.
func serveDNS(ctx context.Context, ttl time.Duration) error {
	conn, err := net.ListenPacket("udp", dnsAddress)
	if err != nil {
		return err
	}
	d := &clusterDNS{ttl: ttl, objects: map[string]records{}, cache: map[string]answer{}}
	g, ctx := errgroup.WithContext(ctx)
	context.AfterFunc(ctx, func() { conn.Close() })
	g.Go(func() error { return watch(ctx, d.updateService, "services", "-A") })
	g.Go(func() error {
		return watch(ctx, d.updateEndpoints, "endpointslices", "-A", "-l", "service.kubernetes.io/headless")
	})
	g.Go(func() error {
		for query := make([]byte, 1500); ; {
			n, from, err := conn.ReadFrom(query)
			if ctx.Err() != nil {
				return nil
			} else if err != nil {
				return err
			}
			if response, err := d.respond(query[:n]); err == nil {
				_, _ = conn.WriteTo(response, from) // the pod may be gone
			}
		}
	})
	return g.Wait()
}

func serviceHost(name, namespace string) string { return name + "." + namespace + ".svc.cluster.local" }

func (d *clusterDNS) updateService(s service, deleted bool) {
	if ip, err := netip.ParseAddr(s.Spec.ClusterIP); err == nil {
		d.set(s.Metadata.UID, records{serviceHost(s.Metadata.Name, s.Metadata.Namespace): {ip}}, deleted)
	}
}

func (d *clusterDNS) updateEndpoints(s endpointSlice, deleted bool) {
	host, r := serviceHost(s.Metadata.Labels["kubernetes.io/service-name"], s.Metadata.Namespace), records{}
	for _, e := range s.Endpoints {
		if e.Conditions.Ready {
			r[host] = append(r[host], e.Addresses...)
			r[e.Hostname+"."+host] = e.Addresses
		}
	}
	d.set(s.Metadata.UID, r, deleted)
}

func (d *clusterDNS) set(uid string, r records, deleted bool) {
	d.mu.Lock()
	defer d.mu.Unlock()
	if deleted {
		delete(d.objects, uid)
	} else {
		d.objects[uid] = r
	}
}

func (d *clusterDNS) lookup(name string) []netip.Addr {
	d.mu.Lock()
	defer d.mu.Unlock()
	a := d.cache[name]
	if time.Now().After(a.expires) {
		a = answer{expires: time.Now().Add(d.ttl)}
		for _, r := range d.objects {
			a.addresses = append(a.addresses, r[name]...)
		}
		d.cache[name] = a
	}
	return a.addresses
}

func (d *clusterDNS) respond(query []byte) ([]byte, error) {
	var m dnsmessage.Message
	if err := m.Unpack(query); err != nil {
		return nil, err
	}
	m.Response, m.Authoritative, m.RCode = true, true, dnsmessage.RCodeNameError
	for _, q := range m.Questions {
		for _, ip := range d.lookup(strings.TrimSuffix(q.Name.String(), ".")) {
			m.RCode = dnsmessage.RCodeSuccess
			if q.Type == dnsmessage.TypeA {
				m.Answers = append(m.Answers, dnsmessage.Resource{
					Header: dnsmessage.ResourceHeader{Name: q.Name, Class: q.Class},
					Body:   &dnsmessage.AResource{A: ip.As4()},
				})
			}
		}
	}
	return m.Pack()
}
