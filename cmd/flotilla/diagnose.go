package main

import (
	"archive/zip"
	"context"
	"errors"
	"fmt"
	"io"
	"os"
	"sync"
	"time"

	"github.com/spf13/cobra"
	"golang.org/x/sync/errgroup"

	"github.com/flotilla-log/flotilla/client"
)

// logTail passes a log on and remembers its newest lines.
type logTail struct {
	out io.Writer

	mu     sync.Mutex
	recent []byte
}

// logTailBytes is how much of the log is remembered at least. It is twice that at most.
const logTailBytes = 512 << 10

func (t *logTail) Write(line []byte) (int, error) {
	t.mu.Lock()
	if len(t.recent)+len(line) > 2*logTailBytes {
		t.recent = append(t.recent[:0], t.recent[max(0, len(t.recent)-logTailBytes):]...)
	}
	t.recent = append(t.recent, line...)
	t.mu.Unlock()
	return t.out.Write(line)
}

// Recent returns the newest lines. The first may lack its beginning.
func (t *logTail) Recent() []byte {
	t.mu.Lock()
	defer t.mu.Unlock()
	return append([]byte(nil), t.recent...)
}

const diagnoseLong = `Write a diagnostics bundle as a ZIP file: the cluster status, and each broker's version, settings,
metrics, recent log lines, goroutines, and heap and CPU profiles.

The bundle contains no records or passwords. Logs include topic names, group names and client
addresses, so review it before sharing.

The command also prints hot partitions and their heaviest keys. The keys stay out of the bundle.`

func (a *app) clusterDiagnoseCommand() *cobra.Command {
	var profile time.Duration
	cmd := &cobra.Command{
		Use:     "diagnose [FILE]",
		Short:   "Collect a diagnostics bundle",
		Long:    diagnoseLong,
		Example: "  flotilla cluster diagnose\n  flotilla cluster diagnose slow.zip --profile 30s",
		Args: func(cmd *cobra.Command, args []string) error {
			if len(args) > 1 {
				return usageErrorf("%s writes one file", cmd.CommandPath())
			}
			return nil
		},
		RunE: func(cmd *cobra.Command, args []string) error {
			if profile < 0 || profile > time.Minute {
				return usageErrorf("--profile is %v: it can be from 0 to 1m", profile)
			}
			file := time.Now().UTC().Format("flotilla-20060102-150405.zip")
			if len(args) == 1 {
				file = args[0]
			}
			patience := client.WithRequestTimeout(a.timeout + 4*profile)
			return a.withClient(func(c *client.Client) error { return a.diagnose(cmd.Context(), c.Admin(), file, profile) },
				patience)
		},
	}
	cmd.Flags().DurationVar(&profile, "profile", 3*time.Second,
		"duration of the CPU profile; 0: no CPU profile")
	return cmd
}

type diagnosisJSON struct {
	File string `json:"file"`
	// Missing are brokers that did not answer.
	Missing []int32             `json:"missingBrokers,omitempty"`
	Hot     []partitionLoadJSON `json:"hotPartitions,omitempty"`
	// HotError says why Hot is incomplete.
	HotError string `json:"hotPartitionsError,omitempty"`
}

func (a *app) diagnose(ctx context.Context, admin *client.Admin, file string, profile time.Duration) (err error) {
	status, err := a.clusterStatus(ctx, admin)
	if err != nil {
		return err
	}
	answers := make([][]client.DiagnosticFile, len(status.Brokers))
	errs := make([]error, len(status.Brokers))
	var g errgroup.Group
	for i, b := range status.Brokers {
		g.Go(func() error {
			answers[i], errs[i] = admin.Diagnose(ctx, b.ID, profile)
			return nil
		})
	}
	report := diagnosisJSON{File: file}
	if len(status.Brokers) > 0 && status.Brokers[0].State != brokerStarting {
		if report.Hot, err = hotPartitions(ctx, admin); err != nil {
			report.HotError = err.Error()
		}
	}
	_ = g.Wait() // the errors go into the file
	out, err := os.OpenFile(file, os.O_CREATE|os.O_EXCL|os.O_WRONLY, 0o600)
	if err != nil {
		return err
	}
	archive := zip.NewWriter(out)
	defer func() {
		if err = errors.Join(err, archive.Close(), out.Close()); err != nil {
			_ = os.Remove(file)
		}
	}()
	now := time.Now()
	create := func(name string) (io.Writer, error) {
		return archive.CreateHeader(&zip.FileHeader{Name: name, Method: zip.Deflate, Modified: now})
	}
	w, err := create("status.json")
	if err != nil {
		return err
	}
	if err := writeJSON(w, clusterToJSON(&status)); err != nil {
		return err
	}
	if len(report.Hot) > 0 {
		if w, err = create("hot-partitions.json"); err != nil {
			return err
		}
		if err := writeJSON(w, withoutKeys(report.Hot)); err != nil {
			return err
		}
	}
	for i, b := range status.Brokers {
		if errs[i] != nil {
			report.Missing = append(report.Missing, b.ID)
			answers[i] = []client.DiagnosticFile{{Name: "error.txt", Content: []byte(errs[i].Error())}}
		}
		for _, f := range answers[i] {
			w, err := create(fmt.Sprintf("broker-%d/%s", b.ID, f.Name))
			if err != nil {
				return err
			}
			if _, err := w.Write(f.Content); err != nil {
				return err
			}
		}
	}
	return a.emit(report, func(w io.Writer) {
		fmt.Fprintf(w, "wrote %s", file)
		if len(report.Missing) > 0 {
			fmt.Fprintf(w, "; no response from %s: %s", count(len(report.Missing), "broker"), joinInts(report.Missing))
		}
		fmt.Fprintln(w)
		if len(report.Hot) > 0 {
			fmt.Fprintln(w, "\nHot partitions:")
			writeLoad(w, report.Hot)
		}
		if report.HotError != "" {
			fmt.Fprintln(w, "hot partitions may be missing:", report.HotError)
		}
	})
}
