package seeded

import (
	"cmp"
	"fmt"
	"maps"
	"regexp"
	"slices"
	"strings"
	"sync"
)

// A Tally counts the rows of all comparisons on one database. Comparisons may run concurrently, but must have ended
// before an exported method is called.
type Tally struct {
	dialect *Dialect

	mu                     sync.Mutex
	equal, failed, excused int
	// lines counts the rows for each line of the details, and examples has an error for some of those lines.
	lines    map[string]int
	examples map[string]string
	// asValue and asKey have the types of which an equal row had a value other than null.
	asValue, asKey map[string]bool
}

// NewTally returns an empty tally.
func NewTally(d *Dialect) *Tally {
	return &Tally{dialect: d, lines: map[string]int{}, examples: map[string]string{}, asValue: map[string]bool{},
		asKey: map[string]bool{}}
}

func (y *Tally) addEqual(t *Table, row map[string]any) {
	y.mu.Lock()
	defer y.mu.Unlock()
	y.equal++
	y.lines["equal: "+string(t.plan.format)]++
	for _, c := range t.values {
		if row[c.name] != nil {
			y.asValue[c.of.name] = true
		}
	}
	// A key counts once a change has had to replace an earlier row.
	if number, version := numbersOf(fmt.Sprint(row["tag"])); t.history || version == number+1 {
		return
	}
	for _, c := range t.keys {
		y.asKey[c.of.name] = true
	}
}

// particulars matches lists of names and values in an error, so that errors of one sort are counted together.
var particulars = regexp.MustCompile(`(("[^"]*"|[^\s,]*\d[^\s,]*|\blarge\b)(, | and )?)+`)

func (y *Tally) addError(t *Table, reason string) {
	y.mu.Lock()
	defer y.mu.Unlock()
	y.failed++
	line := fmt.Sprintf("error: %.130s", particulars.ReplaceAllString(reason, "_"))
	y.lines[line]++
	y.examples[line] = fmt.Sprintf("error, as in %s (%s): %.250s", t.name, t.plan.format, reason)
}

func (y *Tally) addExcused(cause string) {
	y.mu.Lock()
	defer y.mu.Unlock()
	y.excused++
	y.lines["warning: "+cause]++
}

// Conclusive reports whether two thirds of the rows were equal. A run must not pass on errors and warnings.
func (y *Tally) Conclusive() bool { return y.equal > 2*(y.failed+y.excused) }

// Complete reports whether every type was equal as a value and as a key.
func (y *Tally) Complete() bool { return min(len(y.asValue), len(y.asKey)) == len(y.dialect.types) }

func (y *Tally) String() string {
	return fmt.Sprintf("%d equal rows, %d error rows and %d rows excused by a warning; "+
		"of %d types, %d were equal as a value and %d as a key",
		y.equal, y.failed, y.excused, len(y.dialect.types), len(y.asValue), len(y.asKey))
}

// Details lists the rows by format, error and warning, and the types by what they were covered as.
func (y *Tally) Details() string {
	var text strings.Builder
	for _, line := range slices.Sorted(maps.Keys(y.lines)) {
		fmt.Fprintf(&text, "%7d  %s\n", y.lines[line], cmp.Or(y.examples[line], line))
	}
	list := func(title string, asValue, asKey bool) {
		var types []string
		for _, t := range y.dialect.types {
			if y.asValue[t.name] == asValue && y.asKey[t.name] == asKey {
				types = append(types, t.name)
			}
		}
		fmt.Fprintf(&text, "%s: %s\n", title, cmp.Or(strings.Join(types, ", "), "none"))
	}
	list("Covered as a value and as a key", true, true)
	list("Only as a value", true, false)
	list("Only as a key", false, true)
	list("Not covered", false, false)
	return text.String()
}
