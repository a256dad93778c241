package tablesmodule

import (
	"github.com/hashicorp/go-hclog"

	"github.com/flotilla-log/flotilla/broker/internal/tables"
)

// stateLog logs when a table ceases to commit, and when it continues. It is silent about a table that just runs.
type stateLog struct {
	log hclog.Logger
	// interrupted is the state in which the table has last been seen to make no commits, or "" if it has run since.
	interrupted tables.State
}

func (l *stateLog) note(v *view) {
	if v.table == nil {
		return
	}
	condition, reason := v.condition()
	if condition == l.interrupted {
		return
	}
	switch condition {
	case tables.Stopped:
		l.log.Error("a table has stopped", "topic", v.name, "reason", reason)
	case tables.Paused, tables.Detached:
		l.log.Info("a table is "+string(condition), "topic", v.name, "reason", reason)
	case tables.Retrying: // The committer logs the error.
	case tables.Running:
		if l.interrupted != "" {
			l.log.Info("a table is running again", "topic", v.name)
		}
		condition = ""
	default:
		return
	}
	l.interrupted = condition
}
