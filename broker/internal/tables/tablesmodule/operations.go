package tablesmodule

import (
	"context"
	"encoding/json"
	"errors"
	"maps"
	"slices"
	"time"

	"github.com/flotilla-log/flotilla/broker/api"
	"github.com/flotilla-log/flotilla/broker/internal/catalog"
	"github.com/flotilla-log/flotilla/broker/internal/tables"
	"github.com/flotilla-log/flotilla/broker/internal/tables/format"
	"github.com/flotilla-log/flotilla/broker/internal/tables/settings"
	"github.com/flotilla-log/flotilla/broker/internal/tables/state"
	"github.com/flotilla-log/flotilla/broker/internal/tenancy"
)

const (
	// loadsMax bounds the metadata files that a broker reads for clients at a time. Further calls wait.
	loadsMax = 8
	// askTimeout bounds an operation's request to the store or the catalog.
	askTimeout = 20 * time.Second
)

var _ tables.Operations = (*Module)(nil)

func noTable(topic string) error {
	return api.Errorf(api.CodeUnknownTopicOrPartition, "topic %.300q has no table", topic)
}

// ListTables implements tables.Operations. Without a quorum, it answers from this broker's metadata.
func (m *Module) ListTables(ctx context.Context, _ tables.ListRequest) (tables.List, error) {
	m.route.Sync(ctx)
	s, caller := m.route.Metadata.Latest(), tenancy.FromContext(ctx)
	names := map[string]bool{}
	for name, t := range s.AllTopics() {
		if hasTable(t) {
			names[name] = true
		}
	}
	for _, o := range state.Kind.Stored(s.Catalog.Of(catalog.Cluster())) {
		names[o.Name] = true
	}
	list := tables.List{Namespace: m.namespaceOf(caller), External: m.cfg.Catalog != nil}
	for _, name := range slices.Sorted(maps.Keys(names)) {
		if caller != tenancy.Default && tenancy.Of(name) != caller {
			continue
		}
		v, err := m.viewOf(s, name)
		if err != nil {
			return tables.List{}, err
		}
		list.Tables = append(list.Tables, m.describe(v, caller))
	}
	return list, nil
}

func (m *Module) describe(v *view, caller tenancy.Key) tables.Table {
	tenant, name := tenancy.Split(v.name)
	out := tables.Table{Topic: v.name, Namespace: m.namespaceOf(tenant), Name: name, Mode: settings.Off, Lag: -1}
	if !v.external && tenant != caller {
		out.Namespace, out.Name = m.namespaceOf(caller), v.name
	}
	if v.topic != nil {
		out.Mode = settings.Of(v.topic.Settings).Mode
	}
	switch {
	case v.table != nil && v.table.External:
		out.Name = externalName(v.name, v.table.Name)
	case v.table == nil && v.external && v.topic != nil:
		out.Name = externalName(v.name, v.wantedName())
	}
	out.State, out.Reason = v.condition()
	if t := v.table; t != nil {
		out.Exists = v.isLoadable() || v.external && t.External && t.Exists()
		out.Location, out.Rows, out.ErrorRows, out.Missed = t.Location, t.Rows, t.ErrorRows, t.Missed
		out.LastError, out.Files, out.Bytes, out.CommittedMs = t.LastError, t.Files, t.Bytes, t.CommittedMs
		out.Reconversion = t.Reconversion
	}
	return out
}

// isLoadable reports whether this cluster's built-in catalog has the table.
func (v *view) isLoadable() bool {
	return !v.external && v.table != nil && v.table.Pointer != "" && !v.isRestored()
}

// DescribeTable implements tables.Operations. Without a quorum, it answers from this broker's metadata.
func (m *Module) DescribeTable(ctx context.Context, ref tables.Ref) (tables.Table, error) {
	m.route.Sync(ctx)
	v, err := m.viewOf(m.route.Metadata.Latest(), ref.Topic)
	if err != nil {
		return tables.Table{}, err
	}
	if v.table == nil && !hasTable(v.topic) {
		return tables.Table{}, noTable(ref.Topic)
	}
	out := m.describe(v, tenancy.FromContext(ctx))
	if v.hasLag() {
		_, out.Lag = v.positions(m.route.Statuses(ctx, v.topic.Partitions))
	}
	return out, nil
}

// LoadTable implements tables.Operations.
func (m *Module) LoadTable(ctx context.Context, ref tables.Ref) (tables.Loaded, error) {
	ctx, cancel := context.WithTimeout(ctx, askTimeout)
	defer cancel()
	select {
	case m.loading <- struct{}{}:
		defer func() { <-m.loading }()
	case <-ctx.Done():
		return tables.Loaded{}, api.Errorf(api.CodeThrottled, "too many tables are being loaded: try again")
	}
	v, err := m.currentView(ctx, ref.Topic)
	if err != nil {
		return tables.Loaded{}, err
	}
	if !v.isLoadable() {
		return tables.Loaded{}, noTable(ref.Topic)
	}
	data, err := m.readMetadata(ctx, v)
	if err != nil {
		return tables.Loaded{}, api.Errorf(api.CodeStorageError, "cannot read the table of topic %q: %v", v.name, err)
	}
	return tables.Loaded{MetadataLocation: v.table.Pointer, Metadata: data}, nil
}

func (m *Module) readMetadata(ctx context.Context, v *view) ([]byte, error) {
	files, err := m.opener(v)(v.table.Location)
	if err != nil {
		return nil, err
	}
	data, err := format.ReadFile(ctx, files, v.table.Pointer, format.MetadataBytesMax)
	if err == nil && !json.Valid(data) {
		return nil, errors.New(v.table.Pointer + " is not JSON")
	}
	return data, err
}

// settledView returns the current view of a table, after the changes that its worker may have yet to make.
func (m *Module) settledView(ctx context.Context, name string) (*view, error) {
	if err := m.settle(ctx, name); err != nil {
		return nil, err
	}
	v, err := m.currentView(ctx, name)
	if err == nil && v.table == nil {
		return nil, noTable(name)
	}
	return v, err
}

// ResumeTable implements tables.Operations.
func (m *Module) ResumeTable(ctx context.Context, ref tables.Ref) (tables.Table, error) {
	v, err := m.settledView(ctx, ref.Topic)
	if err != nil {
		return tables.Table{}, err
	}
	if err := m.checkStillInCatalog(ctx, v); err != nil {
		return tables.Table{}, err
	}
	if err := m.change(ctx, ref.Topic, (*view).resume); err != nil {
		return tables.Table{}, err
	}
	return m.DescribeTable(ctx, ref)
}

// checkStillInCatalog refuses a stopped external table that another program has dropped or replaced. If the catalog
// does not answer, the committer finds that out later.
func (m *Module) checkStillInCatalog(ctx context.Context, v *view) error {
	if !v.external || !v.table.External || v.table.Stopped == "" || v.table.TableUUID == "" {
		return nil
	}
	t, err := m.identifyExternal(ctx, v)
	if errors.Is(err, format.ErrNoTable) || err == nil && t.UUID != v.table.TableUUID {
		return v.refuseResume("the catalog no longer has it: begin a new one with " + v.command("delete"))
	}
	return nil
}

func (m *Module) identifyExternal(ctx context.Context, v *view) (*format.Metadata, error) {
	ctx, cancel := context.WithTimeout(ctx, askTimeout)
	defer cancel()
	return m.externalEntry(v.name, v.table.Name).Identify(ctx)
}
