package tablesmodule

import (
	"cmp"
	"fmt"

	"github.com/flotilla-log/flotilla/broker/api"
	"github.com/flotilla-log/flotilla/broker/internal/tables"
	"github.com/flotilla-log/flotilla/broker/internal/tables/settings"
	"github.com/flotilla-log/flotilla/broker/internal/tables/state"
	"github.com/flotilla-log/flotilla/broker/internal/tenancy"
)

const (
	reasonNoStore = "the broker has no object store for the table's files: give all brokers --object-store"
	reasonFenced  = "the cluster is fenced, because a copy of it owns the object store or the brokers use different " +
		"stores: see 'flotilla cluster status'"
)

var reasonFull = fmt.Sprintf("the cluster has reached its limit of %d tables, with those of deleted topics: drop one",
	state.TablesMax)

// obstacle returns the state of a table that must not commit, or "" if it may. The fence is checked apart from this,
// because it changes without the metadata.
func (v *view) obstacle() (_ tables.State, reason string) {
	t := v.table
	switch {
	case !hasTable(v.topic):
		return tables.Detached, v.reasonDetached()
	case t != nil && t.Stopped != "":
		return tables.Stopped, v.qualifyCommands(t.Stopped)
	case t != nil && t.Paused:
		return tables.Paused, "the table was paused as a reader of its topic: continue with " + v.command("resume")
	case v.parent == "":
		return tables.Waiting, reasonNoStore
	case v.topic.ReadOnly():
		return tables.Waiting, fmt.Sprintf("the topic is read-only in the mirror %q, and its table commits only in the "+
			"cluster that takes its records", v.topic.Mirror.Link)
	case v.recovering:
		return tables.Waiting, "the cluster is being recovered from a lost quorum"
	case v.removing:
		return tables.Waiting, "the dropped table of this name is still being removed from the catalog and the store"
	case t == nil && v.full:
		return tables.Waiting, reasonFull
	case !v.isSettled():
		return tables.Starting, ""
	}
	return "", ""
}

// isSettled reports whether the object describes a table that this broker can write.
func (v *view) isSettled() bool {
	if !v.isOfTopic() || v.isRestored() {
		return false
	}
	return v.table.External == v.external && v.table.Replaces == "" && v.conflict() == ""
}

func (v *view) reasonDetached() string {
	reason := "its topic has iceberg.mode=off"
	if v.topic == nil {
		reason = "its topic was deleted"
	} else if !v.isOfTopic() {
		reason = "its topic was deleted, and the new topic of that name has iceberg.mode=off"
	}
	if v.table != nil && v.table.Pointer != "" && v.isRestored() {
		reason += fmt.Sprintf(", and the table at %s belongs to another cluster, so this one's catalog does not serve it",
			v.table.Pointer)
	}
	return reason
}

// condition returns the state that clients see.
func (v *view) condition() (_ tables.State, reason string) {
	s, reason := v.obstacle()
	switch {
	case s != "":
		return s, reason
	case v.fenced:
		return tables.Waiting, reasonFenced
	case v.table.Problem != "":
		return tables.Retrying, v.qualifyCommands(v.table.Problem)
	case !v.table.Exists():
		return tables.Starting, ""
	}
	return tables.Running, cmp.Or(v.table.Warning, v.nameWarning())
}

func (v *view) nameWarning() string {
	switch {
	case v.isRenamed():
		return fmt.Sprintf("the table keeps the name %q with which it was created: to apply %s, begin a new table "+
			"with %s", externalName(v.name, v.table.Name), settings.TableNameKey, v.command("delete"))
	case !v.external && settings.Name(v.topic.Settings) != "":
		return settings.TableNameKey + " has no effect in the built-in catalog"
	}
	return ""
}

// checkWritable returns a temporary error if there is an obstacle.
func (v *view) checkWritable() error {
	s, reason := v.obstacle()
	if s == "" {
		return nil
	}
	if reason != "" {
		reason = ": " + reason
	}
	return api.Errorf(api.CodeLeaderNotAvailable, "the table of topic %q is %s%s", tenancy.Local(v.name), s, reason)
}
