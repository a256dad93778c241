package clustercmd

import (
	"archive/zip"
	"context"
	"errors"
	"fmt"
	"io"
	"os"
	"time"

	"github.com/spf13/cobra"
	"golang.org/x/sync/errgroup"

	"github.com/flotilla-log/flotilla/client"
	"github.com/flotilla-log/flotilla/cmd/flotilla/internal/cli"
	"github.com/flotilla-log/flotilla/cmd/flotilla/internal/topiccmd"
)

const diagnoseLong = `Write a diagnostics bundle as a ZIP file: the cluster status, and each broker's version, settings,
metrics, recent log lines, goroutines, and heap and CPU profiles.

The bundle contains no records or passwords. Logs include topic names, group names and client
addresses, so review it before sharing.

The command also prints hot partitions and their heaviest keys. The keys stay out of the bundle.`

func clusterDiagnoseCommand(a *cli.App) *cobra.Command {
	var profile time.Duration
	cmd := &cobra.Command{
		Use:     "diagnose [FILE]",
		Short:   "Collect a diagnostics bundle",
		Long:    diagnoseLong,
		Example: "  flotilla cluster diagnose\n  flotilla cluster diagnose slow.zip --profile 30s",
		Args: func(cmd *cobra.Command, args []string) error {
			if len(args) > 1 {
				return cli.UsageErrorf("%s writes one file", cmd.CommandPath())
			}
			return nil
		},
		RunE: func(cmd *cobra.Command, args []string) error {
			if profile < 0 || profile > time.Minute {
				return cli.UsageErrorf("--profile is %v: it can be from 0 to 1m", profile)
			}
			file := time.Now().UTC().Format("flotilla-20060102-150405.zip")
			if len(args) == 1 {
				file = args[0]
			}
			patience := client.WithRequestTimeout(a.Timeout + 4*profile)
			return a.WithClient(func(c *client.Client) error { return diagnose(cmd.Context(), a, c.Admin(), file, profile) },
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
	Missing []int32                      `json:"missingBrokers,omitempty"`
	Hot     []topiccmd.PartitionLoadJSON `json:"hotPartitions,omitempty"`
	// HotError says why Hot is incomplete.
	HotError string `json:"hotPartitionsError,omitempty"`
}

func diagnose(ctx context.Context, a *cli.App, admin *client.Admin, file string, profile time.Duration) (err error) {
	status, err := clusterStatus(ctx, a, admin)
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
		if report.Hot, err = topiccmd.HotPartitions(ctx, admin); err != nil {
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
	if err := cli.WriteJSON(w, ClusterToJSON(&status)); err != nil {
		return err
	}
	if len(report.Hot) > 0 {
		if w, err = create("hot-partitions.json"); err != nil {
			return err
		}
		if err := cli.WriteJSON(w, topiccmd.WithoutKeys(report.Hot)); err != nil {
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
	return a.Emit(report, func(w io.Writer) {
		fmt.Fprintf(w, "wrote %s", file)
		if len(report.Missing) > 0 {
			fmt.Fprintf(w, "; no response from %s: %s", cli.Count(len(report.Missing), "broker"), cli.JoinInts(report.Missing))
		}
		fmt.Fprintln(w)
		if len(report.Hot) > 0 {
			fmt.Fprintln(w, "\nHot partitions:")
			topiccmd.WriteLoad(w, report.Hot)
		}
		if report.HotError != "" {
			fmt.Fprintln(w, "hot partitions may be missing:", report.HotError)
		}
	})
}
