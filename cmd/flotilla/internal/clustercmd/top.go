package clustercmd

import (
	"bytes"
	"cmp"
	"context"
	"fmt"
	"io"
	"os"
	"slices"
	"time"

	"github.com/dustin/go-humanize"
	"github.com/spf13/cobra"
	"golang.org/x/sync/errgroup"
	"golang.org/x/term"

	"github.com/flotilla-log/flotilla/client"
	"github.com/flotilla-log/flotilla/cmd/flotilla/internal/cli"
	"github.com/flotilla-log/flotilla/proto/topicname"
)

func TopCommand(a *cli.App) *cobra.Command {
	var every time.Duration
	var rows int
	cmd := &cobra.Command{
		Use:   "top",
		Short: "Show live cluster activity",
		Long: `Show throughput, the busiest topics and the groups with the highest lag, until Ctrl-C. Rates are
5-second averages. If the output is not a terminal, one snapshot is printed.`,
		Example: "  flotilla top\n  flotilla top --rows 30\n  flotilla top -o json | jq .groups",
		Args:    cli.NoArgs,
		RunE: func(cmd *cobra.Command, _ []string) error {
			if every <= 0 || rows < 1 {
				return cli.UsageErrorf("--every and --rows must be above 0")
			}
			f, ok := a.Stdout.(*os.File)
			live := a.Output == cli.OutputText && ok && term.IsTerminal(int(f.Fd()))
			return a.WithAdmin(func(admin *client.Admin) error {
				for {
					t, err := lookAround(cmd.Context(), admin, rows)
					if cmd.Context().Err() != nil && live {
						return nil
					}
					if err != nil && !live {
						return err
					}
					if !live {
						return a.Emit(t, t.Write)
					}
					_, height, sizeErr := term.GetSize(int(f.Fd()))
					if sizeErr != nil || height <= 0 {
						height = 24
					}
					var page bytes.Buffer
					if t.fit(height); err == nil {
						t.Write(&page)
					} else {
						cli.Printf(&page, "%v\n", err)
					}
					if _, err := a.Stdout.Write(screenful(page.Bytes(), height)); err != nil {
						return err
					}
					select {
					case <-time.After(every):
					case <-cmd.Context().Done():
						return nil
					}
				}
			})
		},
	}
	cmd.Flags().DurationVar(&every, "every", 2*time.Second, "refresh interval")
	cmd.Flags().IntVar(&rows, "rows", 10, "how many topics and groups to show")
	return cmd
}

// screenful covers what a terminal shows with a page. It is one write, and the page neither scrolls nor wraps: nothing
// flickers, and the first lines stay.
func screenful(page []byte, height int) []byte {
	lines := bytes.SplitAfter(page, []byte("\n"))
	page = bytes.Join(lines[:min(len(lines), max(1, height-1))], nil)
	page = bytes.ReplaceAll(page, []byte("\n"), []byte("\x1b[K\n"))
	return slices.Concat([]byte("\x1b[?7l\x1b[H"), page, []byte("\x1b[J\x1b[?7h"))
}

// TopJSON is a look at the cluster.
type TopJSON struct {
	Cluster *ClusterJSON `json:"cluster"`
	TrafficJSON
	// AppendTime is what 99 of 100 batches needed to be on the disks of a quorum.
	AppendTimeUs int64       `json:"appendTimeUs"`
	Refusals     int64       `json:"refusalsPerSecond"`
	Brokers      []TopBroker `json:"brokers"`
	Topics       []TopTopic  `json:"topics"`
	Groups       []TopGroup  `json:"groups"`
}

// TrafficJSON has rates per second.
type TrafficJSON struct {
	ProducedBytes   int64 `json:"producedBytes"`
	ProducedRecords int64 `json:"producedRecords"`
	ConsumedBytes   int64 `json:"consumedBytes"`
	ConsumedRecords int64 `json:"consumedRecords"`
}

type TopBroker struct {
	ID int32 `json:"id"`
	TrafficJSON
	DiskFree int64 `json:"diskFree"`
}

type TopTopic struct {
	Topic string `json:"topic"`
	TrafficJSON
}

type TopGroup struct {
	Group     string `json:"group"`
	Lag       int64  `json:"lag"`
	LagTimeMs int64  `json:"lagTimeMs"`
}

// add puts a series into the figure that it is about. Of each broker there is one.
func (t *TrafficJSON) add(measure string, n int64) {
	switch measure {
	case "produced-bytes":
		t.ProducedBytes += n
	case "produced-records":
		t.ProducedRecords += n
	case "consumed-bytes":
		t.ConsumedBytes += n
	case "consumed-records":
		t.ConsumedRecords += n
	}
}

// combineLag returns both, unless a or b is unknown (negative). The other is then a lower bound, if it is above 0.
func combineLag(a, b, both int64) int64 {
	switch {
	case min(a, b) >= 0:
		return both
	case max(a, b) > 0:
		return max(a, b)
	}
	return -1
}

func lookAround(ctx context.Context, admin *client.Admin, rows int) (*TopJSON, error) {
	var st client.ClusterStatus
	var brokers, topics, groups []client.Series
	g, ctx := errgroup.WithContext(ctx)
	g.Go(func() (err error) { st, err = admin.Status(ctx); return err })
	g.Go(func() (err error) { brokers, err = admin.History(ctx, client.HistoryOfBrokers, "", 1); return err })
	g.Go(func() (err error) { topics, err = admin.History(ctx, client.HistoryOfTopics, "", 1); return err })
	g.Go(func() (err error) { groups, err = admin.History(ctx, client.HistoryOfGroups, "", 1); return err })
	if err := g.Wait(); err != nil {
		return &TopJSON{Cluster: ClusterToJSON(&st)}, err
	}
	t := &TopJSON{Cluster: ClusterToJSON(&st)}
	for _, b := range t.Cluster.Brokers {
		t.Brokers = append(t.Brokers, TopBroker{ID: b.ID})
	}
	for _, s := range brokers {
		n := newest(s)
		t.add(s.Measure, n)
		switch s.Measure {
		case "append-time":
			t.AppendTimeUs = max(t.AppendTimeUs, n)
		case "refusals":
			t.Refusals += n
		}
		if i := slices.IndexFunc(t.Brokers, func(b TopBroker) bool { return b.ID == s.Broker }); i >= 0 {
			if t.Brokers[i].add(s.Measure, n); s.Measure == "disk-free" {
				t.Brokers[i].DiskFree = n
			}
		}
	}
	byTopic := map[string]*TopTopic{}
	for _, s := range topics {
		if byTopic[s.Name] == nil {
			byTopic[s.Name] = &TopTopic{Topic: s.Name}
		}
		byTopic[s.Name].add(s.Measure, newest(s))
	}
	t.Topics = first(byTopic, rows, func(x, y *TopTopic) int {
		return cmp.Or(cmp.Compare(y.ProducedBytes+y.ConsumedBytes, x.ProducedBytes+x.ConsumedBytes),
			cmp.Compare(x.Topic, y.Topic))
	})
	byGroup := map[string]*TopGroup{}
	for _, s := range groups {
		if byGroup[s.Name] == nil {
			byGroup[s.Name] = &TopGroup{Group: s.Name}
		}
		if one := byGroup[s.Name]; s.Measure == "lag" {
			one.Lag = combineLag(one.Lag, newest(s), one.Lag+newest(s))
		} else {
			one.LagTimeMs = combineLag(one.LagTimeMs, newest(s), max(one.LagTimeMs, newest(s)))
		}
	}
	t.Groups = first(byGroup, rows, func(x, y *TopGroup) int {
		return cmp.Or(cmp.Compare(y.LagTimeMs, x.LagTimeMs), cmp.Compare(y.Lag, x.Lag), cmp.Compare(x.Group, y.Group))
	})
	return t, nil
}

// fit leaves out topics and groups for which a terminal has no lines.
func (t *TopJSON) fit(height int) {
	room := height - 10 - len(t.Brokers) // 10: all that write writes besides rows, and the line of the cursor
	t.Topics = t.Topics[:min(len(t.Topics), max(1, room/2, room-len(t.Groups)))]
	t.Groups = t.Groups[:min(len(t.Groups), max(1, room-len(t.Topics)))]
}

func newest(s client.Series) int64 {
	if len(s.Points) == 0 {
		return 0
	}
	return s.Points[len(s.Points)-1]
}

// first returns the first n in an order.
func first[T any](all map[string]*T, n int, order func(x, y *T) int) []T {
	var list []*T
	for _, v := range all {
		list = append(list, v)
	}
	slices.SortFunc(list, order)
	out := []T{}
	for _, v := range list[:min(n, len(list))] {
		out = append(out, *v)
	}
	return out
}

func rate(n int64) string { return humanize.Bytes(uint64(max(0, n))) + "/s" }

func (t *TopJSON) Write(w io.Writer) {
	state := "healthy"
	if !t.Cluster.Healthy() {
		state = "NOT HEALTHY, see 'flotilla cluster status'"
	}
	cli.Printf(w, "%s, %s: %s\n", cli.Count(len(t.Cluster.Brokers), "broker"), t.Cluster.listed(), state)
	cli.Printf(w, "produced %s (%s records/s), consumed %s (%s records/s)\n", rate(t.ProducedBytes),
		humanize.Comma(t.ProducedRecords), rate(t.ConsumedBytes), humanize.Comma(t.ConsumedRecords))
	cli.Printf(w, "produce latency %v (99 %%), refused %d/s\n\n",
		time.Duration(t.AppendTimeUs)*time.Microsecond, t.Refusals)
	brokers := cli.NewTable("BROKER", "STATE", "LEADERS", "REPLICAS", "IN", "OUT", "DISK FREE")
	for i, b := range t.Cluster.Brokers {
		free := "-"
		if n := t.Brokers[i].DiskFree; n > 0 {
			free = humanize.Bytes(uint64(n))
		}
		brokers.Row(b.ID, b.State, b.Leaders, b.Replicas, rate(t.Brokers[i].ProducedBytes), rate(t.Brokers[i].ConsumedBytes),
			free)
	}
	brokers.Write(w)
	if len(t.Topics) > 0 {
		fmt.Fprintln(w)
		topics := cli.NewTable("TOPIC", "IN", "RECORDS/S", "OUT", "RECORDS/S")
		for _, one := range t.Topics {
			topics.Row(topicname.Shown(one.Topic), rate(one.ProducedBytes), humanize.Comma(one.ProducedRecords),
				rate(one.ConsumedBytes), humanize.Comma(one.ConsumedRecords))
		}
		topics.Write(w)
	}
	if len(t.Groups) > 0 {
		fmt.Fprintln(w)
		groups := cli.NewTable("GROUP", "BEHIND", "RECORDS")
		for _, one := range t.Groups {
			lag := "-"
			if one.Lag >= 0 {
				lag = humanize.Comma(one.Lag)
			}
			groups.Row(one.Group, cli.LagTime(one.LagTimeMs), lag)
		}
		groups.Write(w)
	}
}
