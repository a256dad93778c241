package groupcmd

import (
	"cmp"
	"context"
	"io"
	"time"

	"github.com/flotilla-log/flotilla/client"
	"github.com/flotilla-log/flotilla/cmd/flotilla/internal/cli"
	"github.com/flotilla-log/flotilla/cmd/flotilla/internal/recordcmd"
	"github.com/flotilla-log/flotilla/proto/replay"
)

// ResetReport is the outcome of a reset or of its dry run.
type ResetReport struct {
	Resets   []client.OffsetReset
	Executed bool
	Sought   time.Time // zero unless the reset is by time
	asked    replay.Target
}

// Emit prints the offsets. For a dry run or a reset by time, it also reads the records at which the partitions land.
func (r ResetReport) Emit(ctx context.Context, a *cli.App, admin *client.Admin) error {
	rows := make([]OffsetResetJSON, len(r.Resets))
	for i, reset := range r.Resets {
		rows[i] = OffsetResetJSON{Topic: reset.Topic, Partition: reset.Partition, From: reset.From, To: reset.To}
	}
	if !r.Executed || !r.Sought.IsZero() {
		r.addLandings(ctx, a, admin, rows)
	}
	r.checkBounds(ctx, a, admin, rows)
	return a.Emit(struct {
		Executed bool              `json:"executed"`
		Resets   []OffsetResetJSON `json:"resets"`
	}{r.Executed, rows}, func(w io.Writer) {
		WriteResets(w, rows, r.Executed)
		if r.Executed {
			cli.Printf(w, "reset the offsets of %s\n", cli.Count(len(rows), "partition"))
		}
	})
}

func (r ResetReport) addLandings(ctx context.Context, a *cli.App, admin *client.Admin, rows []OffsetResetJSON) {
	var tps []client.TopicPartition
	offsets := map[client.TopicPartition]int64{}
	for _, reset := range r.Resets[:min(len(rows), replay.LandingsMax)] {
		tps = append(tps, reset.TopicPartition)
		offsets[reset.TopicPartition] = reset.To
	}
	landings, err := recordcmd.Landings(ctx, admin, tps, offsets, r.Sought)
	if err != nil {
		cli.Printf(a.Stderr, "warning: not all timestamps could be read: %v\n", err)
	} else if len(tps) < len(rows) {
		cli.Printf(a.Stderr, "warning: only the timestamps of the first %d partitions were read\n", len(tps))
	}
	for i, l := range landings {
		if l.TimestampMs >= 0 {
			rows[i].TimestampMs, rows[i].Warning = &l.TimestampMs, l.Warning
		}
		recordcmd.WarnAboutLanding(a, tps[i], l, "the reset replays them too")
	}
}

// checkBounds warns where the target is outside a partition.
func (r ResetReport) checkBounds(ctx context.Context, a *cli.App, admin *client.Admin, rows []OffsetResetJSON) {
	target := r.asked
	if !r.Sought.IsZero() {
		ms := r.Sought.UnixMilli()
		target.TimeMs = &ms
	}
	moves := make([]replay.Move, len(rows))
	for i, reset := range r.Resets {
		moves[i] = replay.Move{From: reset.From, To: reset.To, Find: recordcmd.Lookup(ctx, admin, reset.TopicPartition)}
	}
	found, err := target.Check(moves)
	var warnings recordcmd.Warnings
	for i, warning := range found {
		rows[i].Warning = cmp.Or(rows[i].Warning, warning)
		warnings.Add(r.Resets[i].TopicPartition, warning)
	}
	warnings.Print(a.Stderr)
	if err != nil {
		cli.Printf(a.Stderr, "warning: the target was not compared with the bounds of all partitions: %v\n", err)
	}
}

// warnAboutMembers says after a dry run what would block the reset.
func warnAboutMembers(ctx context.Context, a *cli.App, admin *client.Admin, group string) {
	if g, err := admin.DescribeGroup(ctx, group); err == nil && len(g.Members) > 0 {
		cli.Printf(a.Stderr, "warning: the group has %s, which must stop before --execute\n",
			cli.Count(len(g.Members), "member"))
	}
}
