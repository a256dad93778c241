package tablesmodule

import (
	"context"
	"fmt"

	"github.com/flotilla-log/flotilla/broker/internal/module"
	"github.com/flotilla-log/flotilla/broker/internal/readers"
	"github.com/flotilla-log/flotilla/broker/internal/tables"
	"github.com/flotilla-log/flotilla/broker/replicas"
	"github.com/flotilla-log/flotilla/proto/record"
)

// ReaderKinds is the table. It has the name of its topic.
func (*Module) ReaderKinds() []readers.Kind { return []readers.Kind{readers.IcebergTable} }

// Readers lists no table that is detached, because it reads nothing.
func (m *Module) Readers(ctx context.Context, q module.ReaderQuery) (readers.List, error) {
	if !hasTable(q.Topic) || !q.Selects(q.Topic.Name) {
		return readers.List{}, nil
	}
	v, err := m.viewOf(m.route.Metadata.Latest(), q.Topic.Name)
	if err != nil {
		return readers.List{}, err
	}
	r := readers.New(readers.IcebergTable, v.name)
	r.Paused = v.table != nil && v.table.Paused
	if s, _ := v.condition(); s == tables.Stopped || s == tables.Waiting {
		r.Stops = readers.StopTable
	}
	if !q.Brief && v.hasLag() {
		r.Positions, r.Backlog = v.positions(m.route.Statuses(ctx, v.topic.Partitions))
	}
	return readers.List{Readers: []readers.Reader{r}}, nil
}

// hasLag is false on a mirror, whose table is not meant to keep up.
func (v *view) hasLag() bool { return hasTable(v.topic) && !v.topic.ReadOnly() }

// next returns the first offset of a partition that the table has not committed.
func (v *view) next(partition int) record.Offset {
	if !v.isOfTopic() {
		return 0
	}
	return offsetAt(v.table.Next, partition)
}

// positions returns the next offset of each partition with a leader. The lag is unknown unless all have one.
func (v *view) positions(statuses []replicas.Status) (_ map[int32]record.Offset, lag int64) {
	positions := make(map[int32]record.Offset, len(statuses))
	for i, s := range statuses {
		if s.Leads {
			positions[int32(i)] = max(v.next(i), s.LogStart)
			lag += s.Gaps.Distance(positions[int32(i)], s.HighWatermark)
		}
	}
	if len(positions) < len(statuses) {
		lag = readers.Unknown
	}
	return positions, lag
}

// AlterReader pauses or resumes a table. Ending a stop needs the ACLs of ResumeTable, so it is refused here.
func (m *Module) AlterReader(ctx context.Context, c module.ReaderChange) error {
	named := &view{name: c.Topic.Name}
	switch c.Action {
	case readers.Reset:
		return c.Refuse("each record is exactly one row: convert the topic again with " + named.command("delete"))
	case readers.Delete:
		return c.Refuse("set iceberg.mode=off, and remove the table with " + named.command("delete"))
	}
	if _, err := m.settledView(ctx, c.Topic.Name); err != nil {
		return err
	}
	return m.change(ctx, c.Topic.Name, func(v *view) error {
		switch {
		case v.table == nil:
			return noTable(v.name)
		case c.Action == readers.Resume && !v.table.Paused && v.table.Stopped != "":
			return c.Refuse("it is stopped, and not paused: see " + v.command("describe"))
		}
		v.table.Paused = c.Action == readers.Pause
		return nil
	})
}

// TraceMessage compares the offset with the table's.
func (m *Module) TraceMessage(_ context.Context, q module.MessageQuery) error {
	v, err := m.viewOf(m.route.Metadata.Latest(), q.Topic.Name)
	if err != nil {
		return err
	}
	next := v.next(int(q.Partition))
	condition, _ := v.condition()
	for _, r := range q.Readers {
		switch {
		case q.Offset < next:
			r.Set(readers.Done, fmt.Sprintf("The table has committed the offsets below %d. It has a row for the "+
				"message, unless it began after the message with iceberg.start=latest.", next))
		case condition == tables.Running:
			r.Set(readers.Waiting, fmt.Sprintf("The table's next commit begins at offset %d.", next))
		default:
			r.Set(readers.Waiting, fmt.Sprintf("The table is %s, and has committed the offsets below %d. See %s.",
				condition, next, v.command("describe")))
		}
	}
	return nil
}
