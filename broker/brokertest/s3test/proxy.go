package s3test

import (
	"testing"

	"github.com/flotilla-log/flotilla/broker/internal/storage/objectstore"
	"github.com/flotilla-log/flotilla/broker/internal/storage/objectstore/storetest"
)

// Faults are those of the simulation's memory store.
type Faults = objectstore.Faults

// Proxy injects 503s, delays, truncated bodies and lost responses in front of a Server.
type Proxy struct {
	*objectstore.Injector
	Endpoint string
}

// Proxy starts a proxy without faults, which ends with the test.
func (s *Server) Proxy(t testing.TB, seed uint64) *Proxy {
	p := storetest.NewProxy(t, s.Endpoint, seed)
	return &Proxy{Injector: p.Injector, Endpoint: p.Endpoint}
}
