package main

import (
	"context"
	"fmt"
	"slices"
	"time"

	"github.com/flotilla-log/flotilla/client"
	"github.com/flotilla-log/flotilla/scripts/measure"
	"github.com/flotilla-log/flotilla/scripts/procs"
)

const (
	commitEvery = 5 * time.Second
	// warmUp is the time at the start of a phase whose latencies do not count.
	warmUp = time.Second
)

// phase is the result of producing to one topic.
type phase struct {
	p50, p99 time.Duration
	// converted is the share of the records that the table has committed when producing ends.
	converted float64
}

// measureLatency gives each round a new cluster with the default budget. The rounds alternate which topic comes first.
func measureLatency(ctx context.Context, o options, corpus []byte) error {
	fmt.Printf("\nProducing %g MB/s to %d brokers, with a commit every %s. Times are in ms.\n\n", o.rate, o.brokers,
		commitEvery)
	fmt.Println("| Round | p50 | p50 with a table | p99 | p99 with a table | Ratio of p99 | Rows at the end, % |")
	fmt.Println("|---|---|---|---|---|---|---|")
	var ratios []float64
	for round := range o.rounds {
		plain, table, err := runRound(ctx, o, corpus, round%2 == 1)
		if err != nil {
			return err
		}
		ratios = append(ratios, float64(table.p99)/float64(plain.p99))
		fmt.Printf("| %d | %.1f | %.1f | %.1f | %.1f | %.2f | %.0f |\n", round+1, ms(plain.p50), ms(table.p50),
			ms(plain.p99), ms(table.p99), ratios[round], 100*table.converted)
	}
	slices.Sort(ratios)
	fmt.Printf("\nThe median ratio of p99 is %.2f (%.2f to %.2f).\n", ratios[o.rounds/2], ratios[0], ratios[o.rounds-1])
	return nil
}

func ms(d time.Duration) float64 { return 1000 * d.Seconds() }

func runRound(ctx context.Context, o options, corpus []byte, tableFirst bool) (plain, table phase, _ error) {
	ctx, cancel := context.WithTimeout(ctx, patience+2*o.phase)
	defer cancel()
	phases := map[bool]phase{}
	err := withCluster(ctx, procs.Config{Binary: o.binary, Brokers: o.brokers}, corpus, func(c *cluster) error {
		for _, withTable := range []bool{tableFirst, !tableFirst} {
			p, err := c.runPhase(ctx, o, withTable)
			if err != nil {
				return err
			}
			phases[withTable] = p
		}
		return nil
	})
	return phases[false], phases[true], err
}

// runPhase deletes its topic and table at the end, so that neither disturbs the next phase.
func (c *cluster) runPhase(ctx context.Context, o options, withTable bool) (none phase, _ error) {
	topic := fmt.Sprint("table-", withTable)
	if err := c.createTopic(ctx, topic); err != nil {
		return none, err
	}
	if withTable {
		if err := c.enableTable(ctx, topic, commitEvery); err != nil {
			return none, err
		}
		if err := c.watchTable(ctx, topic, func(t client.Table) (bool, error) { return t.Exists, nil }); err != nil {
			return none, err
		}
	}
	all, err := c.produceAtRate(ctx, topic, o)
	if err != nil {
		return none, err
	}
	measured := all[int(warmUp/o.interval()):]
	slices.Sort(measured)
	p := phase{p50: measured[len(measured)/2], p99: measured[len(measured)*99/100]}
	if withTable {
		table, err := c.describeTable(ctx, topic)
		if err != nil {
			return none, err
		}
		if table.Rows == 0 {
			return none, fmt.Errorf("the table has committed nothing while the producer ran: %+v", table)
		}
		p.converted = float64(table.Rows) / float64(len(all))
	}
	if err := c.client.Admin().DeleteTopic(ctx, topic); err != nil {
		return none, err
	}
	return p, measure.Pause(ctx, time.Second)
}

// interval is the time between two records.
func (o options) interval() time.Duration {
	return max(time.Duration(float64(time.Second)*recordBytes/(o.rate*1e6)), 1)
}

// produceAtRate returns each record's latency from the time at which it was due, so a stall counts for all records that
// it delays.
func (c *cluster) produceAtRate(ctx context.Context, topic string, o options) ([]time.Duration, error) {
	interval, began := o.interval(), time.Now()
	latencies := make([]time.Duration, (warmUp+o.phase)/interval)
	lateness := func(number int) time.Duration { return time.Since(began) - time.Duration(number)*interval }
	wait := func(number int) {
		if early := -lateness(number); early > 0 {
			time.Sleep(max(early, time.Millisecond)) // shorter sleeps would cost the brokers CPU time
		}
	}
	return latencies, c.produce(ctx, topic, len(latencies), wait, func(i int) { latencies[i] = lateness(i) })
}
