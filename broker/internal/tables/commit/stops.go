package commit

import (
	"fmt"

	"github.com/flotilla-log/flotilla/broker/internal/tables/convert"
	"github.com/flotilla-log/flotilla/broker/internal/tables/settings"
	"github.com/flotilla-log/flotilla/broker/internal/tenancy"
)

// stop is a reason for which a table must not continue until an operator acts.
type stop struct {
	reason string
	// own is set if the table's offsets still describe its rows of this topic, so that they may be published.
	own bool
}

func (s *stop) Error() string { return s.reason }

func stopf(format string, args ...any) *stop { return &stop{reason: fmt.Sprintf(format, args...)} }

const (
	orDrop     = "To begin a new table instead, run `flotilla table delete`."
	orRename   = "To use another name instead, set " + settings.TableNameKey + "."
	thenResume = "and then run `flotilla table resume`. " + orDrop
)

func stopDropped() error {
	return stopf("Another program has dropped or renamed the table. Put it back into the catalog, %s", thenResume)
}

func stopReplaced(known, found string) error {
	return stopf("Another program has replaced the table: its UUID was %.64s and is now %.64s. Put the earlier table "+
		"back into the catalog, %s", known, found, thenResume)
}

func stopUnmarked() error {
	return stopf("The catalog has a table of this name without the property %s, so it belongs to another program. "+
		"Rename or remove it with that program, and then run `flotilla table resume`. %s", ProgressProperty, orRename)
}

func stopMalformed(err error) error {
	return stopf("The table's property %s cannot be read: %s. Restore its value or upgrade the brokers, %s",
		ProgressProperty, convert.Text(err), thenResume)
}

func stopUnsupported(err error) error {
	return stopf("The table uses a feature that this release cannot write: %s. Undo that change, %s",
		convert.Text(err), thenResume)
}

func stopOutside(err error) error {
	return stopf("The table has files where the broker cannot or must not use them: %s. Correct the table's location "+
		"or the brokers' --object-store, %s", convert.Text(err), thenResume)
}

// stopForeign does not name another topic, which the reader of the reason may have no permission to see.
func stopForeign(p *progress, src *Source) error {
	if p.Topic != tenancy.Local(src.Topic) {
		return stopf("The catalog's table of this name belongs to another topic, with the ID %s in the cluster %.64s. "+
			"Give this topic's table another name with %s. Or drop the other table, and then run `flotilla table "+
			"resume`.", p.TopicID, p.ClusterID, settings.TableNameKey)
	}
	if p.ClusterID == src.ClusterID {
		return stopf("The table has the records of an earlier topic of this name, with the ID %s. To begin a new "+
			"table, drop or rename that one in the catalog, and then run `flotilla table delete`. %s",
			p.TopicID, orRename)
	}
	return stopf("The cluster %.64s has written the table, from a topic with the ID %s. If this topic is a copy of "+
		"that one and that cluster no longer writes, run `flotilla table resume`. %s",
		p.ClusterID, p.TopicID, orDrop)
}

func stopUnknownStart() error {
	return stopf("The table replaces that of another cluster. The topic has %[1]s=latest, and this cluster does not "+
		"know which records that table has left out. To include all records, set %[1]s=earliest, and then run "+
		"`flotilla table resume`. To leave out all that the topic has by then, run `flotilla table delete`.",
		settings.StartKey)
}

func stopPartitions(table, topic int) error {
	return stopf("The table has records of %d partitions, but the topic has only %d. Add the missing partitions with "+
		"their records, %s", table, topic, thenResume)
}

func stopRolledBack(sequence int64) error {
	return stopf("Another program has rolled the table back, so it lacks rows that will not be written again. Make "+
		"the snapshot with the sequence number %d, or a descendant of it, the current one, %s",
		sequence, thenResume)
}

func stopMismatch(r *convert.Range) error {
	s := stopf("The table does not match partition %d: %.512s. A restore or a recovery has changed the log, and going "+
		"on could skip or repeat records. To begin a new table, run `flotilla table delete`. If the log has these "+
		"records again, run `flotilla table resume`.", r.Partition, r.Mismatch)
	s.own = true
	return s
}
