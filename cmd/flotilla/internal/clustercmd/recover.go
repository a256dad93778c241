package clustercmd

import (
	"bytes"
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"os"

	"github.com/spf13/cobra"

	"github.com/flotilla-log/flotilla/client"
	"github.com/flotilla-log/flotilla/cmd/flotilla/internal/cli"
)

func recoverCommand(a *cli.App) *cobra.Command {
	var req client.RecoverRequest
	var file string
	cmd := &cobra.Command{
		Use:   "recover --lost BROKERS",
		Short: "Bring back a cluster that has lost a quorum for good",
		Long: `Continue from the surviving brokers after the disks of others are lost. Records that only the lost
brokers held are gone, even if they were acknowledged. If those brokers can return, start them instead.

Without --execute, the command prints a plan and changes nothing. With it, the lost data directories
are banned for good, and the command waits for the end regardless of --timeout. After a failure,
repeat it. On a secured cluster it needs the certificate of a super user.

The runbook is docs/operating/recovery.md.`,
		Example: "  flotilla cluster recover --lost 2,3\n  flotilla cluster recover --lost 2,3 --execute",
		Args:    cli.NoArgs,
		RunE: func(cmd *cobra.Command, _ []string) error {
			if len(req.Lost) == 0 {
				return cli.UsageErrorf("name the lost brokers, as in --lost 2,3")
			}
			if file != "" && !req.Execute {
				return cli.UsageErrorf("--report needs --execute: for the plan in JSON, use -o json")
			}
			return a.WithAdmin(func(admin *client.Admin) error {
				return runRecovery(cmd.Context(), a, admin, req, file)
			})
		},
	}
	f := cmd.Flags()
	f.Int32SliceVar(&req.Lost, "lost", nil, "IDs of the brokers whose data directories are lost")
	f.BoolVar(&req.Execute, "execute", false, "carry out the plan")
	f.BoolVar(&req.RecreateEmpty, "recreate-empty", false, "continue partitions without a survivor with an empty log")
	f.StringVar(&file, "report", "", "file for the report (default flotilla-recovery-ID.json)")
	cli.CLIOnly(cmd, "lost", "execute", "recreate-empty", "report")
	return cmd
}

func runRecovery(ctx context.Context, a *cli.App, admin *client.Admin, req client.RecoverRequest, file string) error {
	report, err := admin.Recover(ctx, req)
	if err != nil {
		return err
	}
	view := recoveryToJSON(report)
	var notSaved error
	if req.Execute {
		file = cmp.Or(file, "flotilla-recovery-"+report.ID+".json")
		notSaved = saveReport(file, view)
		if notSaved == nil {
			view.ReportFile = file
		}
	}
	return errors.Join(a.Emit(view, func(w io.Writer) { writeRecovery(w, view) }), notSaved)
}

func saveReport(file string, view *recoveryJSON) error {
	var content bytes.Buffer
	err := cli.WriteJSON(&content, view)
	if err == nil {
		err = os.WriteFile(file, content.Bytes(), 0o600)
	}
	if err != nil {
		return fmt.Errorf("the cluster is recovered, but the report was not saved: %w; repeat with --report FILE", err)
	}
	return nil
}

type recoveryJSON struct {
	ID         string                   `json:"id"`
	ClusterID  string                   `json:"clusterId"`
	Phase      string                   `json:"phase"`
	StartedMs  int64                    `json:"startedMs,omitempty"`
	FinishedMs int64                    `json:"finishedMs,omitempty"`
	Lost       []int32                  `json:"lost"`
	Metadata   recoveredMetadataJSON    `json:"metadata"`
	Partitions []recoveredPartitionJSON `json:"partitions"`
	Warnings   []string                 `json:"warnings"`
	Findings   []string                 `json:"findings"`
	ReportFile string                   `json:"reportFile,omitempty"`
}

type recoveredMetadataJSON struct {
	Forced    bool   `json:"forced"`
	Survivor  int32  `json:"survivor"`
	LastIndex uint64 `json:"lastIndex"`
	Missing   string `json:"missing"`
}

type recoveredPartitionJSON struct {
	Topic      string `json:"topic"`
	Partition  int32  `json:"partition"`
	Action     string `json:"action"`
	Survivor   int32  `json:"survivor"`
	LastOffset int64  `json:"lastOffset"`
	Missing    string `json:"missing"`
}

func recoveryToJSON(r client.RecoveryReport) *recoveryJSON {
	view := &recoveryJSON{ID: r.ID, ClusterID: r.ClusterID, Phase: r.Phase, StartedMs: max(cli.MillisOf(r.Started), 0),
		FinishedMs: max(cli.MillisOf(r.Finished), 0), Lost: r.Lost,
		Metadata:   recoveredMetadataJSON(r.Metadata),
		Partitions: []recoveredPartitionJSON{}, Warnings: cli.OrEmpty(r.Warnings), Findings: cli.OrEmpty(r.Findings)}
	for _, p := range r.Partitions {
		view.Partitions = append(view.Partitions,
			recoveredPartitionJSON{p.Topic, p.Partition, p.Action, p.Survivor, p.LastOffset, p.Missing})
	}
	return view
}

func writeRecovery(w io.Writer, r *recoveryJSON) {
	cli.Printf(w, "recovery %s of cluster %s: %s\nlost brokers: %s\n", r.ID, r.ClusterID, r.Phase, cli.JoinInts(r.Lost))
	if m := r.Metadata; m.Forced {
		cli.Printf(w, "metadata: continues from broker %d at index %d; may be missing: %s\n\n", m.Survivor, m.LastIndex,
			m.Missing)
	} else {
		cli.Printf(w, "metadata: has its majority; nothing is missing\n\n")
	}
	if len(r.Partitions) == 0 {
		cli.Printf(w, "no partition is listed as without a majority\n")
	} else {
		t := cli.NewTable("TOPIC", "PARTITION", "ACTION", "SURVIVOR", "LAST OFFSET", "MAY BE MISSING")
		for _, p := range r.Partitions {
			t.Row(p.Topic, p.Partition, p.Action, cli.Known(int64(p.Survivor)), cli.Known(p.LastOffset), p.Missing)
		}
		t.Write(w)
	}
	writeLines(w, "Findings", r.Findings)
	writeLines(w, "Warnings", r.Warnings)
	if r.StartedMs == 0 {
		cli.Printf(w, "\nnothing was changed; to carry out this plan, repeat the command with --execute\n")
	}
	if r.ReportFile != "" {
		cli.Printf(w, "\nsaved the report as %s\n", r.ReportFile)
	}
}

func writeLines(w io.Writer, heading string, lines []string) {
	if len(lines) > 0 {
		cli.Printf(w, "\n%s:\n", heading)
	}
	for _, line := range lines {
		cli.Printf(w, "  %s\n", line)
	}
}
