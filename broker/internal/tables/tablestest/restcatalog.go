package tablestest

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"net/http"
	"net/http/httptest"
	"slices"
	"sync"
	"testing"

	"github.com/apache/iceberg-go"

	"github.com/flotilla-log/flotilla/broker/internal/storage/objectstore"
	"github.com/flotilla-log/flotilla/broker/internal/tables/builtin"
	"github.com/flotilla-log/flotilla/broker/internal/tables/format"
)

var errNoNamespace = errors.New("the namespace does not exist")

// RESTCatalog is a writable REST catalog on loopback, without authentication. Like real catalogs, it gives the columns
// of a new table IDs of its own, and has a prefix in its routes.
type RESTCatalog struct {
	URL string

	store  objectstore.Store
	root   string
	routes *http.ServeMux

	mu         sync.Mutex
	namespaces map[string]bool
	tables     map[[2]string]format.Catalog
	rules      Rules
	down       bool
	toLose     int
	lost       int
}

// NewRESTCatalog starts a catalog that ends with the test. root is the URI of the store's empty name, and a table has
// the location ROOT/UUID, or LOCATION/UUID if the request for it names one.
func NewRESTCatalog(t testing.TB, store objectstore.Store, root string) *RESTCatalog {
	t.Helper()
	c := &RESTCatalog{store: store, root: root, routes: http.NewServeMux(), namespaces: map[string]bool{},
		tables: map[[2]string]format.Catalog{}}
	const namespaces = "/v1/test/namespaces"
	c.handle("GET /v1/config", c.config)
	c.handle("POST "+namespaces, c.createNamespace)
	c.handle("GET "+namespaces+"/{namespace}", c.loadNamespace)
	c.handle("POST "+namespaces+"/{namespace}/tables", c.create)
	c.handle("GET "+namespaces+"/{namespace}/tables/{table}", c.load)
	c.handle("POST "+namespaces+"/{namespace}/tables/{table}", c.commit)
	c.handle("DELETE "+namespaces+"/{namespace}/tables/{table}", c.drop)
	server := httptest.NewServer(c)
	t.Cleanup(server.Close)
	c.URL = server.URL
	return c
}

// SetDown begins or ends an outage, in which all requests get status 503.
func (c *RESTCatalog) SetDown(down bool) {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.down = down
}

// LoseAnswers makes the next n successful commits look failed. They get status 500 and a closed connection in turn.
func (c *RESTCatalog) LoseAnswers(n int) {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.toLose = n
}

// Lost counts the answers that have been lost.
func (c *RESTCatalog) Lost() int {
	c.mu.Lock()
	defer c.mu.Unlock()
	return c.lost
}

// Table returns the entry for a table, without HTTP and without faults.
func (c *RESTCatalog) Table(namespace, name string) format.Catalog {
	c.mu.Lock()
	defer c.mu.Unlock()
	key := [2]string{namespace, name}
	if c.tables[key] == nil {
		c.tables[key] = builtin.New(builtin.Config{Pointer: &Pointer{}, Parent: c.root, Open: c.Open})
	}
	return c.tables[key]
}

// Open returns the files at a location.
func (c *RESTCatalog) Open(location string) (format.Files, error) {
	return format.NewFiles(c.store, c.root, location)
}

// ServeHTTP lets a test serve the catalog behind a handler of its own.
func (c *RESTCatalog) ServeHTTP(w http.ResponseWriter, r *http.Request) {
	c.mu.Lock()
	down := c.down
	c.mu.Unlock()
	if down {
		writeError(w, &failure{http.StatusServiceUnavailable, "ServiceUnavailableException", "the catalog is down"})
		return
	}
	c.routes.ServeHTTP(w, r)
}

func (c *RESTCatalog) handle(pattern string, handler func(*http.Request) (any, error)) {
	c.routes.HandleFunc(pattern, func(w http.ResponseWriter, r *http.Request) {
		answer, err := handler(r)
		switch {
		case err != nil:
			writeError(w, err)
		case answer == nil:
			w.WriteHeader(http.StatusNoContent)
		default:
			writeJSON(w, http.StatusOK, answer)
		}
	})
}

func (c *RESTCatalog) config(*http.Request) (any, error) {
	return map[string]map[string]string{"defaults": {}, "overrides": {"prefix": "test"}}, nil
}

func (c *RESTCatalog) createNamespace(r *http.Request) (any, error) {
	var req struct {
		Namespace []string `json:"namespace"`
	}
	if err := json.NewDecoder(r.Body).Decode(&req); err != nil || len(req.Namespace) != 1 {
		return nil, badRequest("the namespace must have one level")
	}
	c.mu.Lock()
	defer c.mu.Unlock()
	if c.namespaces[req.Namespace[0]] {
		return nil, &failure{http.StatusConflict, "AlreadyExistsException", "the namespace exists"}
	}
	c.namespaces[req.Namespace[0]] = true
	return req, nil
}

func (c *RESTCatalog) create(r *http.Request) (any, error) {
	var req struct {
		Name       string                `json:"name"`
		Location   string                `json:"location"`
		Schema     *iceberg.Schema       `json:"schema"`
		Spec       iceberg.PartitionSpec `json:"partition-spec"`
		Properties map[string]string     `json:"properties"`
	}
	if err := json.NewDecoder(r.Body).Decode(&req); err != nil || req.Name == "" || req.Schema == nil {
		return nil, badRequest(fmt.Sprint("the request needs a name and a schema: ", err))
	}
	namespace := r.PathValue("namespace")
	c.mu.Lock()
	exists := c.namespaces[namespace]
	c.mu.Unlock()
	if !exists {
		return nil, errNoNamespace
	}
	d, err := withFreshIDs(format.Definition{Schema: req.Schema, Spec: req.Spec, Properties: req.Properties})
	if err != nil {
		return nil, err
	}
	if err := c.currentRules().checkCreate(d, req.Location); err != nil {
		return nil, err
	}
	if req.Location != "" {
		c.place(r.Context(), namespace, req.Name, req.Location)
	}
	return loaded(c.Table(namespace, req.Name).Create(r.Context(), d))
}

// place chooses the parent folder of a table, unless the table exists.
func (c *RESTCatalog) place(ctx context.Context, namespace, name, parent string) {
	if _, err := c.Table(namespace, name).Load(ctx); err == nil {
		return
	}
	c.mu.Lock()
	defer c.mu.Unlock()
	c.tables[[2]string{namespace, name}] = builtin.New(builtin.Config{Pointer: &Pointer{}, Parent: parent, Open: c.Open})
}

func withFreshIDs(d format.Definition) (format.Definition, error) {
	schema, err := iceberg.AssignFreshSchemaIDs(d.Schema, nil)
	if err != nil {
		return d, err
	}
	var fields []iceberg.PartitionField
	for i, f := range d.Spec.Fields() {
		name, _ := d.Schema.FindColumnName(f.SourceID())
		source, _ := schema.FindFieldByName(name)
		f.SourceIDs, f.FieldID = []int{source.ID}, iceberg.PartitionDataIDStart+i
		fields = append(fields, f)
	}
	return format.Definition{Schema: schema, Spec: iceberg.NewPartitionSpec(fields...), Properties: d.Properties}, nil
}

func (c *RESTCatalog) tableOf(r *http.Request) format.Catalog {
	return c.Table(r.PathValue("namespace"), r.PathValue("table"))
}

func (c *RESTCatalog) load(r *http.Request) (any, error) {
	t, err := c.tableOf(r).Load(r.Context())
	if err == nil && slices.Contains(c.currentRules().Upgraded, t.Metadata.UUID) {
		t = &format.Table{MetadataLocation: t.MetadataLocation, Metadata: new(*t.Metadata)}
		t.Metadata.FormatVersion = 3
	}
	return loaded(t, err)
}

func (c *RESTCatalog) commit(r *http.Request) (any, error) {
	var commit format.Commit
	if err := json.NewDecoder(r.Body).Decode(&commit); err != nil {
		return nil, badRequest(err.Error())
	}
	base, err := c.tableOf(r).Load(r.Context())
	if err != nil {
		return nil, err
	}
	if err := c.currentRules().checkCommit(base.Metadata, commit); err != nil {
		return nil, err
	}
	t, err := c.tableOf(r).Commit(r.Context(), commit)
	if err == nil {
		err = c.loseAnswer()
	}
	return loaded(t, err)
}

func (c *RESTCatalog) loseAnswer() error {
	c.mu.Lock()
	defer c.mu.Unlock()
	if c.toLose <= 0 {
		return nil
	}
	c.toLose--
	c.lost++
	if c.lost%2 == 0 {
		panic(http.ErrAbortHandler) // the server closes the connection
	}
	return &failure{http.StatusInternalServerError, "CommitStateUnknownException", "the answer is lost"}
}

func (c *RESTCatalog) drop(r *http.Request) (any, error) {
	if _, err := c.tableOf(r).Load(r.Context()); errors.Is(err, format.ErrNoTable) {
		return nil, err
	}
	if err := c.currentRules().checkDrop(r.FormValue("purgeRequested") == "true"); err != nil {
		return nil, err
	}
	return nil, c.tableOf(r).Drop(r.Context())
}

func loaded(t *format.Table, err error) (any, error) {
	if err != nil {
		return nil, err
	}
	return map[string]any{"metadata-location": t.MetadataLocation, "metadata": t.Metadata}, nil
}

// failure is the protocol's error model.
type failure struct {
	Code    int    `json:"code"`
	Type    string `json:"type"`
	Message string `json:"message"`
}

func (f *failure) Error() string { return f.Message }

func badRequest(message string) error {
	return &failure{http.StatusBadRequest, "BadRequestException", message}
}

func writeError(w http.ResponseWriter, err error) {
	f, ok := errors.AsType[*failure](err)
	switch {
	case ok:
	case errors.Is(err, errNoNamespace):
		f = &failure{http.StatusNotFound, "NoSuchNamespaceException", err.Error()}
	case errors.Is(err, format.ErrNoTable):
		f = &failure{http.StatusNotFound, "NoSuchTableException", err.Error()}
	case errors.Is(err, format.ErrConflict):
		f = &failure{http.StatusConflict, "CommitFailedException", err.Error()}
	default:
		f = &failure{http.StatusInternalServerError, "InternalServerError", err.Error()}
	}
	writeJSON(w, f.Code, map[string]any{"error": f})
}

func writeJSON(w http.ResponseWriter, status int, body any) {
	w.Header().Set("Content-Type", "application/json")
	w.WriteHeader(status)
	_ = json.NewEncoder(w).Encode(body) // it fails only if the client has left
}
