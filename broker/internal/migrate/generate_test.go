package migrate_test

import (
	"archive/zip"
	"bytes"
	"encoding/json"
	"flag"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"testing"
	"time"

	"github.com/flotilla-log/flotilla/proto/feature"
	"github.com/flotilla-log/flotilla/scripts/ports"
	"github.com/flotilla-log/flotilla/scripts/procs"
)

var (
	binary  = flag.String("binary", "", "absolute path of the flotilla binary that TestGenerate and TestUpgrade run")
	fixture = flag.String("fixture", "", "name of the fixture that TestGenerate writes")
)

// TestGenerate writes a fixture; testdata/generate.sh runs it.
func TestGenerate(t *testing.T) {
	if *binary == "" || *fixture == "" {
		t.Skip("needs -binary and -fixture")
	}
	generateOnOneBroker(t, kinds, "testdata")
	if *fixture == gapsRelease {
		generateOnOneBroker(t, gapKinds, gapFixtures)
	}
}

// generateOnOneBroker starts the binary with all the listeners that it has, and writes a fixture into out.
func generateOnOneBroker(t *testing.T, kinds []kind, out string) {
	lease := try(ports.Reserve(3 + len(laterProtocols))).must(t)
	defer lease.Release()
	tlsDir, tlsConfig := certificates(t)
	flags := []string{"--offsets-partitions=1"}
	help, objects := try(exec.Command(*binary, "broker", "--help").Output()).must(t), t.TempDir()
	if bytes.Contains(help, []byte("--object-store")) {
		flags = append(flags, "--amqp-addr", lease.Addrs[2], "--object-store", "file://"+objects)
	}
	if bytes.Contains(help, []byte("--sqs-addr")) {
		flags = append(flags, "--sqs-addr", lease.Addrs[0], "--pubsub-addr", lease.Addrs[1],
			"--tls-dir", tlsDir, "--tls-mode=allow")
	}
	if bytes.Contains(help, []byte("--secrets-key-file")) {
		flags = append(flags, "--secrets-key-file", secretsKeyFile(t))
	}
	later := func(protocol string) string { return lease.Addrs[3+slices.Index(laterProtocols, protocol)] }
	for _, protocol := range laterProtocols {
		if name := "--" + protocol + "-addr"; bytes.Contains(help, []byte(name)) {
			flags = append(flags, name, later(protocol))
		}
	}
	c := try(procs.NewCluster(procs.Config{Binary: *binary, Brokers: 1, Kafka: true, Extra: flags})).must(t)
	defer c.Close()
	at := addresses{c.Addrs()[0], c.KafkaAddrs()[0], lease.Addrs[0], lease.Addrs[1], lease.Addrs[2], later, tlsConfig}
	generate(t, c, at, kinds, objects, out)
}

// generate writes both rounds of some kinds, and packs the copies into a fixture in the directory out.
func generate(t *testing.T, c *procs.Cluster, at addresses, kinds []kind, objects, out string) {
	generatorStore = objects
	dir := t.TempDir()
	var m manifest
	for round, name := range copies {
		ok(t, c.StartAll(t.Context()))
		s := connect(t, at)
		status := try(s.admin.Status(s.ctx)).must(t)
		m.Level, m.Cluster = feature.Level(status.FeatureLevel), status.ClusterID
		for _, k := range kinds {
			if k.since <= m.Level {
				t.Run(k.nameIn(round), func(t *testing.T) { k.write(connect(t, s.at), k.nameIn(round)) })
			}
		}
		if t.Failed() {
			t.Fatal(c.LogTail(0))
		}
		if name == "stopped" {
			ok(t, c.StopAll(time.Minute))
		} else {
			c.Kill(0)
		}
		ok(t, os.CopyFS(filepath.Join(dir, name), os.DirFS(c.Dir(0))))
		// With this file, the unpacked directory would count as a copy, and its broker would be fenced.
		ok(t, os.RemoveAll(filepath.Join(dir, name, "location.json")))
		ok(t, os.CopyFS(filepath.Join(dir, name+objectsSuffix), os.DirFS(objects)))
	}
	m.Written = time.Now().UTC()
	var packed bytes.Buffer
	z := zip.NewWriter(&packed)
	ok(t, z.SetComment(string(try(json.Marshal(m)).must(t))))
	ok(t, z.AddFS(os.DirFS(dir)))
	ok(t, z.Close())
	ok(t, os.WriteFile(filepath.Join(out, *fixture+".zip"), packed.Bytes(), 0o644))
}
