package console

import (
	"fmt"
	"html/template"
	"math"
	"net/url"
	"reflect"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/dustin/go-humanize"

	"github.com/flotilla-log/flotilla/broker/api"
	"github.com/flotilla-log/flotilla/broker/input"
	"github.com/flotilla-log/flotilla/broker/internal/server"
	"github.com/flotilla-log/flotilla/proto/topicname"
)

// functions are what templates can call.
var functions = template.FuncMap{
	"bytes": bytesOf, "count": func(n any) string { return countOf(integerOf(n)) }, "duration": durationOf,
	"time": timeOf, "age": ageOf, "host": hostOfMember, "version": func() string { return version },
	"plural": func(n any, noun string) string { return plural(integerOf(n), noun) },
	"link":   link, "join": joinIDs, "dict": dict, "shown": topicname.Shown, "setting": input.ShownSetting,
	"millis": millisOf, "reason": reasonOf, "listener": server.ListenerLabel,
}

// countOf writes 1234567 as 1,234,567; what is not known is a dash.
func countOf[T ~int | ~int32 | ~int64](v T) string {
	n := int64(v)
	if n < 0 {
		return "–"
	}
	s := strconv.FormatInt(n, 10)
	for i := len(s) - 3; i > 0; i -= 3 {
		s = s[:i] + "," + s[i:]
	}
	return s
}

// bytesOf uses the units of the command line.
func bytesOf(n int64) string {
	if n < 0 {
		return "–"
	}
	return humanize.IBytes(uint64(n))
}

// durationOf writes at most the two largest units.
func durationOf(d time.Duration) string {
	switch {
	case d < 0:
		return "–"
	case d == 0:
		return "0 s"
	case d < time.Millisecond:
		return fmt.Sprintf("%d µs", d.Microseconds())
	case d < time.Second:
		return fmt.Sprintf("%d ms", d.Milliseconds())
	case d < time.Minute:
		return fmt.Sprintf("%d s", int(d.Seconds()))
	case d < time.Hour:
		return units(int(d.Minutes()), "min", int(d.Seconds())%60, "s")
	case d < 48*time.Hour:
		return units(int(d.Hours()), "h", int(d.Minutes())%60, "min")
	}
	return units(int(d.Hours())/24, "d", int(d.Hours())%24, "h")
}

func units(n int, unit string, m int, smaller string) string {
	if m == 0 {
		return fmt.Sprintf("%d %s", n, unit)
	}
	return fmt.Sprintf("%d %s %d %s", n, unit, m, smaller)
}

// timeOf writes Unix milliseconds so that parseTime reads the same instant: in UTC, or after the year 9999 as the
// number. The page's script converts the date to the browser's zone.
func timeOf(ms int64) string {
	t := time.UnixMilli(ms).UTC()
	switch {
	case ms < 0:
		return "–"
	case t.Year() > 9999:
		return strconv.FormatInt(ms, 10)
	}
	return t.Format("2006-01-02T15:04:05.000Z")
}

// millisOf reverses timeOf. It returns 0 for any other text.
func millisOf(text string) int64 {
	ms, _ := parseTime(text)
	return ms
}

// ageOf writes the time that has passed since Unix milliseconds, in whole seconds.
func ageOf(ms int64) string {
	return durationOf(max(time.Since(time.UnixMilli(ms)), 0).Truncate(time.Second))
}

// hostOfMember removes the slash that Kafka puts before the address of a group's member.
func hostOfMember(clientHost string) string { return strings.TrimPrefix(clientHost, "/") }

// integerOf converts a template's argument, which may have any integer type.
func integerOf(n any) int64 {
	v := reflect.ValueOf(n)
	if v.CanUint() {
		return int64(min(v.Uint(), math.MaxInt64))
	}
	return v.Int()
}

// plural writes a count with its noun, which must have a regular plural.
func plural[T ~int | ~int32 | ~int64](n T, noun string) string {
	if n == 1 {
		return "1 " + noun
	}
	endsIn := func(endings ...string) bool {
		return slices.ContainsFunc(endings, func(ending string) bool { return strings.HasSuffix(noun, ending) })
	}
	switch {
	case endsIn("s", "x", "tch", "sh"):
		noun += "e"
	case endsIn("y") && !endsIn("ay", "ey", "oy"):
		noun = strings.TrimSuffix(noun, "y") + "ie"
	}
	return countOf(n) + " " + noun + "s"
}

// link makes the address of a page from its path and pairs of names and values.
func link(path string, pairs ...any) string {
	q := url.Values{}
	for i := 0; i+1 < len(pairs); i += 2 {
		q.Set(fmt.Sprint(pairs[i]), fmt.Sprint(pairs[i+1]))
	}
	return path + "?" + q.Encode()
}

// dict gives a template several values, as pairs of names and values.
func dict(pairs ...any) map[string]any {
	m := map[string]any{}
	for i := 0; i+1 < len(pairs); i += 2 {
		m[fmt.Sprint(pairs[i])] = pairs[i+1]
	}
	return m
}

func joinIDs(ids []api.BrokerID) string {
	s := make([]string, len(ids))
	for i, id := range ids {
		s[i] = strconv.Itoa(int(id))
	}
	return strings.Join(s, ", ")
}
