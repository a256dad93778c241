package broker

import (
	"context"
	"fmt"
	"net"
	"net/http"

	"github.com/flotilla-log/flotilla/broker/internal/server"
)

// healthConnections bounds the open connections of the health listener.
const healthConnections = 1000

// serveHealth starts the health listener. It is the first part to start and the last to stop, so that a supervisor
// does not kill a broker during a long recovery or shutdown. It shares no limit with the client listeners.
func (b *Broker) serveHealth(context.Context) error {
	if b.cfg.HealthAddr == "" {
		return nil
	}
	l, err := net.Listen("tcp", b.cfg.HealthAddr)
	if err != nil {
		return fmt.Errorf("listening for health probes: %w", err)
	}
	b.healthAddr.Store(l.Addr().String())
	s := server.NewServer(
		server.Config{Name: "health", Logger: b.log.Named("health"), MaxConnections: healthConnections})
	probes := b.withProbes(http.NotFoundHandler())
	s.HandleHTTP(server.HTTP{Handler: http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		w.Header().Set("Connection", "close") // idle connections must not keep a probe out
		probes.ServeHTTP(w, r)
	})})
	b.wg.Go(func() {
		if err := s.Serve("HEALTH", l); err != nil {
			b.fail(err)
		}
	})
	b.closers = append(b.closers, func() { s.Stop(b.ctx) }) // b.ctx has ended by then
	return nil
}

// HealthAddr is the address of the health listener, or empty if there is none. It may be called while Start runs.
func (b *Broker) HealthAddr() string {
	addr, _ := b.healthAddr.Load().(string)
	return addr
}

// withProbes serves /livez and /readyz without authentication, and passes other paths to rest.
func (b *Broker) withProbes(rest http.Handler) http.Handler {
	return http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		var err error
		switch r.URL.Path {
		case "/livez":
		case "/readyz":
			err = b.CaughtUp()
		default:
			rest.ServeHTTP(w, r)
			return
		}
		w.Header().Set("Cache-Control", "no-store")
		if err != nil {
			http.Error(w, "not ready: "+err.Error(), http.StatusServiceUnavailable)
			return
		}
		_, _ = fmt.Fprintln(w, "ok")
	})
}
