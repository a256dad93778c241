// Stalls writes an overlay for the go command (see 'go help build') that gives brokers and clients the mutexes of
// package broker/brokertest/sim/stall. It runs in the root of the module, and prints the overlay's name:
//
//	go test -overlay "$(go run ./scripts/verify/stalls bin/stalls)" ./broker/brokertest/sim
package main

import (
	"encoding/json"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
)

const stallPackage = "github.com/flotilla-log/flotilla/broker/brokertest/sim/stall"

var (
	// A stall stops the clock if a library's mutex is held meanwhile. memberlist holds one when it calls membership,
	// and gRPC when it calls grpcdoor and preauth, so these are left out. brokertest and vfs simulate the world.
	roots  = []string{"broker", "client", "partition", "raftlog"}
	spared = []string{"broker/internal/server/grpcdoor", "broker/internal/server/preauth",
		"broker/brokertest", "raftlog/vfs"}

	mutex  = regexp.MustCompile(`(?m)^([^/\n]*)\bsync\.(Mutex|RWMutex|Once)\b`) // not in a comment
	clause = regexp.MustCompile(`(?m)^package \w+$`)
)

func main() {
	if len(os.Args) != 2 {
		fmt.Fprintln(os.Stderr, "usage: stalls FOLDER")
		os.Exit(2)
	}
	name, err := overlay(os.Args[1])
	if err != nil {
		fmt.Fprintln(os.Stderr, "stalls:", err)
		os.Exit(1)
	}
	fmt.Println(name)
}

// overlay writes the changed files and their list into a folder, and returns the name of the list.
func overlay(dir string) (string, error) {
	if err := os.MkdirAll(dir, 0o755); err != nil {
		return "", err
	}
	replace := map[string]string{}
	visit := func(name string, _ fs.DirEntry, err error) error {
		if slices.Contains(spared, name) {
			return fs.SkipDir
		}
		if err != nil || !strings.HasSuffix(name, ".go") || strings.HasSuffix(name, "_test.go") {
			return err
		}
		source, err := os.ReadFile(name)
		if err != nil || !mutex.Match(source) {
			return err
		}
		replace[name] = filepath.Join(dir, strings.ReplaceAll(name, "/", "_")+".txt") // no package for ./...
		return os.WriteFile(replace[name], rewrite(source), 0o644)
	}
	for _, root := range roots {
		if err := filepath.WalkDir(root, visit); err != nil {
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

// rewrite leaves every line where it is, so that stacks and reports are about the real files.
func rewrite(source []byte) []byte {
	source = mutex.ReplaceAll(source, []byte("${1}_stall.$2"))
	source = clause.ReplaceAll(source, []byte(`$0; import _stall "`+stallPackage+`"`))
	return append(source, "\nvar _ sync.Locker // the import may have no other use\n"...)
}
