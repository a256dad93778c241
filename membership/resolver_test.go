package membership

import (
	"context"
	"errors"
	"net"
	"syscall"
	"testing"
	"testing/synctest"
	"time"

	"github.com/hashicorp/go-hclog"
)

func TestAwaitName(t *testing.T) {
	unknown := &net.DNSError{Err: "no such host", IsNotFound: true}
	for name, c := range map[string]struct {
		missing, stale, patience, took time.Duration
		bind, want                     error
	}{
		"known":       {patience: time.Hour},
		"late":        {missing: 3 * time.Second, patience: time.Hour, took: 3 * time.Second},
		"stale":       {stale: 3 * time.Second, patience: time.Hour, took: 3 * time.Second},
		"mistyped":    {missing: time.Hour, patience: time.Hour, took: nameWait, want: unknown},
		"interrupted": {missing: time.Hour, patience: time.Second, took: time.Second, want: context.DeadlineExceeded},
		"port in use": {patience: time.Hour, bind: syscall.EADDRINUSE, want: syscall.EADDRINUSE},
	} {
		synctest.Test(t, func(t *testing.T) {
			began := time.Now()
			ctx, cancel := context.WithTimeout(t.Context(), c.patience)
			defer cancel()
			r := Resolver(func(context.Context, string) ([]net.IPAddr, error) {
				if time.Since(began) < c.missing {
					return nil, unknown
				}
				return []net.IPAddr{{IP: net.IPv6loopback}}, nil
			})
			err := r.Await(ctx, hclog.NewNullLogger(), "broker.test", func([]net.IPAddr) error {
				if time.Since(began) < c.stale {
					return syscall.EADDRNOTAVAIL
				}
				return c.bind
			})
			if took := time.Since(began); !errors.Is(err, c.want) || took != c.took {
				t.Errorf("%s: %v after %v, want %v after %v", name, err, took, c.want, c.took)
			}
		})
	}
}
