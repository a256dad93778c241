package recordcmd

import (
	"fmt"
	"io"
	"strconv"
	"strings"
	"time"

	"github.com/flotilla-log/flotilla/cmd/flotilla/internal/cli"
	"github.com/flotilla-log/flotilla/cmd/flotilla/internal/csvrows"
)

// timestampParser reads the cells of --timestamp-column. It warns once if the topic will not keep a record that old.
type timestampParser struct {
	warnings io.Writer
	notation csvrows.Notation
	column   string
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
	t, err := p.notation.Timestamp(cell, p.column)
	if err != nil {
		return time.Time{}, err
	}
	ms := t.UnixMilli()
	if ms <= 0 {
		return time.Time{}, fmt.Errorf("%.60q is not after 1970-01-01, as a record's timestamp must be", cell)
	}
	if p.setting != "" && time.Now().UnixMilli()-ms > p.ageMsMax {
		cli.Printf(p.warnings, "warning: line %d: the timestamp is older than the topic's %s, so the record may be "+
			"removed at once: raise that setting, or omit --timestamp-column\n", line, p.setting)
		p.setting = ""
	}
	return time.UnixMilli(ms), nil
}
