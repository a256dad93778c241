package metrics

import (
	"context"
	"errors"
	"fmt"
	"io"
	"log"
	"net"
	"net/http"
	"net/http/pprof"
	"time"

	"github.com/hashicorp/go-hclog"
	"github.com/prometheus/client_golang/prometheus"
	"github.com/prometheus/client_golang/prometheus/promhttp"
	"github.com/prometheus/common/expfmt"

	"github.com/flotilla-log/flotilla/broker/api"
	"github.com/flotilla-log/flotilla/broker/internal/base/panics"
	"github.com/flotilla-log/flotilla/broker/internal/tenancy"
)

// Options of the listener.
type Options struct {
	// Profiles serves /debug/pprof as well. A CPU profile costs the broker some percent while it is taken.
	Profiles bool
	Logger   hclog.Logger
	// Pages serves everything else, to callers whom it asks who they are; nil: nothing.
	Pages http.Handler
	// Panics recovers and reports panics. It may be nil.
	Panics *panics.Reporter
}

const (
	readTimeout = 10 * time.Second
	// writeTimeout bounds a response; profiles take as long as their caller says, and have a bound of their own.
	writeTimeout  = 30 * time.Second
	scrapeTimeout = 10 * time.Second
	// scrapesAtOnce are answered at a time; more are told to come again.
	scrapesAtOnce = 4
	headerBytes   = 64 << 10
)

// Server serves a Set over HTTP. Serve runs it, Stop ends it; each is called once.
type Server struct {
	http *http.Server
}

// NewServer makes a server for metrics alone. A broker serves Handler on its console listener.
func NewServer(s *Set, opts Options) *Server {
	return &Server{http: newHTTPServer(Handler(s, opts), opts.errorLog(), opts.Profiles)}
}

func (o Options) errorLog() *log.Logger {
	if o.Logger == nil {
		o.Logger = hclog.NewNullLogger()
	}
	return o.Logger.StandardLogger(&hclog.StandardLoggerOptions{ForceLevel: hclog.Debug})
}

// Handler serves /metrics and what opts adds. Its server must have api.WithConn as its ConnContext.
func Handler(s *Set, opts Options) http.Handler {
	return FilteredHandler(s, func(*http.Request) bool { return true }, opts)
}

// FilteredHandler is Handler, but serves the series of tenants only to requests for which seesTenants returns true.
func FilteredHandler(s *Set, seesTenants func(*http.Request) bool, opts Options) http.Handler {
	mux := http.NewServeMux()
	limits := promhttp.HandlerOpts{
		ErrorLog: opts.errorLog(), ErrorHandling: promhttp.ContinueOnError, MaxRequestsInFlight: scrapesAtOnce,
		Timeout: scrapeTimeout,
	}
	all := promhttp.HandlerFor(s.registry, limits)
	filtered := promhttp.HandlerFor(prometheus.GathererFunc(s.gatherWithoutTenants), limits)
	scrape := http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		if seesTenants(r) {
			all.ServeHTTP(w, r)
		} else {
			filtered.ServeHTTP(w, r)
		}
	})
	mux.Handle("GET /metrics", opts.Panics.Handler(panics.Metrics, known(scrape)))
	if opts.Pages != nil {
		mux.Handle("/", opts.Pages)
	} else {
		mux.HandleFunc("GET /{$}", func(w http.ResponseWriter, _ *http.Request) {
			_, _ = fmt.Fprintln(w, "Flotilla: metrics are at /metrics")
		})
	}
	if opts.Profiles {
		profiles := http.NewServeMux()
		addProfiles(profiles)
		mux.Handle("/debug/pprof/", opts.Panics.Handler(panics.Metrics, known(profiles)))
	}
	return mux
}

// known serves those who have shown a certificate, where connections have one to show.
func known(h http.Handler) http.Handler {
	return http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		if who, err := api.PrincipalFrom(r.Context()); err != nil || who == (api.Principal{}) {
			http.Error(w, "this needs a client certificate", http.StatusForbidden)
			return
		} else if tenancy.Of(who.Name) != tenancy.Default {
			http.Error(w, "this is not available to the users of a tenant", http.StatusForbidden)
			return
		}
		h.ServeHTTP(w, r)
	})
}

func newHTTPServer(h http.Handler, l *log.Logger, profiles bool) *http.Server {
	srv := &http.Server{
		Handler: h, ErrorLog: l, ReadTimeout: readTimeout, ReadHeaderTimeout: readTimeout, WriteTimeout: writeTimeout,
		IdleTimeout: 2 * time.Minute, MaxHeaderBytes: headerBytes, MaxHeaderValueCount: headerBytes,
		ConnContext: api.WithConn,
	}
	if profiles {
		srv.WriteTimeout = 5 * time.Minute
	}
	return srv
}

func addProfiles(mux *http.ServeMux) {
	mux.HandleFunc("GET /debug/pprof/", pprof.Index)
	mux.HandleFunc("GET /debug/pprof/cmdline", pprof.Cmdline)
	mux.HandleFunc("GET /debug/pprof/profile", pprof.Profile)
	mux.HandleFunc("GET /debug/pprof/symbol", pprof.Symbol)
	mux.HandleFunc("POST /debug/pprof/symbol", pprof.Symbol)
	mux.HandleFunc("GET /debug/pprof/trace", pprof.Trace)
}

// Serve answers until Stop. It returns nil after Stop.
func (s *Server) Serve(l net.Listener) error {
	if err := s.http.Serve(l); !errors.Is(err, http.ErrServerClosed) {
		return fmt.Errorf("metrics: %w", err)
	}
	return nil
}

// Stop lets requests finish until ctx is done, and closes all connections.
func (s *Server) Stop(ctx context.Context) {
	if s.http.Shutdown(ctx) != nil {
		_ = s.http.Close()
	}
}

// WriteText writes all metrics in Prometheus' text format.
func (s *Set) WriteText(w io.Writer) error {
	families, err := s.registry.Gather()
	for _, f := range families {
		if _, err := expfmt.MetricFamilyToText(w, f); err != nil {
			return err
		}
	}
	return err
}
