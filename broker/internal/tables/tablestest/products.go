package tablestest

import (
	"encoding/json"
	"net/http"
	"strings"

	"github.com/apache/iceberg-go"

	"github.com/flotilla-log/flotilla/broker/internal/tables/format"
)

// Rules are the published rules in which catalogs differ. The zero value accepts the most.
type Rules struct {
	// NeedsLocation refuses a new table without a location, and NoNestedSources a partition field of a nested column.
	NeedsLocation, NoNestedSources bool
	// NeedsPurge and RefusesPurge each refuse one form of a drop.
	NeedsPurge, RefusesPurge bool
	// NamespaceLocation is the property location of every namespace.
	NamespaceLocation string
	// Upgraded has the UUIDs of the tables that are loaded with format version 3.
	Upgraded []string
}

// The rules of AWS Glue and of Amazon S3 Tables.
var (
	Glue     = Rules{NeedsLocation: true, NoNestedSources: true, RefusesPurge: true}
	S3Tables = Rules{NeedsPurge: true}
)

// SetRules applies to later requests.
func (c *RESTCatalog) SetRules(r Rules) {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.rules = r
}

func (c *RESTCatalog) currentRules() Rules {
	c.mu.Lock()
	defer c.mu.Unlock()
	return c.rules
}

func (c *RESTCatalog) loadNamespace(r *http.Request) (any, error) {
	c.mu.Lock()
	defer c.mu.Unlock()
	if !c.namespaces[r.PathValue("namespace")] {
		return nil, errNoNamespace
	}
	if c.rules.NamespaceLocation == "" {
		return json.RawMessage("{}"), nil
	}
	return map[string]map[string]string{"properties": {"location": c.rules.NamespaceLocation}}, nil
}

func (r Rules) checkCreate(d format.Definition, location string) error {
	if r.NeedsLocation && location == "" {
		return badRequest("Location information cannot be null")
	}
	return r.checkSpec(d.Schema, d.Spec)
}

func (r Rules) checkCommit(base *format.Metadata, c format.Commit) error {
	schema, specs := base.Schema(), append([]iceberg.PartitionSpec{}, base.Specs...)
	for _, u := range c.Updates {
		if u.Schema != nil {
			schema = u.Schema
		}
		if u.Spec != nil {
			specs = append(specs, *u.Spec)
		}
	}
	for _, spec := range specs {
		if err := r.checkSpec(schema, spec); err != nil {
			return err
		}
	}
	return nil
}

// checkSpec also has the rule of Iceberg's Java library for the names of partition fields.
func (r Rules) checkSpec(schema *iceberg.Schema, spec iceberg.PartitionSpec) error {
	for _, f := range spec.Fields() {
		if column, ok := schema.FindFieldByName(f.Name); ok && column.ID != f.SourceID() {
			return badRequest("another column has the name of the partition field " + f.Name)
		}
		if name, _ := schema.FindColumnName(f.SourceID()); r.NoNestedSources && strings.Contains(name, ".") {
			return badRequest("cannot partition by " + name)
		}
	}
	return nil
}

func (r Rules) checkDrop(purge bool) error {
	switch {
	case r.NeedsPurge && !purge:
		return badRequest("tables are dropped only with purge enabled")
	case r.RefusesPurge && purge:
		return badRequest("PurgeRequested cannot be true")
	}
	return nil
}
