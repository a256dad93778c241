package console

import (
	"fmt"
	"net/http"
	"time"

	"github.com/spf13/pflag"

	"github.com/flotilla-log/flotilla/broker/internal/server"
)

// DefaultPort is the default port of the console and the metrics, which share a listener.
const DefaultPort = 7074

// Protocol is the entry for the registry.
var Protocol = &server.Protocol{
	Name: "console", Title: "metrics", Listener: Listener, Audience: server.Operators,
	DefaultAddr: fmt.Sprintf("127.0.0.1:%d", DefaultPort), // loopback, because metrics name topics
	AddrFlag:    "metrics-addr",
	AddrUsage:   "listen address for the web console and Prometheus metrics (/metrics); empty: disabled",
	Flags: func(fs *pflag.FlagSet) {
		mode := Full
		fs.Var(&mode, "console", "web console mode: full, read-only or off")
		fs.Bool("pprof", false, "serve /debug/pprof on the metrics listener")
	},
	Start: start,
}

func start(front *server.Server, h server.Host) error {
	c := New(Options{
		ID: h.ID, Access: front.Access, Logins: front.Logins, Mode: Mode(h.Flags.Lookup("console").Value.String()),
		Hosts: []string{h.AdvertiseHost}, Stopping: h.ShuttingDown, Logger: front.Logger,
	})
	c.budgets, c.catalog = budgetsOf(front), h.LocalCatalog
	c.jobs.front = front
	c.icebergAddr = func() string { return h.Addr("iceberg") }
	routes := server.HTTP{Handler: c, NotReady: c.respond, Ungated: h.Metrics, ReadTimeout: 10 * time.Second}
	if c.opts.Mode == Off {
		routes.Ungated = func(http.Handler) http.Handler { return h.Metrics(nil) }
	}
	profiles, err := h.Flags.GetBool("pprof")
	if profiles {
		routes.WriteTimeout = 5 * time.Minute
	}
	front.HandleHTTP(routes)
	return err
}
