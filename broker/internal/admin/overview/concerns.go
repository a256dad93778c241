// Package overview finds the readers and disks that an operator should know about. The console's first page and
// 'flotilla cluster status' both show its result, so that they agree.
package overview

import (
	"cmp"
	"context"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/dustin/go-humanize"

	"github.com/flotilla-log/flotilla/broker/api"
	"github.com/flotilla-log/flotilla/broker/internal/base/panics"
	"github.com/flotilla-log/flotilla/broker/internal/base/shell"
	"github.com/flotilla-log/flotilla/broker/internal/readers"
)

const (
	// concernsWait bounds the look at readers, because the overview must also appear while brokers are down.
	concernsWait = 1500 * time.Millisecond
	// concernsMax bounds the readers of each finding that the overview examines.
	concernsMax = 10
)

// Concern is a finding, and what to do about it.
type Concern struct {
	What, Next string
	// Urgent is set if the situation gets worse unless somebody acts.
	Urgent bool
	// Reader has no kind if the finding is not about one reader. That of a group has no topic.
	Reader readers.Entry
}

// Concerns returns what b's caller may see, beginning with the urgent findings.
func Concerns(ctx context.Context, b api.Broker) []Concern {
	var disks, groups, queues []Concern
	bounded, cancel := context.WithTimeout(ctx, concernsWait)
	defer cancel()
	var wg panics.WaitGroup
	wg.Go(func() {
		series, _ := b.History(ctx, api.HistoryRequest{Type: api.ResourceCluster, Points: 1})
		disks = fullDisks(series)
	})
	wg.Go(func() { groups = groupConcerns(bounded, b) })
	wg.Go(func() { queues = queueConcerns(bounded, b) })
	wg.Wait()
	var urgent, others []Concern
	for _, c := range slices.Concat(disks, groups, queues) {
		if c.Urgent {
			urgent = append(urgent, c)
		} else {
			others = append(others, c)
		}
	}
	return append(urgent, others...)
}

// fullDisks warns before producers are refused.
func fullDisks(series []api.Series) (out []Concern) {
	slices.SortStableFunc(series, func(x, y api.Series) int { return cmp.Compare(x.Broker, y.Broker) })
	for _, total := range series {
		if total.Measure != api.DiskTotal {
			continue
		}
		free := Last(Sum(series, api.DiskFree, func(s *api.Series) bool { return s.Broker == total.Broker }))
		if free < Last(total.Points)/20 {
			out = append(out, Concern{Urgent: true,
				What: fmt.Sprintf("The disk of broker %d is almost full: only %s is free.", total.Broker,
					humanize.IBytes(uint64(free))),
				Next: "Shorten the retention of large topics (retention.ms, retention.bytes), delete what is not needed, " +
					"or add a broker and rebalance. Producers are refused before the disk is full, and reads continue.",
			})
		}
	}
	return out
}

func unchecked(what string, err error) []Concern {
	return []Concern{{What: "The " + what + " could not be checked.", Next: "The cause: " + err.Error()}}
}

func commandOn(name string, words ...string) string {
	if strings.HasPrefix(name, "-") { // or the name would be read as a flag
		words = append(words, "--")
	}
	return shell.Command(append(words, name)...)
}

func counted(n int64, noun string) string {
	if n != 1 {
		noun += "s"
	}
	return humanize.Comma(n) + " " + noun
}

func inMinutes(d time.Duration) string { return counted(int64(d/time.Minute), "minute") }
