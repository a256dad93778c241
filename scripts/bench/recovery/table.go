package main

import (
	"fmt"
	"text/tabwriter"
	"time"

	"github.com/flotilla-log/flotilla/scripts/procs"
)

// What is asked for with 5,000 partitions on a machine with two cores.
const (
	createWithin  = 2 * time.Millisecond // for each partition
	leadersWithin = 10 * time.Second
	calmWithin    = 15 * time.Second
)

// result is what one step took, since the brokers were started, or the first partition was asked for. 0: the run ended
// before.
type result struct {
	step              string
	stop              time.Duration // how long the brokers took to end
	ready             time.Duration // until all brokers serve
	leaders           time.Duration // until every partition has a leader
	last              time.Duration // until the last leadership began
	calm              time.Duration // until that was calmFor ago
	elections         int
	atLeaders, atCalm procs.Usage
}

const (
	columns = "after\tstop took\tready\tall have leaders\tCPU until then\t" +
		"last leadership\tcalm\tleaderships\tCPU\tmemory\twritten\n"
	row = "%s\t%s\t%s\t%s\t%s\t%s\t%s\t%d\t%s\t%d MB\t%d MB\n"
)

// print writes the table, and what was asked for.
func (b *bench) print(results []result) {
	fmt.Fprintf(b.out, "%d partitions, three replicas each; %d processors kept busy beside the brokers\n\n",
		b.partitions, b.busy)
	w := tabwriter.NewWriter(b.out, 0, 0, 2, ' ', 0)
	fmt.Fprint(w, columns)
	for _, r := range results {
		fmt.Fprintf(w, row, r.step, seconds(r.stop), seconds(r.ready), seconds(r.leaders), seconds(r.atLeaders.CPU),
			seconds(r.last), seconds(r.calm), r.elections, seconds(r.atCalm.CPU), r.atCalm.RSS/1e6, r.atCalm.Written/1e6)
	}
	_ = w.Flush()
	fmt.Fprintln(b.out)
	for _, r := range results {
		if r.step == creation {
			each := r.leaders / time.Duration(b.partitions)
			text := fmt.Sprintf("creation: %.2f ms for each partition", each.Seconds()*1000)
			b.judge(r.leaders > 0 && each < createWithin, text, createWithin)
			continue
		}
		b.judge(r.leaders > 0 && r.leaders <= leadersWithin, r.step+": leaders after "+seconds(r.leaders), leadersWithin)
		b.judge(r.calm > 0 && r.calm <= calmWithin, r.step+": calm after "+seconds(r.calm), calmWithin)
	}
}

func (b *bench) judge(held bool, text string, asked time.Duration) {
	verdict := "missed"
	if held {
		verdict = "held"
	}
	fmt.Fprintf(b.out, "%-8s%s; at most %v is asked for\n", verdict, text, asked)
}

func seconds(d time.Duration) string {
	if d == 0 {
		return "-"
	}
	return fmt.Sprintf("%.1f s", d.Seconds())
}
