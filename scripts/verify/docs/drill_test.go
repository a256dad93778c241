//go:build unix

package docs

import (
	"context"
	"errors"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/flotilla-log/flotilla/scripts/procs"
)

const drillPatience = 2 * time.Minute

// TestRunbooks causes each disaster of the manual's list, and runs all sh blocks of its runbook.
func TestRunbooks(t *testing.T) {
	if testing.Short() {
		t.Skip("builds the binary and starts clusters")
	}
	binary := buildFlotilla(t)
	var runbooks []string
	for line := range strings.Lines(operatingPage(t, "disasters.md")) {
		if strings.HasPrefix(line, "|") {
			runbooks = append(runbooks, parsePage(line).links()...)
		}
	}
	if len(runbooks) != len(drills) {
		t.Errorf("the page lists %d runbooks, and there are %d drills", len(runbooks), len(drills))
	}
	var wg sync.WaitGroup // The drills mostly wait, so all run at once.
	defer wg.Wait()
	for _, runbook := range runbooks {
		_, anchor, _ := strings.Cut(runbook, "#")
		wg.Go(func() { t.Run(anchor, func(t *testing.T) { runDrill(t, binary, runbook) }) })
	}
}

func operatingPage(t *testing.T, name string) string {
	text, err := os.ReadFile(filepath.Join(root, "docs/operating", name))
	if err != nil {
		t.Fatal(err)
	}
	return string(text)
}

func runDrill(t *testing.T, binary, runbook string) {
	name, anchor, _ := strings.Cut(runbook, "#")
	d := &drill{T: t, binary: binary, work: t.TempDir(), objects: t.TempDir(), path: examplePath(t),
		blocks: blocksUnder(operatingPage(t, name), anchor), placeholders: map[string]string{}}
	d.placeholders["file:///mnt/flotilla"] = "file://" + d.objects
	link := filepath.Join(d.path, "flotilla")
	d.must(errors.Join(os.Remove(link), os.Symlink(binary, link)))
	if drills[runbook] == nil || len(d.blocks) == 0 {
		t.Fatal("the runbook has no drill, or no commands")
	}
	drills[runbook](d)
	if len(d.blocks) > 0 {
		t.Errorf("the drill has not run:\n%s", d.blocks[0])
	}
}

// blocksUnder returns the sh blocks from a heading to the next.
func blocksUnder(text, anchor string) (codes []string) {
	var section string
	inside, fenced := false, false
	for line := range strings.Lines(text) {
		if fenceLine.MatchString(strings.TrimRight(line, "\n")) {
			fenced = !fenced
		}
		if !fenced && heading.MatchString(line) {
			inside = slices.Contains(parsePage(line).anchors(), anchor)
		}
		if inside {
			section += line
		}
	}
	for _, b := range parsePage(section).blocks {
		if b.language == "sh" {
			codes = append(codes, b.code)
		}
	}
	return codes
}

// drill is one disaster. Its commands reach only the cluster that was started or chosen last.
type drill struct {
	*testing.T
	binary, work, objects, path string
	cluster                     *procs.Cluster
	blocks                      []string // those that have not run yet
	placeholders                map[string]string
}

func (d *drill) must(err error) {
	d.Helper()
	if err != nil {
		d.Fatal(err)
	}
}

// prepare returns a cluster with the drill's object store. edit may change each broker's command line at each start.
func (d *drill) prepare(brokers int, edit func(argv []string) []string) *procs.Cluster {
	c, err := procs.NewCluster(procs.Config{Binary: d.binary, Brokers: brokers, Kafka: true,
		Extra: []string{"--offsets-partitions=1", "--object-store=file://" + d.objects},
		Wrap:  func(_ int, argv []string) []string { return edit(argv) }})
	d.must(err)
	d.Cleanup(func() {
		if d.Failed() {
			d.Log(c.LogTail(0))
		}
		d.must(c.Close())
	})
	d.cluster = c
	return c
}

func (d *drill) start(brokers int, flags ...string) *procs.Cluster {
	c := d.prepare(brokers, func(argv []string) []string { return append(argv, flags...) })
	d.startBrokers([]int{0, 1, 2}[:brokers]...)
	return c
}

func (d *drill) startBrokers(brokers ...int) {
	d.Helper()
	ctx, cancel := context.WithTimeout(d.Context(), drillPatience)
	defer cancel()
	d.must(d.cluster.StartSome(ctx, brokers))
}

func (d *drill) stop() { d.must(d.cluster.StopAll(drillPatience)) }

// try runs commands in a shell that ends at the first failure, and returns all output.
func (d *drill) try(code string) (string, error) {
	ctx, cancel := context.WithTimeout(d.Context(), drillPatience)
	defer cancel()
	cmd := exec.CommandContext(ctx, "bash", "-euo", "pipefail", "-c", code)
	cmd.Dir, cmd.WaitDelay = d.work, time.Second
	cmd.Env = []string{"PATH=" + d.path, "HOME=" + d.work, "FLOTILLA_BROKERS=" + d.cluster.Addrs()[0]}
	out, err := cmd.CombinedOutput()
	if err != nil {
		err = fmt.Errorf("%s: %w\n%s", code, err, out)
	}
	return string(out), err
}

func (d *drill) run(code string) string {
	d.Helper()
	out, err := d.try(code)
	d.must(err)
	return out
}

func (d *drill) eventually(attempt func() error) {
	d.Helper()
	deadline := time.Now().Add(drillPatience)
	tick := time.NewTicker(500 * time.Millisecond)
	defer tick.Stop()
	for err := attempt(); err != nil; err = attempt() {
		if time.Now().After(deadline) {
			d.Fatal(err)
		}
		<-tick.C
	}
}

// await repeats commands until they succeed.
func (d *drill) await(code string) (out string) {
	d.Helper()
	d.eventually(func() (err error) {
		out, err = d.try(code)
		return err
	})
	return out
}

// awaitFailure repeats commands until they fail with a text.
func (d *drill) awaitFailure(code, text string) {
	d.Helper()
	d.eventually(func() error {
		if out, err := d.try(code); err == nil || !strings.Contains(out, text) {
			return fmt.Errorf("%s did not fail with %q: %v\n%s", code, text, err, out)
		}
		return nil
	})
}

// next returns the runbook's next block, with this drill's values for its placeholders.
func (d *drill) next() string {
	d.Helper()
	if len(d.blocks) == 0 {
		d.Fatal("the runbook has no further block")
	}
	code, rest := d.blocks[0], d.blocks[0]
	d.blocks = d.blocks[1:]
	for placeholder, value := range d.placeholders {
		code = strings.ReplaceAll(code, placeholder, value)
		rest = strings.ReplaceAll(rest, placeholder, "")
	}
	if found := namesAddress.FindString(rest); found != "" {
		d.Fatalf("%q could reach another server:\n%s", found, code)
	}
	return code
}

func (d *drill) contains(out, text string) {
	d.Helper()
	if !strings.Contains(out, text) {
		d.Fatalf("the output lacks %q:\n%.2000s", text, out)
	}
}

// produce appends one record for each word, and creates the topic if it is missing.
func (d *drill) produce(topic, words string) {
	d.Helper()
	d.await(fmt.Sprintf("flotilla topic describe %[1]s || flotilla topic create %[1]s --partitions 1", topic))
	d.run(fmt.Sprintf(`printf '%%s\n' %s | flotilla produce %s`, words, topic))
}

// awaitRecords waits until a topic has exactly these words.
func (d *drill) awaitRecords(topic, words string) {
	d.Helper()
	d.eventually(func() error {
		out, err := d.try("flotilla consume " + topic + " --from earliest --until end 2>/dev/null")
		if got := strings.Join(strings.Fields(out), " "); err == nil && got != words {
			return fmt.Errorf("topic %s has %.200q, want %q", topic, got, words)
		}
		return err
	})
}
