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
	case "time", "offset":
	default:
		return api.Errorf(api.CodeInvalidRequest, "records cannot be read from %.64q: use newest, oldest, offset or time",
			v.From)
	}
	if v.From == "time" {
		v.StartNote = cmp.Or(timeWarning(v.At), v.StartNote)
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

// ExportFrom is At for the export's form, in which a number is always an offset.
func (v *recordsView) ExportFrom() string {
	if ms, err := parseTime(v.At); err == nil && v.From == "time" && kindOfStart(v.At) == "offset" {
		return timeOf(ms)
	}
	return v.At
}

// takePosition splits a position such as 2@5, whose partition must be the chosen one if there is any. It returns other
// texts unchanged.
func takePosition(text, chosen string) (at, partition string, _ error) {
	if !strings.Contains(text, "@") {
		return text, chosen, nil
	}
	number, offset, err := typed.ParsePosition(text)
	if err != nil {
		return "", "", api.Errorf(api.CodeInvalidRequest, "%v", err)
	}
	partition = strconv.Itoa(int(number))
	if chosen != "" && chosen != partition {
		return "", "", api.Errorf(api.CodeInvalidRequest, "the position %s is not in partition %.20s", text, chosen)
	}
	return strconv.FormatInt(offset, 10), partition, nil
}

// timeWarning is not empty for a typed time that may mean another instant than its author expects.
func timeWarning(text string) string {
	_, withZone := parseTime(text + "Z")
	_, withClock := parseTime(text + "T00:00Z")
	if withZone == nil || withClock == nil {
		return text + " has no zone, so it is read as UTC; for a local time, add its offset, as in 15:04 +01:00"
	}
	return typed.TimeWarning(text)
}
