package commit

import (
	"cmp"
	"context"
	"errors"
	"time"

	"github.com/flotilla-log/flotilla/broker/internal/tables/columns"
	"github.com/flotilla-log/flotilla/broker/internal/tables/convert"
	"github.com/flotilla-log/flotilla/broker/internal/tables/format"
	"github.com/flotilla-log/flotilla/broker/internal/tables/settings"
	"github.com/flotilla-log/flotilla/broker/internal/tables/snapshots"
)

// noPartitionID is the last partition field ID of a table that has never had one.
const noPartitionID = 999

// open loads the table, and creates it or takes it over if necessary.
func (c *committer) open(ctx context.Context) error {
	table, err := c.load(ctx)
	if errors.Is(err, format.ErrNoTable) {
		table, err = c.create(ctx)
	}
	if err != nil {
		return err
	}
	found, err := c.inspect(table.Metadata)
	if !found.belongsTo(&c.src) {
		if err == nil {
			table, err = c.takeOver(ctx, table, found)
		}
		err = beforeTakeover(err)
	}
	if err != nil {
		return err
	}
	return c.adopt(table)
}

func (c *committer) load(ctx context.Context) (*format.Table, error) {
	ctx, cancel := context.WithTimeout(ctx, requestMax)
	defer cancel()
	existed := c.src.TableUUID != ""
	table, err := c.Catalog.Load(ctx)
	if err != nil && !errors.Is(err, format.ErrNoTable) {
		return nil, failed("loading the table", err)
	}
	// The topic may have grown, or an operator may have dropped the table. Neither must look like a reason to stop.
	if err := c.refresh(ctx); err != nil {
		return nil, err
	}
	if err != nil && existed {
		return nil, stopDropped()
	}
	return table, failed("loading the table", err)
}

// reload loads a table that is known to be this topic's.
func (c *committer) reload(ctx context.Context) error {
	table, err := c.load(ctx)
	if err != nil {
		return err
	}
	return c.adopt(table)
}

// confirmBase comes between the writing of a snapshot for base and its commit, and returns the latest version. Another
// program may have added a tag or changed a retention meanwhile, which no requirement can detect. The commit repeats
// the retention of main from this load.
func (c *committer) confirmBase(ctx context.Context, base *format.Metadata) (*format.Table, error) {
	c.stale = true
	latest, err := c.load(ctx)
	if err != nil {
		return nil, err
	}
	return latest, failed("committing", latest.Metadata.CheckBase(base))
}

// adopt makes a version the base of the next commit.
func (c *committer) adopt(table *format.Table) error {
	found, err := c.inspect(table.Metadata)
	if err != nil {
		return err
	}
	if !found.belongsTo(&c.src) {
		return stopForeign(&found, &c.src)
	}
	files, err := c.Open(table.Metadata.Location)
	if err != nil {
		return failed("opening the table's location", err)
	}
	c.table, c.progress, c.files, c.stale = table, found, files, false
	c.recallKeys()
	return nil
}

// inspect returns the progress of a table that this topic has written or may inherit, and otherwise a stop.
func (c *committer) inspect(m *format.Metadata) (p progress, _ error) {
	if known := c.src.TableUUID; known != "" && known != m.UUID {
		return p, stopReplaced(known, m.UUID)
	}
	value, ok := m.Properties[ProgressProperty]
	if !ok {
		return p, stopUnmarked(&c.src)
	}
	p, err := parseProgress(value)
	if err != nil {
		return p, stopMalformed(err)
	}
	topicID, _ := p.topicID()
	switch {
	case !p.belongsTo(&c.src) && (c.src.Inherits == nil || !c.src.Inherits(p.ClusterID, topicID, p.Topic)):
		return p, stopForeign(&p, &c.src)
	case rolledBack(m, p.Sequence):
		return p, stopRolledBack(p.Sequence)
	case len(p.Positions) > len(c.src.Leaders):
		return p, stopPartitions(len(p.Positions), len(c.src.Leaders))
	}
	return p, nil
}

// rolledBack reports whether the main branch is known not to descend from the snapshot with a sequence number. A
// rollback leaves the properties alone, so they would be ahead of the rows. Sequence numbers fall along a branch's
// ancestors, so the answer needs only the later snapshots. Once these have expired too, nothing is known.
func rolledBack(m *format.Metadata, sequence int64) bool {
	s := m.Current()
	if s == nil {
		return sequence > 0
	}
	if s.SequenceNumber <= sequence {
		return s.SequenceNumber < sequence
	}
	byID := make(map[int64]*format.Snapshot, len(m.Snapshots))
	for i := range m.Snapshots {
		byID[m.Snapshots[i].ID] = &m.Snapshots[i]
	}
	for s.SequenceNumber > sequence && s.ParentID != nil {
		parent := byID[*s.ParentID]
		if parent == nil || parent.SequenceNumber >= s.SequenceNumber {
			return false
		}
		s = parent
	}
	return s.SequenceNumber < sequence
}

// create fixes where each partition starts, and creates the table.
func (c *committer) create(ctx context.Context) (*format.Table, error) {
	start, err := c.findStart(ctx)
	if err != nil {
		return nil, err
	}
	schema := columns.Base()
	if start.Upsert != nil && start.Upsert.Keys.Identified {
		schema = columns.UpsertBase()
	}
	if c.src.Settings.Mode == settings.Raw {
		schema, _, err = columns.Evolve(schema, schema.HighestFieldID(), columns.Raw)
		if err != nil {
			return nil, err
		}
	}
	spec, _ := columns.Spec(schema, nil, noPartitionID, c.src.Settings.PartitionBy)
	if err := c.refresh(ctx); err != nil {
		return nil, err
	}
	ctx, cancel := context.WithTimeout(ctx, requestMax)
	defer cancel()
	table, err := c.createInCatalog(ctx, format.Definition{Schema: schema, Spec: spec, Properties: map[string]string{
		ProgressProperty:                             start.encode(),
		StartProperty:                                encodeStart(&start),
		"write.format.default":                       "parquet",
		"write.parquet.compression-codec":            "zstd",
		"write.metadata.delete-after-commit.enabled": "true",
		format.PreviousVersionsProperty:              "100",
	}})
	if errors.Is(err, format.ErrConflict) {
		return c.load(ctx)
	}
	return table, failed("creating the table", err)
}

// takeOver makes the table of another cluster or topic this one's, if all logs have its positions. The commit fences
// the previous committer, which then finds a table that is not its own.
func (c *committer) takeOver(ctx context.Context, table *format.Table, found progress) (*format.Table, error) {
	c.table, c.pending = nil, nil
	taken := found.continuedBy(&c.src)
	taken.Positions = taken.Positions[:len(found.Positions)]
	if err := c.check(ctx, &taken, convert.Request{Strict: true}); err != nil {
		return nil, err
	}
	files, err := c.Open(table.Metadata.Location)
	if err != nil {
		return nil, failed("opening the table's location", err)
	}
	written := c.Now()
	snapshot, err := c.writeSnapshot(ctx, files, table.Metadata, nil)
	if err != nil {
		return nil, err
	}
	if _, err := c.confirmBase(ctx, table.Metadata); err != nil {
		return nil, err
	}
	updates := append(format.AddSnapshot(snapshot),
		format.SetProperties(map[string]string{ProgressProperty: taken.encode()}))
	table, err = c.send(ctx, table, updates, written)
	if err == nil {
		c.Logger.Info("took over a table", "topic", c.src.Topic, "from_cluster", found.ClusterID)
	}
	return table, failed("taking over the table", err)
}

func (c *committer) writeSnapshot(ctx context.Context, files format.Files, m *format.Metadata, added []format.DataFile,
) (format.Snapshot, error) {
	ctx, cancel := context.WithTimeout(ctx, requestMax)
	defer cancel()
	snapshot, err := snapshots.Append(ctx, files, m, added, time.UnixMilli(m.NextTimestampMs(c.Now())))
	return snapshot, failed("writing a snapshot", err)
}

// check has the leaders compare all positions with their logs, and takes the positions that they return.
func (c *committer) check(ctx context.Context, p *progress, req convert.Request) error {
	req.CheckOnly = true
	answers, problem := c.ask(ctx, req, p.Positions, allPartitions(len(p.Positions)))
	for _, a := range answers {
		<-a.done
		if a.err != nil {
			problem = cmp.Or(problem, a.err)
			continue
		}
		for _, r := range a.result.Ranges {
			if r.Mismatch != "" {
				return stopMismatch(&r)
			}
			problem = cmp.Or(problem, problemOf(&r))
			p.Positions[r.Partition] = position(r.To)
		}
	}
	return problem
}
