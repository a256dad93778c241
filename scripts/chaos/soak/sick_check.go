package main

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"os"
	"regexp"
	"strings"
	"text/tabwriter"
	"time"

	"github.com/flotilla-log/flotilla/client"
)

const (
	// sickAim is the longest wait of a probe with a sick broker or a failed link.
	sickAim = 16 * time.Second
	// leaseAim replaces it for the clients with state of a broker that is cut off, which stay until its leases end.
	leaseAim = 25 * time.Second
	// progressWithin is the longest wait of a workload, whose clients also wait for locks and their own timeouts. After
	// the same time, a slow disk must no longer affect latency.
	progressWithin = 30 * time.Second
)

// limit returns how long the clients of a workload may wait.
func (e episode) limit(w *workload) time.Duration {
	name, isProbe := strings.CutPrefix(w.name, probePrefix)
	switch {
	case name == "go" || name == "cli":
	case e.kind == frozenHost && strings.HasSuffix(name, "-tuned"):
		return progressWithin
	case e.kind == frozenHost: // only the client's timeouts can end the wait
		return patience
	case !isProbe:
		return progressWithin
	}
	if e.kind == isolation && (strings.HasPrefix(name, "amqp") || strings.HasPrefix(name, "mqtt")) {
		return leaseAim
	}
	if e.kind == stuckDisk && strings.HasPrefix(name, "mqtt") { // a session waits for its old connection's writes
		return leaseAim
	}
	return sickAim
}

// longestWait includes the return of the broker.
func (e episode) longestWait(w *workload) (longest span, counter string) {
	for _, c := range w.counters {
		wait := c.waits.longest(span{e.began, e.returned})
		if wait.length() > longest.length() {
			longest, counter = wait, c.name
		}
	}
	return longest, counter
}

// latencies returns the latency of a probe's sender before the fault, and towards its end.
func (e episode) latencies(w *workload) (normal, late time.Duration) {
	sent := w.counters[0].waits
	return sent.upperQuartile(span{e.began.Add(-calmTime), e.began}),
		sent.upperQuartile(span{e.began.Add(progressWithin), e.healed})
}

func (s *soak) checkEpisode(e episode) error {
	errs := []error{e.misreported}
	for _, w := range s.workloads {
		wait, counter := e.longestWait(w)
		if wait.length() > e.limit(w) {
			errs = append(errs, fmt.Errorf("%s: %s: %q waited for %.1f s from %s, and may wait for %s", e.name, w.name,
				counter, wait.length().Seconds(), wait.from.Format(time.TimeOnly), e.limit(w)))
		}
		if e.kind != slowDisk || !strings.HasPrefix(w.name, probePrefix) {
			continue
		}
		normal, late := e.latencies(w)
		if late > normal+slowSync*3/4 {
			errs = append(errs, fmt.Errorf("%s: %s: the latency stays at %s, up from %s", e.name, w.name, late, normal))
		}
	}
	return errors.Join(errs...)
}

// checkEpisodes also prints the table of waits.
func (s *soak) checkEpisodes(episodes []episode) (err error) {
	table := tabwriter.NewWriter(os.Stdout, 0, 0, 2, ' ', 0)
	row := func(title string, cell func(episode) string) {
		for _, e := range episodes {
			title += "\t" + cell(e)
		}
		_, _ = fmt.Fprintln(table, title)
	}
	row("\nlongest wait in seconds", func(e episode) string { return e.name })
	for _, w := range s.workloads {
		row(w.name, func(e episode) string { return e.describe(w) })
	}
	row("return of the broker", func(e episode) string { return fmt.Sprintf("%.0f", e.returned.Sub(e.healed).Seconds()) })
	for _, e := range episodes {
		err = errors.Join(err, s.checkEpisode(e))
	}
	return errors.Join(err, table.Flush())
}

func (e episode) describe(w *workload) string {
	wait, counter := e.longestWait(w)
	text := fmt.Sprintf("%.1f %.9s", wait.length().Seconds(), counter)
	if e.kind == slowDisk && strings.HasPrefix(w.name, probePrefix) {
		normal, late := e.latencies(w)
		text += fmt.Sprintf(" (p75 from %d to %d ms)", normal.Milliseconds(), late.Milliseconds())
	}
	return text
}

// diagnosis matches the problem that names the sick part.
func (e episode) diagnosis() *regexp.Regexp {
	a, b := e.victim+1, nextBroker(e.victim)+1
	switch e.kind {
	case stuckDisk, slowDisk:
		return regexp.MustCompile(fmt.Sprintf(`disk of broker %d\b`, a))
	case failedLink:
		return regexp.MustCompile(fmt.Sprintf(`brokers %d and %d cannot reach`, min(a, b), max(a, b)))
	}
	return regexp.MustCompile(fmt.Sprintf(`broker %d\b`, a))
}

// checkStatus asks each broker that can answer for the cluster's status.
func (s *soak) checkStatus(ctx context.Context, e episode) error {
	var errs []error
	for _, i := range s.members {
		select {
		case <-s.procs.Ended(i):
			s.logf("broker %d has exited", i+1)
			continue
		default:
		}
		if i == e.victim && e.kind == frozenHost {
			continue
		}
		if err := s.checkStatusAt(ctx, e, i); err != nil {
			errs = append(errs, fmt.Errorf("%s: cluster status at broker %d: %w", e.name, i+1, err))
		}
	}
	return errors.Join(errs...)
}

func (s *soak) checkStatusAt(ctx context.Context, e episode, broker int) error {
	out, err := s.runCLI(ctx, s.procs.Addrs()[broker:broker+1], "cluster", "status", "--output=json")
	if err != nil {
		return err
	}
	var status struct{ Problems []client.PartitionProblem }
	if err := json.Unmarshal(out, &status); err != nil {
		return err
	}
	for _, p := range status.Problems {
		if e.diagnosis().MatchString(p.Problem) {
			s.logf("broker %d reports %d problems, such as: %s", broker+1, len(status.Problems), p)
			return nil
		}
	}
	return fmt.Errorf("no problem matches %q: %.400s", e.diagnosis(), fmt.Sprint(status.Problems))
}
