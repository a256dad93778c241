package recordcmd

import (
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/flotilla-log/flotilla/cmd/flotilla/internal/cli"
	"github.com/flotilla-log/flotilla/proto/units"
)

// startKind says how a starting point is given.
type startKind int8

const (
	StartEarliest startKind = iota + 1
	startLatest
	startOffset
	startTime
	StartLast
)

// StartAt is where consume begins. value is an offset, Unix milliseconds, or a number of records.
type StartAt struct {
	Kind  startKind
	value int64
}

const fromHelp = "start position: earliest, latest, offset:N, PARTITION@OFFSET, time:T (date, -1h or Unix ms), or " +
	"last:N (the last N records of each partition)"

// Time is zero unless the start is a time.
func (s StartAt) Time() time.Time {
	if s.Kind != startTime {
		return time.Time{}
	}
	return time.UnixMilli(s.value)
}

// CutPartition turns 2@5, offset:2@5 and offset:2:5 into offset:5, and sets partitions to 2. It returns any other value
// as it is. A bare 10:30 is no position, because it may be meant as a time.
func CutPartition(flag, value string, partitions *[]int32) (string, error) {
	position := value
	if name, arg, hasArg := CutKeyword(value); name == "offset" && strings.ContainsAny(arg, "@:") {
		position = arg
	} else if hasArg || !strings.Contains(value, "@") {
		return value, nil
	}
	partition, offset, err := units.ParsePosition(position)
	if err != nil {
		return "", cli.WrapOption(flag, err)
	}
	if slices.ContainsFunc(*partitions, func(p int32) bool { return p != partition }) {
		return "", cli.UsageErrorf("%s %s selects partition %d, but another flag selects %s", flag, value, partition,
			cli.JoinInts(*partitions))
	}
	*partitions = []int32{partition}
	return "offset:" + strconv.FormatInt(offset, 10), nil
}

// ParseFrom reads the value of --from, after CutPartition.
func ParseFrom(s string) (StartAt, error) { return parsePlace("--from", s, time.Now()) }

func parsePlace(flag, s string, now time.Time) (StartAt, error) {
	name, arg, hasArg := CutKeyword(s)
	switch {
	case name == "earliest" && !hasArg:
		return StartAt{Kind: StartEarliest}, nil
	case name == "latest" && !hasArg:
		return StartAt{Kind: startLatest}, nil
	case name == "offset" && hasArg:
		n, err := parseCount(arg)
		return StartAt{Kind: startOffset, value: n}, cli.WrapOption(flag+" "+s, err)
	case name == "last" && hasArg:
		n, err := parseCount(arg)
		return StartAt{Kind: StartLast, value: n}, cli.WrapOption(flag+" "+s, err)
	case name == "time" && hasArg:
		ms, err := units.ParseTime(arg, now)
		return StartAt{Kind: startTime, value: ms}, cli.WrapOption(flag+" "+s, err)
	}
	return StartAt{}, cli.UsageErrorf("%s %q: use earliest, latest, offset:N, PARTITION@OFFSET, time:T or last:N",
		flag, s)
}

// parseUntil reads a value of --until that is no offset or time; count is 0 unless it is count:N.
func parseUntil(s string) (untilEnd bool, count int64, err error) {
	name, arg, hasArg := CutKeyword(s)
	switch {
	case name == "end" && !hasArg:
		return true, 0, nil
	case name == "forever" && !hasArg:
		return false, 0, nil
	case name == "count" && hasArg:
		n, err := parseCount(arg)
		if err == nil && n == 0 {
			err = cli.UsageErrorf("it must be at least 1")
		}
		return false, n, cli.WrapOption("--until "+s, err)
	}
	return false, 0, cli.UsageErrorf("--until %q: use end, offset:N, PARTITION@OFFSET, time:T, count:N or forever", s)
}

func parseCount(s string) (int64, error) {
	n, err := strconv.ParseInt(s, 10, 64)
	if err != nil {
		return 0, cli.UsageErrorf("%q is not a number", s)
	}
	if n < 0 {
		return 0, cli.UsageErrorf("it must not be negative")
	}
	return n, nil
}

// CutKeyword splits NAME:ARGUMENT, and returns the name in lower case.
func CutKeyword(s string) (name, arg string, hasArg bool) {
	name, arg, hasArg = strings.Cut(s, ":")
	return strings.ToLower(strings.TrimSpace(name)), strings.TrimSpace(arg), hasArg
}

// WarnAboutTime warns if a position is a time that seems to be in the wrong unit.
func WarnAboutTime(a *cli.App, flag, position string) {
	name, arg, _ := CutKeyword(position)
	if warning := units.TimeWarning(arg); name == "time" && warning != "" {
		cli.Printf(a.Stderr, "warning: %s: %s\n", flag, warning)
	}
}
