package main

import (
	"encoding/json"
	"io/fs"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/flotilla-log/flotilla/broker"
	"github.com/flotilla-log/flotilla/cmd/flotilla/internal/cli"
)

func TestObjectStoreCheck(t *testing.T) {
	store, config := t.TempDir(), filepath.Join(t.TempDir(), "flotilla.yaml")
	if err := os.WriteFile(config, []byte("broker:\n  id: 1\n  object-store: file://"+store+"\n"), 0o600); err != nil {
		t.Fatal(err)
	}
	got := runCLI(t, "", "object-store", "check", "--config", config, "-o", "json")
	var check broker.StoreCheck
	if err := json.Unmarshal([]byte(got.stdout), &check); err != nil || got.code != cli.ExitOK || !check.OK {
		t.Fatalf("%v: %+v", err, got)
	}
	err := filepath.WalkDir(store, func(path string, entry fs.DirEntry, err error) error {
		if err == nil && !entry.IsDir() && strings.Contains(path, check.Prefix) {
			t.Errorf("%s is left", path)
		}
		return err
	})
	if err != nil {
		t.Error(err)
	}

	// The flag overrides the file, and nothing can be created below a regular file.
	got = runCLI(t, "", "object-store", "check", "--config", config, "--object-store", "file://"+config+"/objects")
	if got.code != cli.ExitUnhealthy || !strings.Contains(got.stdout, "problem: ") {
		t.Errorf("%+v", got)
	}
	got = runCLI(t, "", "object-store", "check")
	if got.code != cli.ExitUsage || !strings.Contains(got.stderr, "no object store is set") {
		t.Errorf("%+v", got)
	}
}
