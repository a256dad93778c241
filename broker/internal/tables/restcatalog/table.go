package restcatalog

import (
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"maps"
	"net/http"
	"regexp"
	"strconv"
	"strings"
	"sync/atomic"

	"github.com/flotilla-log/flotilla/broker/internal/tables/format"
)

// ErrPurgeRequired means that a catalog, such as Amazon S3 Tables, has refused Drop, and would accept Purge.
var ErrPurgeRequired = errors.New("the catalog drops a table only together with its files")

// ErrDropRefused means that Drop or Purge has had no effect, and that a repetition will probably have none either.
var ErrDropRefused = errors.New("the catalog refuses the drop")

// Entry is the catalog's entry for one table.
type Entry interface {
	format.Catalog
	// Identify is a Load with only the fields of format.ParseIdentity. It also reads a table that Load refuses.
	Identify(context.Context) (*format.Metadata, error)
	// Purge is a Drop after which the catalog deletes the files. AWS Glue refuses it, and other catalogs may delete more
	// than the table's own files, so call it only after ErrPurgeRequired.
	Purge(context.Context) error
}

// Table returns the entry for one table. The namespace has one level.
func (c *Client) Table(namespace, name string) Entry {
	return &table{client: c, namespace: namespace, name: name}
}

type table struct {
	client          *Client
	namespace, name string
	// refs has only the refs of the last answer, for format.KeepRetention.
	refs atomic.Pointer[format.Metadata]
}

func (t *table) namespacePath() string { return "/namespaces/" + escape(t.namespace) }

func (t *table) path() string { return t.namespacePath() + "/tables/" + escape(t.name) }

func (t *table) call(ctx context.Context, method, path string, request, result any) error {
	if err := cmp.Or(checkName(t.namespace), checkName(t.name)); err != nil {
		return err
	}
	return t.client.call(ctx, method, path, request, result)
}

// fetch sends a request whose answer is the table.
func (t *table) fetch(ctx context.Context, method, path string, request any) (*format.Table, error) {
	var result struct {
		MetadataLocation string          `json:"metadata-location"`
		Metadata         json.RawMessage `json:"metadata"`
	}
	if err := t.call(ctx, method, path, request, &result); err != nil {
		return nil, err
	}
	m, err := format.ParseMetadata(result.Metadata)
	if err != nil {
		return nil, err
	}
	t.refs.Store(&format.Metadata{Refs: m.Refs})
	return &format.Table{MetadataLocation: result.MetadataLocation, Metadata: m}, nil
}

// wrap names the table, and translates the catalog's refusals.
func (t *table) wrap(doing string, err error) error {
	switch {
	case err == nil:
		return nil
	case isMissing(err):
		err = fmt.Errorf("%w: %w", format.ErrNoTable, err)
	case statusOf(err) == http.StatusConflict:
		err = fmt.Errorf("%w: %w", format.ErrConflict, err)
	case isInvalid(err):
		err = fmt.Errorf("%w: %w", format.ErrRefused, err)
	}
	return fmt.Errorf("%s the table %s.%s: %w", doing, t.namespace, t.name, err)
}

func (t *table) Load(ctx context.Context) (*format.Table, error) {
	loaded, err := t.fetch(ctx, http.MethodGet, t.path(), nil)
	return loaded, t.wrap("loading", err)
}

func (t *table) Identify(ctx context.Context) (*format.Metadata, error) {
	var result struct{ Metadata json.RawMessage }
	if err := t.call(ctx, http.MethodGet, t.path(), nil, &result); err != nil {
		return nil, t.wrap("loading", err)
	}
	m, err := format.ParseIdentity(result.Metadata)
	return m, t.wrap("loading", err)
}

func (t *table) Create(ctx context.Context, d format.Definition) (*format.Table, error) {
	created, err := t.create(ctx, d)
	return created, t.wrap("creating", err)
}

func (t *table) create(ctx context.Context, d format.Definition) (*format.Table, error) {
	// Catalogs differ in how they answer the creation of an existing table.
	err := t.call(ctx, http.MethodGet, t.path(), nil, nil)
	if err == nil {
		return nil, fmt.Errorf("%w: it exists already", format.ErrConflict)
	}
	if !isMissing(err) {
		return nil, err
	}
	if err := t.createNamespace(ctx); err != nil {
		return nil, err
	}
	properties := map[string]string{format.VersionProperty: strconv.Itoa(format.Version)}
	maps.Copy(properties, d.Properties)
	request := map[string]any{
		"name": t.name, "schema": d.Schema, "partition-spec": d.Spec, "properties": properties, "stage-create": false,
	}
	created, err := t.fetch(ctx, http.MethodPost, t.namespacePath()+"/tables", request)
	if !isInvalidFor(err, "location") {
		return created, err
	}
	// AWS Glue chooses no location. Other catalogs refuse one that they have not chosen, so the first request has none.
	location, locationErr := t.newLocation(ctx)
	if locationErr != nil {
		return nil, fmt.Errorf("%v, and %w", err, locationErr)
	}
	request["location"] = location
	return t.fetch(ctx, http.MethodPost, t.namespacePath()+"/tables", request)
}

// unsafeInFolder matches what the name of a table's folder leaves out.
var unsafeInFolder = regexp.MustCompile(`[^A-Za-z0-9_-]`)

// newLocation returns a new folder below the namespace's location. An earlier table of the name may have left files.
func (t *table) newLocation(ctx context.Context) (string, error) {
	var namespace struct{ Properties struct{ Location string } }
	if err := t.call(ctx, http.MethodGet, t.namespacePath(), nil, &namespace); err != nil {
		return "", fmt.Errorf("the namespace's location cannot be read: %w", err)
	}
	parent := strings.TrimRight(namespace.Properties.Location, "/")
	if parent == "" && t.client.fallback == "" {
		return "", errors.New("the namespace has no location")
	}
	parent = cmp.Or(parent, t.client.fallback+"/"+t.namespace)
	return fmt.Sprintf("%s/%.100s-%s", parent, unsafeInFolder.ReplaceAllString(t.name, "_"), format.NewUUID()), nil
}

// createNamespace comes before the table's creation, and not after its failure. In SeaweedFS, that failure leaves a
// folder that prevents the namespace's creation.
func (t *table) createNamespace(ctx context.Context) error {
	request := map[string]any{"namespace": []string{t.namespace}, "properties": struct{}{}}
	err := t.call(ctx, http.MethodPost, "/namespaces", request, nil)
	if err == nil || statusOf(err) == http.StatusConflict {
		return nil
	}
	// A user who may not create namespaces can still use one that exists.
	getErr := t.call(ctx, http.MethodGet, t.namespacePath(), nil, nil)
	if getErr == nil || statusOf(err) == http.StatusForbidden && statusOf(getErr) == http.StatusForbidden {
		return nil
	}
	return fmt.Errorf("creating its namespace: %w", err)
}

func (t *table) Commit(ctx context.Context, c format.Commit) (*format.Table, error) {
	if refs := t.refs.Load(); refs != nil {
		c = format.KeepRetention(refs, c)
	}
	committed, err := t.fetch(ctx, http.MethodPost, t.path(), map[string]any{
		"identifier":   map[string]any{"namespace": []string{t.namespace}, "name": t.name},
		"requirements": append([]format.Requirement{}, c.Requirements...),
		"updates":      append([]format.Update{}, c.Updates...),
	})
	return committed, t.wrap("committing to", err)
}

func (t *table) Drop(ctx context.Context) error {
	err := t.drop(ctx, false)
	if isInvalidFor(err, "purge") {
		return fmt.Errorf("%w: %w", ErrPurgeRequired, err)
	}
	return err
}

func (t *table) Purge(ctx context.Context) error { return t.drop(ctx, true) }

func (t *table) drop(ctx context.Context, purge bool) error {
	path := t.path() + "?purgeRequested=" + strconv.FormatBool(purge)
	err := t.call(ctx, http.MethodDelete, path, nil, nil)
	switch {
	case isMissing(err):
		err = t.checkMissing(ctx, err)
	case isLasting(err):
		err = fmt.Errorf("%w: %w", ErrDropRefused, err)
	}
	return t.wrap("dropping", err)
}

// checkMissing follows a drop that got status 404. A proxy gives that status too if it does not route the method.
func (t *table) checkMissing(ctx context.Context, dropErr error) error {
	err := t.call(ctx, http.MethodGet, t.path(), nil, nil)
	switch {
	case err == nil:
		return fmt.Errorf("%w: it has the table, but %v", ErrDropRefused, dropErr)
	case isMissing(err):
		return nil
	}
	return err
}
