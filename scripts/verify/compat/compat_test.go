package main

import (
	"errors"
	"os"
	"path/filepath"
	"strings"
	"testing"
)

const released = `package log

import "io"

type Options struct{ Size int }
type Store interface{ io.Closer }
type Log struct{ inner }
type inner struct{}

func (inner) Sync() {}
func Open(name string) {}
func Remove() {}
`

func TestCheckCanFail(t *testing.T) {
	dir := t.TempDir()
	write := func(name, text string) string {
		name = filepath.Join(dir, name)
		if err := errors.Join(os.MkdirAll(filepath.Dir(name), 0o700), os.WriteFile(name, []byte(text), 0o600)); err != nil {
			t.Fatal(err)
		}
		return name
	}
	write("go.mod", "module example.test/m\n\ngo 1.27\n")
	write("log/log.go", released)
	write("internal/x/x.go", "package x\nfunc Private() {}")
	gone := write("gone/gone.go", "package gone\nconst A = 1")
	snapshot, accepted := filepath.Join(dir, "snapshot"), write("accepted", "")
	if err := record(dir, snapshot); err != nil {
		t.Fatal(err)
	}
	expect := func(changes ...string) {
		t.Helper()
		err := check(dir, snapshot, accepted)
		for _, want := range changes {
			if err == nil || !strings.Contains(err.Error(), want) {
				t.Errorf("%q is not reported: %v", want, err)
			}
		}
	}

	write("log/more.go", "package log\nfunc Added() {}")
	write("internal/x/x.go", "package x")
	if err := check(dir, snapshot, accepted); err != nil {
		t.Fatalf("compatible changes: %v", err)
	}

	const forwarders = `package log
import "example.test/m/internal/log"
type (Options = log.Options; Store = log.Store; Log = log.Log)
func Open(name string) { log.Open(name) }
func Remove() { log.Remove() }`
	write("log/log.go", forwarders)
	write("internal/log/log.go", released)
	if err := check(dir, snapshot, accepted); err != nil {
		t.Fatalf("a package that moved: %v", err)
	}
	write("log/log.go", strings.NewReplacer("func Remove", "func Delete", "string", "string, _ int").Replace(forwarders))
	write("internal/log/log.go", strings.Replace(released, "Size", "Bytes", 1))
	expect("log.Options.Size: removed", "log.Remove: removed", "log.Open: differs")

	write("log/log.go", strings.NewReplacer("Size int", "Size int; Tags []string", "io.Closer", "io.Closer; Flush()",
		"Sync", "sync", "name string", "name string, create bool", "Remove", "Delete").Replace(released))
	if err := os.Remove(gone); err != nil {
		t.Fatal(err)
	}
	expect("log.Options: old is comparable", "log.Store.Flush: added", "Sync", "log.Open: changed", "log.Remove: removed",
		"package gone: removed")

	write("accepted", "# A reason.\nlog.Remove: removed\n")
	if err := check(dir, snapshot, accepted); err == nil || strings.Contains(err.Error(), "log.Remove") {
		t.Errorf("with one change accepted: %v", err)
	}
}
