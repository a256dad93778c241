package console

import (
	"cmp"
	"strconv"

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

func kindOfStart(at string) string {
	if _, err := strconv.ParseInt(at, 10, 64); err == nil {
		return "offset"
	}
	return "time"
}
