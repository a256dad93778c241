package broker

import (
	"errors"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/flotilla-log/flotilla/broker/secure"
	"github.com/flotilla-log/flotilla/raftlog/vfs"
)

func TestConfigErrorsSayWhatToDo(t *testing.T) {
	good := func() Config { c := DefaultConfig(); c.ID, c.DataDir = 1, "/tmp/x"; return c }
	c := good()
	if err := c.Validate(); err != nil {
		t.Fatalf("a plain configuration is refused: %v", err)
	}
	for _, x := range []struct {
		want   string
		change func(*Config)
	}{
		{"its own number", func(c *Config) { c.ID = -1 }},
		{"no data directory", func(c *Config) { c.DataDir = "" }},
		{`gRPC address "7070" is not host:port`, func(c *Config) { c.GRPCAddr = "7070" }},
		{"the gossip port", func(c *Config) { c.Join = []string{"hostonly"} }},
		{"bootstrap-expect", func(c *Config) { c.BootstrapExpect = -1 }},
		{"from 1 KiB to 32 MiB", func(c *Config) { c.Memory.MaxMessageBytes = 33 << 20 }},
		{"unknown listener OUTSIDE", func(c *Config) { c.TLSNames = secure.Names{"OUTSIDE": {}} }},
		{"must be UTF-8", func(c *Config) { c.Rack = "z\xfcrich" }},
		{"fetch responses", func(c *Config) { c.Memory.FetchBytes = -1 }},
		{"below the maximum message size", func(c *Config) { c.Memory.InflightBytes = 1 << 20 }},
		{"use 100 ms or more", func(c *Config) { c.Timing.Heartbeat = time.Millisecond }},
	} {
		c := good()
		x.change(&c)
		err := c.Validate()
		if !errors.Is(err, ErrConfig) || !strings.Contains(err.Error(), x.want) {
			t.Errorf("want an error about %q, got %v", x.want, err)
		}
	}
	c = good()
	c.ID, c.DataDir = -1, ""
	if err := c.Validate(); strings.Count(err.Error(), "\n") != 1 {
		t.Errorf("two mistakes should be told at once: %v", err)
	}
}

func TestIncompleteDataDirIsRefused(t *testing.T) {
	touch := func(dir, name string) {
		path := filepath.Join(dir, name)
		if err := os.MkdirAll(filepath.Dir(path), 0o755); err != nil {
			t.Fatal(err)
		}
		if err := os.WriteFile(path, nil, 0o644); err != nil {
			t.Fatal(err)
		}
	}
	replica := partitionsDir + "/orders-0.1-1/x"
	for _, c := range []struct {
		have []string
		bad  bool
	}{
		{nil, false},
		{[]string{identityFile}, false},
		{[]string{identityFile, stableFile, journalFile, replica}, false},
		{[]string{identityFile, stableFile, replica}, true},
		{[]string{identityFile, journalFile, replica}, true},
		{[]string{stableFile}, true},
		{[]string{replica}, true},
		{[]string{identityFile, replica}, true},
	} {
		dir := t.TempDir()
		for _, name := range c.have {
			touch(dir, name)
		}
		if err := checkDataDir(vfs.OS(), dir); errors.Is(err, ErrDataDirIncomplete) != c.bad {
			t.Errorf("with %v: %v", c.have, err)
		}
	}
}

func TestSecondProcessOnADataDir(t *testing.T) {
	dir := t.TempDir()
	l, err := lockDataDir(vfs.OS(), dir)
	if err != nil {
		t.Fatal(err)
	}
	if _, err := lockDataDir(vfs.OS(), dir); !errors.Is(err, ErrDataDirInUse) || !strings.Contains(err.Error(), dir) {
		t.Errorf("the second lock gave %v", err)
	}
	_ = l.Close()
	l, err = lockDataDir(vfs.OS(), dir)
	if err != nil {
		t.Fatalf("after the first was released: %v", err)
	}
	_ = l.Close()
}
