package commit

import (
	"context"
	"errors"
	"slices"
	"strings"
	"time"

	"github.com/apache/iceberg-go"

	"github.com/flotilla-log/flotilla/broker/internal/tables/columns"
	"github.com/flotilla-log/flotilla/broker/internal/tables/convert"
	"github.com/flotilla-log/flotilla/broker/internal/tables/format"
	"github.com/flotilla-log/flotilla/proto/schema/typed"
)

// refusalsMax bounds the refusals that a request carries. The oldest are forgotten, and found again if they matter.
const refusalsMax = 256

// refusals are the needs that one schema of the table cannot evolve for. A leader sees most of these for itself, but
// only the committer's answer makes sure that it does not ask again.
type refusals struct {
	schemaID int
	refused  []convert.Refusal
}

func (r *refusals) refusedFor(m *format.Metadata) []convert.Refusal {
	if r.schemaID != m.CurrentSchemaID {
		r.schemaID, r.refused = m.CurrentSchemaID, nil
	}
	return r.refused
}

func (r *refusals) refuse(t *typed.Type, reason error) {
	kept := slices.Clip(r.refused[max(len(r.refused)-refusalsMax+1, 0):])
	r.refused = append(kept, convert.Refusal{Type: convert.Fingerprint(t), Reason: convert.Text(reason)})
}

// evolve commits a schema for the needs, or refuses them. It reports whether the next request differs from the last.
func (c *committer) evolve(ctx context.Context, needs []*typed.Type) (changed bool, _ error) {
	if len(needs) == 0 {
		return false, nil
	}
	asked := c.table.Metadata.CurrentSchemaID
	err := c.alter(ctx, func(m *format.Metadata) []format.Update {
		c.refusedFor(m)
		schema, lastID := m.Schema(), m.LastColumnID
		base := schema
		for _, t := range needs {
			next, nextID, err := columns.Evolve(schema, lastID, t)
			if err != nil {
				c.refuse(t, err)
				changed = true
				continue
			}
			schema, lastID = next, nextID
		}
		if schema == base {
			return nil
		}
		return format.SetSchema(m, schema, lastID)
	})
	if err != nil {
		return false, failed("changing the table's schema", err)
	}
	changed = changed || c.table.Metadata.CurrentSchemaID != asked
	return changed, c.updateSpec(ctx)
}

// updateSpec makes the table's partition spec that of iceberg.partition.by, as far as the table has the columns.
func (c *committer) updateSpec(ctx context.Context) error {
	err := c.alter(ctx, func(m *format.Metadata) []format.Update {
		spec, skipped := columns.Spec(m.Schema(), m.Specs, m.LastPartitionID, c.src.Settings.PartitionBy)
		c.specWarning = ""
		if len(skipped) > 0 {
			c.specWarning = convert.Text(errors.New("iceberg.partition.by is not applied in full: " +
				strings.Join(skipped, "; ")))
		}
		if partitionsAlike(spec, m.Spec()) {
			return nil
		}
		return format.SetSpec(m, spec)
	})
	return failed("changing the table's partition spec", err)
}

// partitionsAlike ignores names and IDs, which a catalog may assign.
func partitionsAlike(a, b iceberg.PartitionSpec) bool {
	if a.NumFields() != b.NumFields() {
		return false
	}
	for i, field := range a.Fields() {
		if other := b.Field(i); field.SourceID() != other.SourceID() || !field.Transform.Equals(other.Transform) {
			return false
		}
	}
	return true
}

// alter commits the updates that plan returns, if any. After a conflict it plans again.
func (c *committer) alter(ctx context.Context, plan func(*format.Metadata) []format.Update) (err error) {
	for range conflictsMax {
		if c.stale {
			if err := c.reload(ctx); err != nil {
				return err
			}
		}
		updates := plan(c.table.Metadata)
		if len(updates) == 0 {
			return nil
		}
		err = c.commit(ctx, updates, time.Time{})
		if !errors.Is(err, format.ErrConflict) {
			break
		}
	}
	return err
}
