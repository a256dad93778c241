package console

import (
	"bytes"
	"context"
	"crypto/sha256"
	"embed"
	"encoding/hex"
	"fmt"
	"html/template"
	"io/fs"
	"net/http"
	"sync"
	"time"

	"github.com/flotilla-log/flotilla/broker/api"
	"github.com/flotilla-log/flotilla/broker/internal/schemas"
	"github.com/flotilla-log/flotilla/broker/internal/tenancy"
)

// page is one kind of page.
type page struct {
	path, title string
	tab         string // the path of its entry in the menu, unless it has an entry of its own
	template    string
	// every is how often an open page is brought up to date; 0: never.
	every time.Duration
	// look finds out what the page shows. title, if it is not empty, takes the place of the page's own.
	look func(*request) (data any, title string, err error)
}

var pages = []page{
	{path: "/{$}", title: "Cluster", tab: "/", template: "cluster", every: time.Second, look: clusterPage},
	{path: "/broker", title: "Broker", tab: "/", template: "broker", every: 2 * time.Second, look: brokerPage},
	{path: "/clients", title: "Connections", tab: "/clients", template: "clients", every: 5 * time.Second,
		look: clientsPage},
	{path: "/connection", title: "Connection", tab: "/clients", template: "connection", every: 2 * time.Second,
		look: connectionPage},
	{path: "/topics", title: "Topics", tab: "/topics", template: "topics", every: 5 * time.Second, look: topicsPage},
	{path: "/topic", title: "Topic", tab: "/topics", template: "topic", every: 2 * time.Second, look: topicPage},
	{path: "/flow", title: "Flow", tab: "/topics", template: "flow", every: 2 * time.Second, look: flowPage},
	{path: "/readers", title: "Readers", tab: "/readers", template: "readers", every: 5 * time.Second,
		look: readerListPage},
	{path: "/reader", title: "Reader", tab: "/readers", template: "reader", every: 2 * time.Second, look: readerPage},
	{path: "/tables", title: "Tables", template: "tables", every: 5 * time.Second, look: tablesPage},
	{path: "/table", title: "Table", tab: "/tables", template: "iceberg-table", every: 5 * time.Second, look: tablePage},
	{path: "/schemas", title: "Schemas", tab: "/schemas", template: "schemas", look: schemasPage},
	{path: "/subject", title: "Subject", tab: "/schemas", template: "subject", look: subjectPage},
	{path: "/records", title: "Records", tab: "/records", template: "records", look: recordsPage},
	{path: "/record", title: "Record", tab: "/records", template: "record", look: recordPage},
	{path: "/route", title: "Routing dry run", tab: "/route", template: "route", look: routePage},
	{path: "/groups", title: "Groups", tab: "/groups", template: "groups", every: 5 * time.Second, look: groupsPage},
	{path: "/group", title: "Group", tab: "/groups", template: "group", every: 2 * time.Second, look: groupPage},
	{path: "/queues", title: "Queues", tab: "/queues", template: "queues", every: 5 * time.Second, look: queuesPage},
	{path: "/queue", title: "Queue", tab: "/queues", template: "queue", every: 2 * time.Second, look: queuePage},
	{path: "/routing", title: "AMQP", tab: "/routing", template: "routing", every: 5 * time.Second, look: routingPage},
	{path: "/mqtt", title: "MQTT sessions", template: "mqtt-sessions", every: 5 * time.Second, look: mqttSessionsPage},
	{path: "/mqtt/session", title: "MQTT session", tab: "/mqtt", template: "mqtt-session", every: 5 * time.Second,
		look: mqttSessionPage},
	{path: "/mqtt/retained", title: "Retained messages", template: "mqtt-retained", look: mqttRetainedPage},
	{path: "/pulsar", title: "Pulsar subscriptions", template: "pulsar", every: 5 * time.Second, look: pulsarPage},
	{path: "/kinesis", title: "Kinesis streams", template: "kinesis", every: 5 * time.Second, look: kinesisPage},
	{path: "/tenants", title: "Tenants", tab: "/", template: "tenants", every: 2 * time.Second, look: tenantsPage},
	{path: "/users", title: "Users", tab: "/users", template: "inventory", look: usersPage},
	{path: "/acls", title: "ACLs", tab: "/acls", template: "inventory", look: aclsPage},
	{path: "/why", title: "Check access", tab: "/why", template: "why", look: whyPage},
	{path: "/quotas", title: "Quotas", tab: "/quotas", template: "inventory", look: quotasPage},
	{path: "/backups", title: "Backups", tab: "/backups", template: "backups", look: backupsPage},
	{path: "/recovery", title: "Last recovery", tab: "/backups", template: "recovery", look: recoveryPage},
	{path: "/mirrors", title: "Mirrors", tab: "/mirrors", template: "inventory", every: 5 * time.Second,
		look: mirrorsPage},
	{path: "/job", title: "Job", tab: "/operate", template: "job", look: jobPage},
	{path: "/operate", title: "Operate", tab: "/operate", template: "operate", look: operatePage},
	{path: "/do", title: "Operate", tab: "/operate", template: "do", look: doPage},
}

// layout is what every page is made of.
type layout struct {
	Title    string
	Menu     menu
	EveryMs  int64
	User     string // who is logged in, with a password or a certificate
	CanWrite bool
	// Ranges returns the links that choose the range of the page's charts.
	Ranges func() []menuEntry
	Data   any
	Error  string
	Why    string // the page that explains a refusal
	Retry  bool   // the error may pass by itself
}

//go:embed pages
var templates embed.FS

var parsed = template.Must(template.New("").Funcs(functions).ParseFS(templates, "pages/*.html"))

// version changes with the static files.
var version = func() string {
	sum := sha256.New()
	_ = fs.WalkDir(static, "static", func(path string, d fs.DirEntry, _ error) error {
		if !d.IsDir() {
			b, _ := static.ReadFile(path)
			sum.Write(b)
		}
		return nil
	})
	return hex.EncodeToString(sum.Sum(nil))[:12]
}()

func execute(name string, data any) []byte {
	var b bytes.Buffer
	if err := parsed.ExecuteTemplate(&b, name, data); err != nil {
		return []byte("this page cannot be shown: " + template.HTMLEscapeString(err.Error()))
	}
	return b.Bytes()
}

// partHeader comes with the requests of pages that bring themselves up to date.
const partHeader = "Flotilla-Part"

// heldFor is how long such a request waits for a change. So a page shows what happens at once, and many open pages cost
// little. It is not longer as browsers make only six connections to an address.
const heldFor = 4 * time.Second

// lookTimeout bounds the time for what a page shows.
const lookTimeout = 10 * time.Second

func (c *Console) page(p page) http.Handler {
	return http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		q := c.admit(w, r)
		if q == nil {
			return
		}
		session := q.Context() // show must not use it, because other sessions of the user get the same page
		p := p                 // its title is this request's
		show := func() (int, []byte) {
			ctx, cancel := context.WithTimeout(context.WithoutCancel(r.Context()), lookTimeout)
			defer cancel()
			q.Request = r.WithContext(ctx)
			data, title, err := c.budgets.look(ctx, p, q)
			if title != "" {
				p.title = title
			}
			return c.render(q, p, data, err)
		}
		key := q.who.String() + " " + hostOf(r) + " " + r.URL.RequestURI() // permissions depend on the host, too
		get := func() *made { return c.recent.get(key, show) }
		one := get()
		if tag := r.Header.Get("If-None-Match"); r.Header.Get(partHeader) != "" && one.tag == tag {
			one = c.hold(r.Context(), tag, get)
		}
		if api.CheckSession(session) != nil {
			c.askToLogIn(w, r)
			return
		}
		c.budgets.send(w, r, one)
	})
}

// hold waits until a page differs from that with the tag, for as long as heldFor.
func (c *Console) hold(ctx context.Context, tag string, get func() *made) *made {
	for end := time.Now().Add(heldFor); ; {
		select {
		case <-time.After(recentLasts):
		case <-ctx.Done():
		}
		if one := get(); one.tag != tag || time.Now().After(end) || ctx.Err() != nil || c.opts.Stopping() {
			return one
		}
	}
}

func (c *Console) render(q *request, p page, data any, err error) (status int, body []byte) {
	l := layout{Title: p.title, Menu: menuOf(p, q.ofTenant()), EveryMs: p.every.Milliseconds(),
		CanWrite: q.mode == Full, Ranges: q.rangeLinks, Data: data}
	if live, ok := data.(interface{ Every() time.Duration }); ok {
		l.EveryMs = live.Every().Milliseconds()
	}
	if q.who != api.Anonymous {
		l.User = tenancy.LoginName(q.who.Name)
	}
	status = http.StatusOK
	name := p.template
	if err != nil {
		l.Error, l.Retry, l.Data, name = err.Error(), p.every > 0 && api.CodeOf(err).Retriable(), nil, "error"
		status, l.Why = statusOf(err), whyLink(err)
	}
	content := execute(name, l)
	return status, execute("layout", struct {
		layout
		Content template.HTML
	}{l, template.HTML(content)}) // #nosec G203 -- a template's output
}

// statusOf is the HTTP status for an error of the broker.
func statusOf(err error) int {
	if code := schemas.CodeOf(err); code == schemas.SubjectNotFound || code == schemas.VersionNotFound {
		return http.StatusNotFound
	}
	switch code := api.CodeOf(err); code {
	case api.CodeTopicNotAuthorized, api.CodeGroupNotAuthorized, api.CodeClusterNotAuthorized:
		return http.StatusForbidden
	case api.CodeUnknownTopicOrPartition, api.CodeUnknownGroup, api.CodeUnknownBroker:
		return http.StatusNotFound
	case api.CodeInternal:
		return http.StatusInternalServerError
	default:
		if code.Retriable() {
			return http.StatusServiceUnavailable
		}
		return http.StatusBadRequest
	}
}

func send(w http.ResponseWriter, r *http.Request, status int, body []byte, tag string) {
	h := w.Header()
	h.Set("Content-Type", "text/html; charset=utf-8")
	h.Set("Cache-Control", "no-cache, private")
	if tag != "" && status == http.StatusOK {
		h.Set("ETag", tag)
		if r.Header.Get("If-None-Match") == tag {
			w.WriteHeader(http.StatusNotModified)
			return
		}
	}
	w.WriteHeader(status)
	_, _ = w.Write(body)
}

const (
	// recentLasts is how long a page is shown to others who ask for the same: fifty open browsers cost as much as one.
	recentLasts = 900 * time.Millisecond
	recentMax   = 256
	// recentBytes bounds the pages that are kept, apart from the last one. No pool counts them.
	recentBytes = 8 << 20
)

// recent are pages that were made a moment ago.
type recent struct {
	mu    sync.Mutex
	pages map[string]*made
}

type made struct {
	begun  time.Time
	ready  chan struct{} // closed when the rest is there
	status int
	body   []byte
	tag    string
	kept   int // the size of body, once recent.keep has counted it; needs recent.mu
}

// get makes a page, unless that was done a moment ago or is being done.
func (c *recent) get(key string, show func() (int, []byte)) *made {
	c.mu.Lock()
	now := time.Now()
	for k, m := range c.pages {
		if now.Sub(m.begun) > recentLasts {
			delete(c.pages, k)
		}
	}
	if m := c.pages[key]; m != nil {
		c.mu.Unlock()
		<-m.ready
		return m
	}
	m := &made{begun: now, ready: make(chan struct{}), status: http.StatusInternalServerError}
	if c.pages == nil {
		c.pages = map[string]*made{}
	}
	if len(c.pages) < recentMax {
		c.pages[key] = m
	}
	c.mu.Unlock()
	defer close(m.ready)
	m.status, m.body = show()
	m.tag = fmt.Sprintf(`"%x"`, sha256.Sum256(m.body))
	c.keep(key, m)
	return m
}

// keep counts a page that has been made, or removes it if the others have reached recentBytes.
func (c *recent) keep(key string, m *made) {
	c.mu.Lock()
	defer c.mu.Unlock()
	others := 0
	for _, other := range c.pages {
		others += other.kept
	}
	m.kept = len(m.body)
	if others >= recentBytes && c.pages[key] == m {
		delete(c.pages, key)
	}
}

// forget is called when something was changed: all pages are made anew.
func (c *recent) forget() {
	c.mu.Lock()
	defer c.mu.Unlock()
	clear(c.pages)
}
