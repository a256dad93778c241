package format

import (
	"fmt"
	"slices"
	"time"
)

const (
	maxIssues     = 20
	maxCheckSteps = 1_000_000
	maxCheckDepth = 2000
	// issueSteps is the cost of reporting an issue, which may stay in memory until the check ends.
	issueSteps = 5
)

// Issue is a violation of a compatibility rule.
type Issue struct{ Path, Rule, Detail string }

// Checker collects the issues of one compatibility check, ends recursion and bounds the work.
type Checker struct {
	issues       []Issue
	results      map[[2]any][]Issue
	accepted     [][2]any // the keys of results without issues, oldest first
	steps, depth int
	start        time.Time
}

// NewChecker starts a check.
func NewChecker() *Checker { return &Checker{results: map[[2]any][]Issue{}, start: time.Now()} }

// Spend counts steps and reports whether the check may continue.
func (c *Checker) Spend(steps int) bool {
	c.steps += steps
	if c.depth > maxCheckDepth || time.Since(c.start) > Timeout {
		c.GiveUp()
	}
	return c.steps <= maxCheckSteps
}

// GiveUp makes the check fail as too complex.
func (c *Checker) GiveUp() { c.steps = maxCheckSteps + 1 }

// Report records an issue.
func (c *Checker) Report(path, rule, layout string, args ...any) {
	if len(c.issues) < maxIssues && c.Spend(issueSteps) {
		c.Add([]Issue{{Shorten(path), rule, Shorten(fmt.Sprintf(layout, args...))}})
	}
}

// Add records issues that Try returned.
func (c *Checker) Add(issues []Issue) {
	for _, issue := range issues {
		if len(c.issues) < maxIssues && !slices.Contains(c.issues, issue) {
			c.issues = append(c.issues, issue)
		}
	}
}

// Try returns the issues that compare reports, without recording them.
func (c *Checker) Try(compare func()) (found []Issue) {
	outer := c.issues
	c.issues = nil
	compare()
	found, c.issues = c.issues, outer
	return found
}

// Pair runs compare unless the result for this reader and writer is known. A pair that recurs within its own
// comparison is assumed to be compatible. If that proves false, the results that may rest on it are discarded.
func (c *Checker) Pair(reader, writer any, compare func()) {
	if !c.Spend(1) {
		return
	}
	key := [2]any{reader, writer}
	found, known := c.results[key]
	if !known {
		mark := len(c.accepted)
		c.results[key], c.accepted = nil, append(c.accepted, key)
		c.depth++
		found = c.Try(compare)
		c.depth--
		if len(found) > 0 {
			for _, k := range c.accepted[mark:] {
				delete(c.results, k)
			}
			c.results[key], c.accepted = found, c.accepted[:mark]
			c.Spend(len(found))
		}
	}
	c.Add(found)
}

// Result returns the recorded issues.
func (c *Checker) Result() []Issue {
	if c.steps > maxCheckSteps {
		return []Issue{{"schema", "CHECK_TOO_COMPLEX", "the schemas are too complex to compare"}}
	}
	return c.issues
}
