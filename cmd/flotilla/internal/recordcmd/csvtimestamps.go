package recordcmd

import (
	"fmt"
	"io"
	"strconv"
	"strings"
	"time"

	"github.com/flotilla-log/flotilla/cmd/flotilla/internal/cli"
	"github.com/flotilla-log/flotilla/proto/units"
)

// timestampParser reads the cells of --timestamp-column. It warns once if the topic will not keep a record that old.
type timestampParser struct {
	warnings io.Writer
	setting  string // the one that limits the age; empty if none does, and after the warning
	ageMsMax int64
}

func newTimestampParser(settings map[string]string) (p timestampParser) {
	keys := []string{"queue.expire.ms"}
	if strings.Contains(settings["cleanup.policy"], "delete") {
		keys = append(keys, "retention.ms")
	}
	for _, key := range keys {
		ms, err := strconv.ParseInt(settings[key], 10, 64)
		if err == nil && ms > 0 && (p.setting == "" || ms < p.ageMsMax) {
			p.setting, p.ageMsMax = key, ms
		}
	}
	return p
}

func (p *timestampParser) parse(cell string, line int) (time.Time, error) {
	// From the zero time, a relative time such as -1h gives 0, as does a date before 1970.
	ms, err := units.ParseTime(cell, time.Time{})
	if err != nil || ms == 0 {
		return time.Time{}, fmt.Errorf("%.60q is not a time after 1970-01-01 in a known form: write 2026-01-31, "+
			"2026-01-31 15:04:05 (UTC), RFC 3339 or Unix milliseconds", cell)
	}
	if warning := units.TimeWarning(cell); warning != "" {
		return time.Time{}, fmt.Errorf("%s, or else a date such as 2026-01-31", warning)
	}
	if p.setting != "" && time.Now().UnixMilli()-ms > p.ageMsMax {
		cli.Printf(p.warnings, "warning: line %d: the timestamp is older than the topic's %s, so the record may be "+
			"removed at once: raise that setting, or omit --timestamp-column\n", line, p.setting)
		p.setting = ""
	}
	return time.UnixMilli(ms), nil
}
