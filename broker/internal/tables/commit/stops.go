package commit

import (
	"errors"
	"fmt"

	"github.com/flotilla-log/flotilla/broker/internal/tables/convert"
	"github.com/flotilla-log/flotilla/broker/internal/tables/settings"
	"github.com/flotilla-log/flotilla/broker/internal/tenancy"
)

// stop is a reason for which a table must not continue until an operator acts.
type stop struct {
	reason string
	entry  ownership
	// own is set if the table's offsets still describe its rows of this topic, so that they may be published.
	own bool
}

// ownership says whose table an external catalog has under the name. `flotilla table delete` refuses another's.
type ownership int

const (
	ownEntry ownership = iota
	foreignEntry
	uncertainEntry
)

func (s *stop) Error() string { return s.reason }

func stopf(entry ownership, format string, args ...any) *stop {
	return &stop{reason: fmt.Sprintf(format, args...), entry: entry}
}

const thenResume = "and then run `flotilla table resume`."

// explain returns the reason, and the steps that lead to a new table.
func (c *committer) explain(s *stop) string {
	const moveAside, rename = "rename or drop the catalog's table", "set " + settings.TableNameKey + " to another name"
	steps := "run `flotilla table delete`."
	switch {
	case !c.External || s.entry == ownEntry:
	case c.src.TableUUID == "":
		steps = rename + ". Or " + moveAside + ", " + thenResume
	case s.entry == foreignEntry:
		steps = rename + ", or " + moveAside + ". Then " + steps
	default: // After only a change of the setting, the command might drop a table that the operator means to keep.
		steps = moveAside + ", and then " + steps
	}
	return s.reason + " To begin a new table, " + steps
}

// beforeTakeover adapts a stop to a table that does not name this topic as its source.
func beforeTakeover(err error) error {
	if s, ok := errors.AsType[*stop](err); ok && s.entry == ownEntry {
		s.entry = uncertainEntry
	}
	return err
}

func stopDropped() error {
	return stopf(ownEntry, "Another program has dropped or renamed the table. Put it back into the catalog, %s",
		thenResume)
}

func stopReplaced(known, found string) error {
	return stopf(foreignEntry, "Another program has replaced the table: its UUID was %.64s and is now %.64s. Put the "+
		"earlier table back into the catalog, %s", known, found, thenResume)
}

func stopUnmarked(src *Source) error {
	if src.TableUUID != "" {
		return stopf(foreignEntry, "The table's property %s was removed by another program. Restore its value, %s",
			ProgressProperty, thenResume)
	}
	return stopf(foreignEntry, "The catalog has a table of this name without the property %s, so it belongs to "+
		"another program.", ProgressProperty)
}

func stopMalformed(err error) error {
	return stopf(uncertainEntry, "The table's property %s cannot be read: %s. Restore its value or upgrade the "+
		"brokers, %s", ProgressProperty, convert.Text(err), thenResume)
}

func stopUnsupported(err error, src *Source) error {
	if src.TableUUID == "" {
		return stopf(uncertainEntry, "The catalog has a table of this name that this release cannot write: %s.",
			convert.Text(err))
	}
	return stopf(ownEntry, "The table uses a feature that this release cannot write: %s. Iceberg cannot undo an "+
		"upgrade of the format. If you need the table's rows, first rename it in the catalog, or drop it with "+
		"--keep-files.", convert.Text(err))
}

func stopOutside(err error) error {
	return stopf(ownEntry, "The table has files where the broker cannot or must not use them: %s. Correct the table's "+
		"location or the brokers' --object-store, %s", convert.Text(err), thenResume)
}

// stopForeign does not name another topic, which the reader of the reason may have no permission to see.
func stopForeign(p *progress, src *Source) error {
	if p.Topic != tenancy.Local(src.Topic) {
		return stopf(foreignEntry, "The catalog's table of this name belongs to another topic, with the ID %s in the "+
			"cluster %.64s.", p.TopicID, p.ClusterID)
	}
	if p.ClusterID == src.ClusterID {
		return stopf(foreignEntry, "The table has the records of an earlier topic of this name, with the ID %s.",
			p.TopicID)
	}
	return stopf(foreignEntry, "The cluster %.64s has written the table, from a topic with the ID %s. If this topic is "+
		"a copy of that one and that cluster no longer writes, run `flotilla table resume`.", p.ClusterID, p.TopicID)
}

func stopUnknownStart() error {
	return stopf(ownEntry, "The table replaces that of another cluster. The topic has %[1]s=latest, and this cluster "+
		"does not know which records that table has left out. To include all records, set %[1]s=earliest, %[2]s "+
		"Otherwise a new table leaves out all that the topic has by then.", settings.StartKey, thenResume)
}

func stopPartitions(table, topic int) error {
	return stopf(ownEntry, "The table has records of %d partitions, but the topic has only %d. Add the missing "+
		"partitions with their records, %s", table, topic, thenResume)
}

func stopRolledBack(sequence int64) error {
	return stopf(ownEntry, "Another program has rolled the table back, so it lacks rows that will not be written "+
		"again. Make the snapshot with the sequence number %d, or a descendant of it, the current one, %s",
		sequence, thenResume)
}

func stopMismatch(r *convert.Range) error {
	s := stopf(ownEntry, "The table does not match partition %d: %.512s. A restore or a recovery has changed the log, "+
		"and going on could skip or repeat records. If the log has these records again, run `flotilla table resume`.",
		r.Partition, r.Mismatch)
	s.own = true
	return s
}
