package matrix

import (
	"bytes"
	"cmp"
	"context"
	"encoding/json"
	"flag"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"syscall"
	"testing"

	"github.com/flotilla-log/flotilla/proto/feature"
)

func restart(tr *trial) {
	e := tr.begin(*brokerBinary)
	must(tr.t, e.cluster.StopAll(patience))
	e.cluster.startBrokers(0, 1, 2)
	tr.verify(e)
}

func kill(tr *trial) {
	e := tr.begin(*brokerBinary)
	for i := range replicas {
		must(tr.t, e.cluster.Signal(i, syscall.SIGSTOP)) // No broker outlives another.
	}
	for i := range replicas {
		e.cluster.Kill(i)
	}
	e.cluster.startBrokers(0, 1, 2)
	tr.verify(e)
}

func freezeLeader(tr *trial) {
	e := tr.begin(*brokerBinary)
	other := e
	other.broker, other.besideFrozen = 1, true
	e.cluster.place(1, 2, 3)
	must(tr.t, e.cluster.Signal(0, syscall.SIGSTOP))
	tr.verify(other)
	tr.refill(other)
	must(tr.t, e.cluster.Signal(0, syscall.SIGCONT))
	tr.verify(e)
}

func brokerDown(tr *trial) {
	c := tr.start(*brokerBinary)
	c.awaitHealth()
	must(tr.t, c.Stop(2, patience))
	e := tr.beginOn(c)
	tr.verify(e)
	c.checkReplicas()
	tr.refill(e)
	c.startBrokers(2)
	c.awaitHealth()
	must(tr.t, c.Stop(1, patience)) // Every majority now includes the broker that was down.
	tr.verify(e)
}

func setAside(tr *trial) {
	c := tr.start(*brokerBinary)
	c.awaitHealth()
	c.await(func(ctx context.Context) error {
		return c.admin.AlterBrokerSettings(ctx, replicas, map[string]string{"broker.set.aside": "true"}, nil)
	})
	c.aside = replicas
	c.await(func(ctx context.Context) error {
		status, err := c.admin.Status(ctx)
		if err == nil && !strings.Contains(fmt.Sprint(status.Problems), "is set aside") {
			return notYet{fmt.Errorf("no broker is set aside: %v", status.Problems)}
		}
		return err
	})
	tr.verify(tr.beginOn(c))
	c.checkReplicas()
}

// checkReplicas requires that no topic has settled for fewer replicas, not even an internal one.
func (c *cluster) checkReplicas() {
	for _, topic := range c.topics(true) {
		for _, p := range topic.Partitions {
			if len(p.Replicas) != replicas {
				c.t.Errorf("%s/%d has the replicas %v", topic.Topic, p.Partition, p.Replicas)
			}
		}
	}
}

func move(tr *trial) {
	e := tr.begin(*brokerBinary)
	e.broker = replicas
	e.cluster.startBrokers(e.broker)
	e.cluster.place(replicas+1, 2, 3)
	must(tr.t, e.cluster.Stop(0, patience))
	tr.verify(e)
}

var olderLevel = flag.Int("from-level", 0, "the feature level from which Upgrade begins; 0: that of the last release")

func lastReleaseLevel(t *testing.T) (level int) {
	out, err := exec.Command("../../verify/last-release").CombinedOutput()
	if err == nil {
		_, err = fmt.Sscan(string(out), new(string), &level)
	}
	if err != nil {
		t.Fatalf("finding the last release: %v: %s", err, out)
	}
	return level
}

func upgrade(tr *trial) {
	from, level := *olderBinary, cmp.Or(*olderLevel, lastReleaseLevel(tr.t))
	if from == "" {
		level = min(level, int(feature.Newest)-1) // or the upgrade would change nothing
		from = buildAtLevel(tr.t, level)
	}
	tr.t.Log("the upgrade begins at feature level", level)
	tr.states = slices.DeleteFunc(tr.states, func(st *state) bool { return st.newest && level < 10 })
	e := tr.begin(from)
	c := e.cluster
	must(tr.t, c.Use(*brokerBinary))
	upgradeBroker := func(i int) {
		must(tr.t, c.Stop(i, patience))
		c.startBrokers(i)
		c.awaitHealth()
	}
	upgradeBroker(0)
	upgradeBroker(1)
	c.awaitLevel(feature.Level(level))
	tr.verify(e)
	tr.refill(e)
	upgradeBroker(2)
	c.awaitLevel(feature.Supported().Newest)
	c.awaitMetadata()
	tr.verify(e)
}

// withoutNewerFlags removes the flags that the release at level 9 lacks, if the command line runs that release.
func withoutNewerFlags(argv []string) []string {
	older, err := filepath.Abs(*olderBinary)
	if *olderBinary == "" || *olderLevel != 9 || err != nil || argv[0] != older {
		return argv
	}
	at := slices.Index(argv, "--iceberg-addr")
	return slices.Delete(argv, at, at+2)
}

func (c *cluster) awaitLevel(level feature.Level) {
	c.await(func(ctx context.Context) error {
		status, err := c.admin.Status(ctx)
		if err != nil {
			return err
		}
		return polled(expect("feature level", status.FeatureLevel, level))
	})
}

// buildAtLevel builds this tree's broker so that it supports no higher feature level. No flag does that, so an
// overlay changes the default of Seams.Levels.
func buildAtLevel(t *testing.T, level int) string {
	const levels = "&c.Seams.Levels, feature.Supported()"
	root, err := filepath.Abs("../../..")
	must(t, err)
	original := filepath.Join(root, "broker", "config.go")
	source, err := os.ReadFile(original)
	must(t, err)
	if !bytes.Contains(source, []byte(levels)) {
		t.Fatalf("%s no longer contains %q", original, levels)
	}
	older := fmt.Appendf(nil, "&c.Seams.Levels, feature.Range{Oldest: feature.Oldest, Newest: %d}", level)
	dir := t.TempDir()
	changed, overlay := filepath.Join(dir, "config.go"), filepath.Join(dir, "overlay.json")
	must(t, os.WriteFile(changed, bytes.Replace(source, []byte(levels), older, 1), 0o600))
	replacements, err := json.Marshal(map[string]any{"Replace": map[string]string{original: changed}})
	must(t, err)
	must(t, os.WriteFile(overlay, replacements, 0o600))

	built := filepath.Join(dir, "flotilla")
	build := exec.CommandContext(t.Context(), "go", "build", "-C", root, "-trimpath", "-ldflags=-s -w",
		"-overlay", overlay, "-o", built, "./cmd/flotilla")
	build.Env = append(os.Environ(), "CGO_ENABLED=0")
	if out, err := build.CombinedOutput(); err != nil {
		t.Fatalf("%s: %v\n%s", build, err, out)
	}
	return built
}
