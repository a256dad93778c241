// Package console is Flotilla's web console: pages about the cluster, its topics, records and groups, and forms that
// change them. It is a front end like the others, for people with a browser.
//
//	console.go   who is served, and which page a request is for
//	operate.go, preview.go, jobs.go, audit.go   how actions run; actions_*.go has the actions
//	session.go   logins
//	page.go      how pages become HTML, and how often that is done
//	menu.go      the two levels of the menu
//	flow.go, flowrouting.go, flowgraph.go   the flow diagram: its facts, its exchanges and its layout
//	readers.go, reader.go, readercharts.go  the lists of readers, the page of one, and its last hour
//	pager.go, sorting.go  how a list is searched, sorted and cut into pages
//	records.go, recordscan.go, recordpages.go   the page of records, how it reads a partition, and its neighbours
//	chart.go, chartaxis.go, format.go           the last hour as a line, its axes, and numbers as people read them
//
// Each of the other files has the pages or the actions of one subject.
//
// docs/operating/console.md describes its use.
package console

import (
	"context"
	"embed"
	"errors"
	"fmt"
	"net/http"
	"os"
	"slices"
	"strings"

	"github.com/hashicorp/go-hclog"

	"github.com/flotilla-log/flotilla/broker/api"
	"github.com/flotilla-log/flotilla/broker/internal/admin/queueadmin"
	"github.com/flotilla-log/flotilla/broker/internal/catalog"
	"github.com/flotilla-log/flotilla/broker/internal/server"
	"github.com/flotilla-log/flotilla/broker/internal/tenancy"
)

// Listener is the name of the console's listener.
const Listener = "CONSOLE"

// Broker is what the console needs of a broker.
type Broker interface {
	api.Anywhere
	api.History
	api.Topics
	api.GroupAdmin
	api.Queues
	api.Reassignments
	BrokerSettings(ctx context.Context, id api.BrokerID) ([]api.BrokerSetting, error)
	AlterBroker(ctx context.Context, req api.AlterBrokerRequest) error
	ElectLeaders(ctx context.Context, req api.ElectRequest) []api.ElectResult
	Status(ctx context.Context) (api.ClusterStatus, error)
	ListClients(ctx context.Context) (api.ClientList, error)
	Decommission(ctx context.Context, id api.BrokerID, dryRun bool) (replicasToMove int, err error)
	Recommission(ctx context.Context, id api.BrokerID) error
	Rebalance(ctx context.Context, dryRun bool) (api.RebalancePlan, error)
}

// Mode says what the console is for.
type Mode string

// The modes.
const (
	Off      Mode = "off"
	ReadOnly Mode = "read-only"
	Full     Mode = "full"
)

// Modes are all of them.
var Modes = []Mode{Full, ReadOnly, Off}

// Set implements pflag.Value.
func (m *Mode) Set(s string) error {
	if !slices.Contains(Modes, Mode(s)) {
		return fmt.Errorf("%q: use full, read-only or off", s)
	}
	*m = Mode(s)
	return nil
}

// Type implements pflag.Value.
func (m *Mode) Type() string { return "string" }

func (m *Mode) String() string { return string(*m) }

// Options of the console.
type Options struct {
	// ID is that of the broker that serves the pages.
	ID     api.BrokerID
	Access api.Access
	// Logins checks passwords. It is asked only where connections do not say who is at their other end.
	Logins api.Authenticator
	Mode   Mode
	// Stopping says that the broker stops, so that no request is held any longer. nil: it never does.
	Stopping func() bool
	// Hosts are names by which browsers may ask for the pages, besides addresses and those of this machine.
	Hosts  []string
	Logger hclog.Logger
}

// Console serves the pages. Its only goroutines are those of jobs.
type Console struct {
	opts     Options
	sessions sessions
	recent   recent
	oldest   oldest
	handler  http.Handler
	budgets  budgets
	// catalog returns this broker's copy of the catalog, regardless of ACLs.
	catalog func() catalog.Catalog
	jobs    jobs
	tallies queueadmin.Tallies
	// icebergAddr returns the address of this broker's Iceberg REST catalog, or nothing.
	icebergAddr func() string
}

//go:embed static
var static embed.FS

// New makes the handler. Its server must have api.WithConn as its ConnContext.
func New(opts Options) *Console {
	if opts.Logger == nil {
		opts.Logger = hclog.NewNullLogger()
	}
	if opts.Stopping == nil {
		opts.Stopping = func() bool { return false }
	}
	c := &Console{opts: opts, catalog: func() (empty catalog.Catalog) { return empty }}
	c.icebergAddr = func() string { return "" }
	if name, err := os.Hostname(); err == nil {
		c.opts.Hosts = append(slices.Clone(opts.Hosts), name)
	}
	mux := http.NewServeMux()
	mux.Handle("GET /static/", http.HandlerFunc(serveStatic))
	// browsers ask where no page names it
	mux.HandleFunc("GET /favicon.ico", func(w http.ResponseWriter, r *http.Request) {
		http.ServeFileFS(w, r, static, "static/icon.svg")
	})
	mux.HandleFunc("GET /login", c.loginPage)
	mux.HandleFunc("POST /login", c.login)
	mux.HandleFunc("POST /logout", c.logout)
	for _, p := range pages {
		mux.Handle("GET "+p.path, c.page(p))
	}
	mux.HandleFunc("GET /export", c.export)
	mux.HandleFunc("POST /preview", c.withForm(c.preview))
	if opts.Mode == Full {
		mux.HandleFunc("POST /produce", c.changing(produce))
		mux.HandleFunc("POST /do", c.changing(perform))
	}
	// A browser says from which site a request comes. Those that change something must come from these pages.
	c.handler = http.NewCrossOriginProtection().Handler(mux)
	return c
}

// serveStatic serves files whose address changes with their content.
func serveStatic(w http.ResponseWriter, r *http.Request) {
	w.Header().Set("Cache-Control", "public, max-age=31536000, immutable")
	http.ServeFileFS(w, r, static, strings.TrimPrefix(r.URL.Path, "/"))
}

// ServeHTTP implements http.Handler.
func (c *Console) ServeHTTP(w http.ResponseWriter, r *http.Request) { c.respond(w, r, nil) }

// respond serves a page, or says why the broker is not ready.
func (c *Console) respond(w http.ResponseWriter, r *http.Request, notReady error) {
	h := w.Header()
	h.Set("Content-Security-Policy",
		"default-src 'none'; script-src 'self'; style-src 'self'; img-src 'self'; connect-src 'self'; form-action 'self'; "+
			"base-uri 'none'; frame-ancestors 'none'")
	h.Set("X-Content-Type-Options", "nosniff")
	// Without TLS, only the Origin header shows that a form is the console's own, and no-referrer would blank it.
	h.Set("Referrer-Policy", "same-origin")
	h.Set("Cross-Origin-Opener-Policy", "same-origin")
	who, err := api.PrincipalFrom(r.Context())
	if err != nil {
		http.Error(w, "authentication required: "+err.Error(), http.StatusForbidden)
		return
	}
	// DNS rebinding: a foreign site could let its own name point to this address, and its scripts could then read these
	// pages. The browser still asks for the foreign name, so only known names are answered. Where people log in, the
	// cookie protects the pages: the browser does not send it to the foreign name.
	if who == api.Anonymous && !server.OwnHost(r.Host, c.opts.Hosts) {
		http.Error(w,
			"Authentication is disabled, so the console accepts only an IP address, such as 127.0.0.1, or the broker's "+
				"own host name (--advertise-host).", http.StatusMisdirectedRequest)
		return
	}
	if notReady != nil {
		h.Set("Retry-After", "2")
		h.Set("Refresh", "2")
		http.Error(w, notReady.Error(), http.StatusServiceUnavailable)
		return
	}
	c.handler.ServeHTTP(w, r)
}

// request is a request of somebody who is known.
type request struct {
	*http.Request
	who     api.Principal
	broker  Broker
	mode    Mode
	oldest  *oldest
	catalog func() catalog.Catalog
	jobs    *jobs
	tallies *queueadmin.Tallies

	icebergAddr func() string
}

// admit finds out who asks. It answers those who have to log in first, and returns nil. The context of the result
// carries a password's session, so the broker delivers nothing after its end. A certificate's end closes the
// connection.
func (c *Console) admit(w http.ResponseWriter, r *http.Request) *request {
	who, _ := api.PrincipalFrom(r.Context())
	if who == (api.Principal{}) {
		var ok bool
		token := c.token(r)
		if who, ok = c.sessions.find(token); !ok {
			c.askToLogIn(w, r)
			return nil
		}
		r = r.WithContext(api.WithSession(r.Context(), api.Session{Revoked: func() bool { return c.sessions.over(token) }}))
		if conn := server.ConnOf(r); conn != nil {
			conn.Known()
		}
	}
	if err := server.AdmitUser(server.ConnOf(r), who); err != nil {
		http.Error(w, err.Error(), http.StatusServiceUnavailable)
		return nil
	}
	server.NoteRequest(server.ConnOf(r), who, "", r.UserAgent)
	b := c.opts.Access(api.Caller{Principal: who, ClientID: "console", Host: hostOf(r), Listener: Listener})
	if tenancy.Of(who.Name) != tenancy.Default { // the operator needs the console most when a broker is overloaded
		server.Pause(r.Context(), b.Throttled(api.UsesTime))
	}
	return &request{Request: r, who: who, mode: c.opts.Mode, oldest: &c.oldest, catalog: c.catalog, jobs: &c.jobs,
		broker: b, tallies: &c.tallies, icebergAddr: c.icebergAddr}
}

func hostOf(r *http.Request) string { return server.HostOf(r.RemoteAddr) }

// formBytes bounds what a form brings: a record, at the most.
const formBytes = 4 << 20

// withForm reads a posted form, and serves it if its sender is known.
func (c *Console) withForm(serve func(http.ResponseWriter, *request)) http.HandlerFunc {
	return func(w http.ResponseWriter, r *http.Request) {
		r.Body = http.MaxBytesReader(w, r.Body, formBytes)
		memory := &server.Account{Budget: c.budgets.forms}
		defer memory.Close()
		if err := parseForm(r, memory); errors.Is(err, server.ErrNoMemory) {
			http.Error(w, err.Error(), http.StatusServiceUnavailable)
			return
		} else if err != nil {
			http.Error(w, "the form cannot be read: "+err.Error(), http.StatusBadRequest)
			return
		}
		if q := c.admit(w, r); q != nil {
			serve(w, q)
		}
	}
}

// changing serves a form that changes something: f returns the page to go to.
func (c *Console) changing(f func(*request) (next string, err error)) http.HandlerFunc {
	return c.withForm(func(w http.ResponseWriter, q *request) {
		r := q.Request
		next, err := f(q)
		if err != nil {
			c.opts.Logger.Debug("a form was refused", "who", q.who, "path", r.URL.Path, "error", err)
			// An action may fail after its first step, and a write that has timed out may still take effect.
			status, body := c.render(q, page{path: r.URL.Path, title: "Request failed"}, nil, err)
			send(w, r, status, body, "")
			return
		}
		c.opts.Logger.Info("changed through the console", "who", q.who, "host", hostOf(r), "path", r.URL.Path,
			"action", r.PostFormValue("action"))
		c.recent.forget()
		http.Redirect(w, r, next, http.StatusSeeOther)
	})
}
