// Shortexpiry writes an overlay for the go command (see 'go help build') that shortens the expiry times for which a
// broker has no setting, and prints the overlay's name. The endurance run then reaches all of them in its warm-up.
// One of the times is replicated behaviour, so such a broker must not join a cluster of ordinary ones.
package main

import (
	"encoding/json"
	"fmt"
	"os"
	"path/filepath"
	"strings"
)

// edits has one replacement for each file. A history has 12 steps per minute.
var edits = map[string]struct{ from, to string }{
	"broker/metrics/history_readers.go":                 {"l.seen >= api.HistoryPoints", "l.seen >= 12"},
	"broker/metrics/writers.go":                         {"quiet >= api.HistoryPoints", "quiet >= 12"},
	"broker/internal/server/recent.go":                  {"recentFor = 5 * time.Minute", "recentFor = time.Minute"},
	"broker/internal/frontend/pulsar/historyabsence.go": {"6 * time.Hour", "time.Minute"},
	"partition/producers.go":                            {"7 * 24 * 3600 * 1e9", "120 * 1e9"},
	"partition/config.go":                               {"MachineTrimBytes, 64<<20", "MachineTrimBytes, 64<<10"},
}

func main() {
	if len(os.Args) != 3 {
		fmt.Fprintln(os.Stderr, "usage: shortexpiry REPOSITORY FOLDER, both as absolute paths")
		os.Exit(2)
	}
	name, err := overlay(os.Args[1], os.Args[2])
	if err != nil {
		fmt.Fprintln(os.Stderr, "shortexpiry:", err)
		os.Exit(1)
	}
	fmt.Println(name)
}

// overlay writes the changed files and their list into dir, and returns the name of the list.
func overlay(root, dir string) (string, error) {
	if err := os.MkdirAll(dir, 0o755); err != nil {
		return "", err
	}
	replace := map[string]string{}
	for name, edit := range edits {
		original := filepath.Join(root, name)
		source, err := os.ReadFile(original)
		if err != nil {
			return "", err
		}
		if n := strings.Count(string(source), edit.from); n != 1 {
			return "", fmt.Errorf("%s has %q %d times, not once", name, edit.from, n)
		}
		replace[original] = filepath.Join(dir, strings.ReplaceAll(name, "/", "_")+".txt")
		changed := strings.Replace(string(source), edit.from, edit.to, 1)
		if err := os.WriteFile(replace[original], []byte(changed), 0o644); err != nil {
			return "", err
		}
	}
	list, err := json.Marshal(struct{ Replace map[string]string }{replace})
	if err != nil {
		return "", err
	}
	name := filepath.Join(dir, "overlay.json")
	return name, os.WriteFile(name, list, 0o644)
}
