package console

import (
	"cmp"
	"strconv"
	"strings"

	"github.com/flotilla-log/flotilla/broker/api"
	typed "github.com/flotilla-log/flotilla/proto/units"
)

// chooseStart reconciles From, At and Live. The form sends all three, and also the From and At with which it was shown.
// Where the fields disagree, the one that the user has changed takes precedence.
func (v *recordsView) chooseStart(shownFrom, shownAt string) error {
	newAt := v.At != "" && v.At != shownAt
	moved := newAt || v.From != cmp.Or(shownFrom, "newest") && v.From != "newest"
	if v.Live && moved {
		v.Live, v.StartNote = false, "Live was turned off, because it always shows the newest records."
	}
	if v.Live {
		v.From = "newest"
	}
	if newAt || v.From == "offset" {
		v.splitPosition()
	}
	switch v.From {
	case "newest", "oldest":
		if newAt {
			v.From = kindOfStart(v.At)
		} else {
			v.At = ""
		}
	case "time":
		v.StartNote = cmp.Or(typed.TimeWarning(v.At), v.StartNote)
	case "offset":
	default:
		return api.Errorf(api.CodeInvalidRequest, "records cannot be read from %.64q: use newest, oldest, offset or time",
			v.From)
	}
	return nil
}

// splitPosition moves the partition of a position such as 3@1207 from At to Partition. The spelling 3:1207 counts only
// as an offset that was asked for, because 10:30 is more likely meant as a time.
func (v *recordsView) splitPosition() {
	partition, offset, err := typed.ParsePosition(v.At)
	if err == nil && (v.From == "offset" || strings.Contains(v.At, "@")) {
		v.From, v.Partition, v.At = "offset", strconv.Itoa(int(partition)), strconv.FormatInt(offset, 10)
	}
}

func kindOfStart(at string) string {
	if _, err := strconv.ParseInt(at, 10, 64); err == nil {
		return "offset"
	}
	return "time"
}
