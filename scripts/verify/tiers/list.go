package main

import (
	"cmp"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strings"
)

// The tiers. Every test of the main module is either quick or long.
const (
	quick = "quick"
	long  = "long"
	all   = "all"
)

// list is the content of tiers.txt, which describes its own format. It names packages by their folders.
type list struct {
	first   []string
	rules   map[string]rule
	targets map[string]string // the make target of each package of a nested module
}

// rule puts the named tests of a package into a tier, and its other tests into the other tier. Without names, the whole
// package is in the tier. The zero rule makes a whole package quick.
type rule struct {
	tier  string
	tests []string
}

func readList(root string) (list, error) {
	text, err := os.ReadFile(filepath.Join(root, listFile))
	if err != nil {
		return list{}, err
	}
	return parseList(string(text))
}

func parseList(text string) (list, error) {
	l := list{rules: map[string]rule{}, targets: map[string]string{}}
	for line := range strings.Lines(strings.ReplaceAll(text, "\n\t", " ")) {
		words := strings.Fields(line)
		if len(words) == 0 || strings.HasPrefix(words[0], "#") {
			continue
		}
		added := len(words) > 1 && l.add(words[0], words[1], words[2:])
		if !added {
			return list{}, fmt.Errorf("%s: malformed or repeated entry %q", listFile, strings.TrimSpace(line))
		}
	}
	return l, nil
}

// add adds an entry, and reports whether it is well-formed and new.
func (l *list) add(kind, dir string, names []string) bool {
	isRule := kind == long || kind == quick && len(names) > 0
	switch {
	case isRule && l.rules[dir].tier == "":
		l.rules[dir] = rule{kind, names}
	case kind == "first" && len(names) == 0 && !slices.Contains(l.first, dir):
		l.first = append(l.first, dir)
	case kind == "target" && len(names) == 1 && l.targets[dir] == "":
		l.targets[dir] = names[0]
	default:
		return false
	}
	return true
}

// packages returns the folders that have tests of a tier, as arguments of go test, in the order in which they start.
func (l list) packages(tier string, dirs []string) []string {
	var packages []string
	for _, dir := range slices.Concat(l.first, dirs) {
		if slices.Contains(dirs, dir) && l.rules[dir].hasTests(tier) && !slices.Contains(packages, "./"+dir) {
			packages = append(packages, "./"+dir)
		}
	}
	return packages
}

func (r rule) hasTests(tier string) bool {
	return tier == all || len(r.tests) > 0 || tier == cmp.Or(r.tier, quick)
}

// isQuick reports whether a top-level test is in the quick tier.
func (r rule) isQuick(test string) bool {
	if len(r.tests) == 0 {
		return r.tier != long
	}
	return slices.Contains(r.tests, test) == (r.tier == quick)
}

// flags returns the flags that restrict the package's test binary to a tier. One tier runs the same pattern that the
// other skips, so each test runs exactly once.
func (r rule) flags(tier string) []string {
	if tier == all || len(r.tests) == 0 {
		return nil
	}
	pattern := "^(" + strings.Join(r.tests, "|") + ")$"
	if tier == r.tier {
		return []string{"-test.run=" + pattern}
	}
	return []string{"-test.skip=" + pattern}
}
