package logcmd

import (
	"context"
	"encoding/base64"
	"errors"
	"fmt"
	"io"
	"path/filepath"
	"strings"

	"github.com/dustin/go-humanize"
	"github.com/spf13/cobra"

	"github.com/flotilla-log/flotilla/broker"
	"github.com/flotilla-log/flotilla/cmd/flotilla/internal/brokercmd"
	"github.com/flotilla-log/flotilla/cmd/flotilla/internal/cli"
	"github.com/flotilla-log/flotilla/cmd/flotilla/internal/recordcmd"
	"github.com/flotilla-log/flotilla/proto/record"
	"github.com/flotilla-log/flotilla/raftlog"
	"github.com/flotilla-log/flotilla/raftlog/vfs"
)

const journalHelp = `Entries that are only in the broker's journal.log after a crash count as part of the log. If the
journal is corrupt or missing, the command shows the contents of the segment files, prints recovery
steps, and exits with code 6.`

func LogCommand(a *cli.App) *cobra.Command {
	return cli.GroupOf(&cobra.Command{
		Use:   "log",
		Short: "Inspect the log files of a stopped broker",
		Long: `Inspect the log files of a stopped broker without modifying them.

DIR is a partition directory, or a parent directory to inspect every partition below it. The
directory of a running broker is refused.

Logs are shown as the broker will recover them, including entries that are only in journal.log. A
partition directory copied elsewhere has no journal, so it may lack its newest records after a crash
or a power failure.`,
		Example: "  flotilla log verify /var/lib/flotilla\n  flotilla log dump /var/lib/flotilla/partitions/orders-0.* " +
			"--records",
	}, logDumpCommand(a), logVerifyCommand(a))
}

type dumpOptions struct {
	from, to uint64
	records  bool
	store    broker.ObjectStoreConfig
}

func logDumpCommand(a *cli.App) *cobra.Command {
	var o dumpOptions
	cmd := &cobra.Command{
		Use:   "dump DIR",
		Short: "Print the segments, checkpoints and entries of a log",
		Long: `Print a log's segments, checkpoints and entries; with --records, the records too.

With -o json there is one object per line: {"entry": ...} for each entry and {"log": ...} at the end
of each log. On corruption, the command reports the file and position and exits with code 6.

With --object-store, the log of a tiered topic begins with the entries that were evicted from the
disk. Without it, or if an object is missing or corrupt, the command prints the rest, names the
offsets that it lacks, and exits with code 6.

` + journalHelp,
		Example: `  flotilla log dump /var/lib/flotilla/partitions/orders-0.17
  flotilla log dump /var/lib/flotilla/partitions/orders-0.17 --from-index 1000 --to-index 1010 --records
  flotilla log dump /var/lib/flotilla/partitions/events-0.18 --records --object-store file:///mnt/flotilla
  flotilla log dump /var/lib/flotilla -o json | jq -c 'select(.log).log.segments[]'`,
		Args: cli.ExactArgs("DIR"),
		RunE: func(cmd *cobra.Command, args []string) error {
			if err := o.store.Validate(); err != nil {
				return cli.WithCode(cli.ExitUsage, err)
			}
			if o.to != 0 && o.to < o.from {
				return cli.UsageErrorf("--to-index %d is before --from-index %d", o.to, o.from)
			}
			return inspectAll(args[0], func(fsys vfs.FS, dir string) (*raftlog.Report, error) {
				return dumpLog(cmd.Context(), a, fsys, dir, o)
			})
		},
	}
	cmd.Flags().Uint64Var(&o.from, "from-index", 0, "first Raft index to show")
	cmd.Flags().Uint64Var(&o.to, "to-index", 0, "last Raft index to show; 0: no bound")
	cmd.Flags().BoolVar(&o.records, "records", false, "show the records of each batch")
	brokercmd.RegisterObjectStore(cmd.Flags(), &o.store, "read only the disk")
	return cmd
}

func logVerifyCommand(a *cli.App) *cobra.Command {
	return &cobra.Command{
		Use:   "verify DIR",
		Short: "Check a log for corruption",
		Long: `Read every frame and record batch, verify checksums and the order of indexes and offsets, and report
whether a broker can open the log. On corruption, the command reports the file and position and
exits with code 6.

A torn write at the end of the log is not corruption: it was never acknowledged, and the next start
truncates it.

` + journalHelp,
		Example: "  flotilla log verify /var/lib/flotilla\n  flotilla log verify /var/lib/flotilla/partitions/orders-0.17 -o json",
		Args:    cli.ExactArgs("DIR"),
		RunE: func(_ *cobra.Command, args []string) error {
			return inspectAll(args[0], func(fsys vfs.FS, dir string) (*raftlog.Report, error) {
				return verifyLog(a, fsys, dir)
			})
		},
	}
}

func verifyLog(a *cli.App, fsys vfs.FS, dir string) (*raftlog.Report, error) {
	report, err := raftlog.Inspect(fsys, dir, raftlog.InspectOptions{Verify: true}, nil)
	if err != nil {
		return nil, err
	}
	return report, a.Emit(report, func(w io.Writer) { WriteVerdict(w, report) })
}

// WriteVerdict is one line for a sound log, and one more for each thing to know of.
func WriteVerdict(w io.Writer, r *raftlog.Report) {
	verdict := "ok"
	if !r.Healthy() {
		verdict = "DAMAGED"
	}
	fmt.Fprintf(w, "%s: %s, %s, %s, %s in offsets %d to %d\n", r.Dir, verdict, cli.Count(len(r.Segments), "segment"),
		cli.Count64(r.Entries, "entry"), cli.Count64(r.Records, "record"), r.FirstOffset, r.NextOffset-1)
	if r.CompactedBelow > 0 {
		fmt.Fprintf(w, "  compacted: below offset %d each key has one record\n", r.CompactedBelow)
	}
	writeFindings(w, r)
}

func writeFindings(w io.Writer, r *raftlog.Report) {
	for _, d := range r.Damage {
		fmt.Fprintf(w, "  corruption: %s, byte %d: %s\n", d.File, d.Position, d.Reason)
	}
	if t := r.TornTail; t != nil {
		fmt.Fprintf(w, "  interrupted write: %s, byte %d, %s: %s; the next start truncates it\n", t.File, t.Position,
			cli.Count64(t.Bytes, "byte"), t.Reason)
	}
	for _, f := range r.Leftovers {
		fmt.Fprintf(w, "  left over: %s; the next start removes it\n", f)
	}
	for _, s := range r.Segments {
		if s.Sealed && s.Index != "ok" {
			fmt.Fprintf(w, "  index of %s: %s\n", s.File, s.Index)
		}
	}
}

func dumpLog(ctx context.Context, a *cli.App, fsys vfs.FS, dir string, o dumpOptions) (*raftlog.Report, error) {
	opts := raftlog.InspectOptions{From: raftlog.Index(o.from), To: raftlog.Index(o.to), Verify: o.records}
	report, gaps, err := o.store.InspectLog(ctx, fsys, dir, opts,
		func(e raftlog.EntryInfo) error { return dumpEntry(a, e, o.records) })
	if err != nil {
		return nil, err
	}
	if a.Output == cli.OutputJSON {
		err = cli.WriteJSON(a.Stdout, struct {
			Log dumpedLog `json:"log"`
		}{dumpedLog{report, gaps}})
	} else {
		err = a.Emit(nil, func(w io.Writer) { WriteLogReport(w, report) })
	}
	return report, errors.Join(err, gapsError(gaps))
}

// dumpedLog is the summary of a log in JSON.
type dumpedLog struct {
	*raftlog.Report
	Missing []broker.LogGap `json:"missing,omitempty"`
}

func gapsError(gaps []broker.LogGap) error {
	var errs []error
	for _, g := range gaps {
		errs = append(errs, fmt.Errorf("offsets %d to %d are missing: %s", g.FirstOffset, g.LastOffset, g.Reason))
	}
	return cli.WithCode(cli.ExitBadData, errors.Join(errs...))
}

// DumpedEntry is an entry in JSON.
type DumpedEntry struct {
	raftlog.EntryInfo
	Records []recordcmd.ConsumedJSON `json:"records,omitempty"`
	Error   string                   `json:"error,omitempty"`
}

func dumpEntry(a *cli.App, e raftlog.EntryInfo, withRecords bool) error {
	entry := DumpedEntry{EntryInfo: e}
	if withRecords && e.Batch != nil {
		records, err := record.Decode(e.Data, decodeLimitBytes)
		if err != nil {
			entry.Error = err.Error()
		}
		for i := range records {
			entry.Records = append(entry.Records, fromRecord("", -1, &records[i]).ToJSON())
		}
	}
	if a.Output == cli.OutputJSON {
		return cli.WriteJSON(a.Stdout, struct {
			Entry DumpedEntry `json:"entry"`
		}{entry})
	}
	return a.Emit(nil, func(w io.Writer) { WriteEntry(w, &entry) })
}

func WriteEntry(w io.Writer, e *DumpedEntry) {
	fmt.Fprintf(w, "index %d  term %d  %s  %s  %s at byte %d", e.Index, e.Term, e.Kind, humanize.IBytes(uint64(e.Bytes)),
		filepath.Base(e.File), e.Position)
	if b := e.Batch; b != nil {
		fmt.Fprintf(w, "  offsets %d-%d  %s  epoch %d", b.BaseOffset, b.LastOffset, b.Compression, b.LeaderEpoch)
		if b.ProducerID >= 0 {
			fmt.Fprintf(w, "  producer %d/%d sequence %d", b.ProducerID, b.ProducerEpoch, b.BaseSequence)
		}
		if b.Marker != "" {
			fmt.Fprintf(w, "  marker: %s", b.Marker)
		} else if b.Transactional {
			fmt.Fprint(w, "  in a transaction")
		}
		if n := int64(b.LastOffset-b.BaseOffset) + 1; int64(b.Records) < n {
			fmt.Fprintf(w, "  compacted: %d of %s left", b.Records, cli.Count64(n, "record"))
		}
		if !b.Accepted {
			fmt.Fprint(w, "  DEAD: its base offset did not match, no reader sees it")
		}
	}
	fmt.Fprintln(w)
	for _, r := range e.Records {
		fmt.Fprintf(w, "  offset %d  %s  key %s  value %s\n", r.Offset, r.Timestamp, quoteOrBase64(r.Key, r.KeyBase64),
			quoteOrBase64(r.Value, r.ValueBase64))
	}
	if e.Error != "" {
		fmt.Fprintf(w, "  records: %s\n", e.Error)
	}
}

func quoteOrBase64(text *string, bytes []byte) string {
	switch {
	case text != nil:
		return fmt.Sprintf("%q", *text)
	case bytes != nil:
		return "base64 " + base64.StdEncoding.EncodeToString(bytes)
	}
	return "null"
}

func WriteLogReport(w io.Writer, r *raftlog.Report) {
	fmt.Fprintf(w, "log %s\n", r.Dir)
	closed := "unclean shutdown: the next start checks the newest segment"
	if r.CleanClose {
		closed = "clean shutdown"
	}
	fmt.Fprintf(w, "indexes %d to %d, offsets %d to %d, %s\n", r.FirstIndex, r.LastIndex, r.FirstOffset,
		r.NextOffset-1, closed)
	segments := cli.NewTable("SEGMENT", "INDEXES", "OFFSETS", "BYTES", "STATE", "CREATED", "INDEX FILE")
	for _, s := range r.Segments {
		state := "active"
		if s.Sealed {
			state = "sealed"
		}
		segments.Row(filepath.Base(s.File), span(int64(s.FirstIndex), int64(s.LastIndex)),
			span(int64(s.BaseOffset), int64(s.NextOffset)-1),
			humanize.IBytes(uint64(s.Bytes)), state, cli.FormatMillis(s.CreatedAt.UnixMilli()), s.Index)
	}
	segments.Write(w)
	if len(r.Checkpoints) > 0 {
		checkpoints := cli.NewTable("CHECKPOINT", "INDEX", "TERM", "NEXT OFFSET", "STATE", "ORIGIN", "SERVERS")
		for _, c := range r.Checkpoints {
			origin := "own"
			if c.Installed {
				origin = "from the leader"
			}
			checkpoints.Row(filepath.Base(c.File), c.Index, c.Term, c.NextOffset, humanize.IBytes(uint64(c.StateBytes)), origin,
				strings.Join(c.Servers, ", "))
		}
		checkpoints.Write(w)
	}
	writeFindings(w, r)
}

// span shows first to last, or nothing where last is before first.
func span(first, last int64) string {
	if last < first {
		return "none"
	}
	return fmt.Sprintf("%d-%d", first, last)
}
