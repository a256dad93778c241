// Command compat fails if the exported Go API of a module is incompatible with that of the last release. It compares
// them with apidiff. The release is a snapshot of its declarations in released/, so no git history is needed.
//
// Commands, flags, settings, routes and the gRPC schema are checked by TestReleased in cmd/flotilla. 'make compat' runs
// both checks, and 'make compat-record' makes the working tree the release to compare with.
package main

import (
	"flag"
	"fmt"
	"os"
	"slices"
	"strings"
)

func main() {
	module := flag.String("module", "../../..", "directory of the module")
	snapshot := flag.String("snapshot", "released/go.txtar.gz", "declarations of the release")
	accepted := flag.String("accepted", "accepted.txt", "changes that apidiff reports and that are intended")
	write := flag.Bool("record", false, "write the snapshot instead of comparing with it")
	flag.Parse()
	var err error
	if *write {
		err = record(*module, *snapshot)
	} else {
		err = check(*module, *snapshot, *accepted)
	}
	if err != nil {
		fmt.Fprintln(os.Stderr, "compat:", err)
		os.Exit(1)
	}
}

// check returns an error that lists the incompatible changes, except those that are a line of the file accepted.
func check(module, snapshot, accepted string) error {
	text, err := os.ReadFile(accepted)
	if err != nil {
		return err
	}
	changes, err := incompatibleChanges(module, snapshot)
	if err != nil {
		return err
	}
	lines := strings.Split(string(text), "\n")
	changes = slices.DeleteFunc(changes, func(c string) bool { return slices.Contains(lines, c) })
	if len(changes) > 0 {
		return fmt.Errorf("these changes break programs written for the last release:\n%s\n"+
			"Keep the old declaration beside the new one. If a change is intended, add its line and the reason to %s",
			strings.Join(changes, "\n"), accepted)
	}
	return nil
}
