package metadata

import (
	"math"
	"regexp"
	"strconv"
	"strings"

	"github.com/flotilla-log/flotilla/broker/api"
)

// byDuration begins the values of ShareReset that have an age (KIP-1106).
const byDuration = "by_duration:"

// isoDuration is the part of ISO 8601 that Java's Duration.parse accepts. Its groups are the sign, days, "T", hours,
// minutes and seconds.
var isoDuration = regexp.MustCompile(
	`^(?i)([-+]?)P(?:([-+]?\d+)D)?(?:(T)(?:([-+]?\d+)H)?(?:([-+]?\d+)M)?(?:([-+]?\d+(?:[.,]\d{0,9})?)S)?)?$`)

// ShareResetAge returns the age in a value of ShareReset, in milliseconds. It returns false if the value has none.
func ShareResetAge(value string) (ms int64, ok bool) {
	text, ok := strings.CutPrefix(value, byDuration)
	parts := isoDuration.FindStringSubmatch(text)
	if !ok || parts == nil {
		return 0, false
	}
	sign, days, timeMark, clock := parts[1], parts[2], parts[3], parts[4:]
	if strings.Join(clock, "") == "" && (timeMark != "" || days == "") {
		return 0, false
	}
	amount := func(text string) float64 {
		f, _ := strconv.ParseFloat(strings.Replace(text, ",", ".", 1), 64) // 0 for a missing part
		return f
	}
	seconds := amount(days)*86_400 + amount(clock[0])*3600 + amount(clock[1])*60 + amount(clock[2])
	if sign == "-" {
		seconds = -seconds
	}
	if !(seconds >= 0 && seconds < math.MaxInt64) {
		return 0, false
	}
	return int64(min(math.Round(seconds*1000), 1<<62)), true
}

func parseShareReset(value string) error {
	if _, ok := ShareResetAge(value); ok || value == "latest" || value == ShareEarliest {
		return nil
	}
	return api.Errorf(api.CodeInvalidConfig,
		"it must be latest, earliest, or %s and an ISO 8601 duration that is not negative, such as PT1H", byDuration)
}
