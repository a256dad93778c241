package sim

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"regexp"
	"strconv"
	"strings"
	"time"

	"github.com/flotilla-log/flotilla/client"
)

// This file compares what a recovery says may be missing with what was really lost.

// staleFor is how long the others run on before they acknowledge records without the survivors. It exceeds the time for
// which a leader that is cut off still appends.
const staleFor = 10 * time.Second

// leaveBehind is Loss.Stale up to the loss.
func (l *lossRun) leaveBehind() error {
	for i := range l.partitions {
		l.partitions[i].held = l.heldOf(int32(i))
	}
	for _, a := range l.survivors {
		for _, b := range l.lost {
			l.c.Net.Change(a.IP, b.IP, func(s *linkState) { s.cut = true })
			l.c.Net.Change(b.IP, a.IP, func(s *linkState) { s.cut = true })
		}
	}
	defer l.c.Net.Heal() // only after the elections, because what the survivors have sent then arrives
	// This fails where a survivor leads. An idempotent producer might wait for its ID instead of sending.
	_ = l.write(100*milli, client.WithIdempotence(false))
	for _, n := range l.survivors {
		n.Kill(true)
	}
	_ = sleep(context.Background(), staleFor)
	return l.write(servedWithin)
}

var (
	offsetInVerdict  = regexp.MustCompile(`from offset (\d+) on`)
	contactInVerdict = regexp.MustCompile(`last known contact: (\S+)\)`)
)

// claim is what a verdict promises: no record is lost before an offset, or that was acknowledged before a time.
type claim struct {
	from    int64
	contact time.Time
}

// claimOf fails for a verdict that names no offset or no time, such as one that reassures.
func claimOf(verdict string) (c claim, err error) {
	if strings.HasPrefix(verdict, "everything") {
		return c, nil
	}
	offsets, contact := offsetInVerdict.FindAllStringSubmatch(verdict, -1), contactInVerdict.FindStringSubmatch(verdict)
	if offsets == nil || contact == nil {
		return c, errors.New("it names no offset or no time")
	}
	c.from, err = strconv.ParseInt(offsets[len(offsets)-1][1], 10, 64)
	if err != nil || contact[1] == "unknown" { // as when the controller changes just after it has chosen the survivors
		return c, err
	}
	c.contact, err = time.Parse(time.RFC3339, contact[1])
	return c, err
}

// noteVerdicts keeps the verdicts of the model's topic. Of the others, only the form can be checked.
func (l *lossRun) noteVerdicts(report client.RecoveryReport) {
	for _, p := range report.Partitions {
		switch {
		case l.Stale && strings.Contains(p.Missing, "unknown") && p.Topic == lossTopic:
			l.problem("the only survivor has lost the verdict on partition %d: %s", p.Partition, p.Missing)
		case p.Topic == lossTopic:
			l.partitions[p.Partition].verdicts = append(l.partitions[p.Partition].verdicts, p.Missing)
		case p.Action == "forced" && !contactInVerdict.MatchString(p.Missing):
			l.problem("the verdict on %s/%d names no contact: %s", p.Topic, p.Partition, p.Missing)
		}
	}
}

// checkVerdicts reads what each partition has kept, and takes the lost records out of the model.
func (l *lossRun) checkVerdicts() error {
	if err := l.write(servedWithin); err != nil {
		return err
	}
	lostInAll, replaced := 0, 0
	for i := range l.partitions {
		records, err := l.readAll(int32(i))
		if err != nil {
			return fmt.Errorf("partition %d: %w", i, err)
		}
		p := &l.partitions[i]
		lost := maps.Clone(p.acked)
		for _, rec := range records {
			if number, acked := lost[rec.Offset]; acked && number == numberOf(rec) {
				delete(lost, rec.Offset)
			} else if acked {
				replaced++
			}
		}
		if err := p.checkLost(lost); err != nil {
			return fmt.Errorf("partition %d has lost the records %v: %w", i, lost, err)
		}
		for offset := range lost {
			delete(p.acked, offset)
		}
		lostInAll += len(lost)
		l.checked("verdicts of recoveries", len(p.verdicts))
	}
	if l.Stale && (replaced == 0 || lostInAll == replaced) {
		return fmt.Errorf("of %d lost records, %d share an offset with another: want some, but not all", lostInAll, replaced)
	}
	return nil
}

// checkLost checks the verdicts against the numbers of the lost records, by offset.
func (p *lossPartition) checkLost(lost map[int64]int) error {
	if p.outcome == nil && len(lost) > 0 {
		return errors.New("no report lists it")
	}
	if p.outcome != nil && p.outcome.LastOffset+1 < p.held {
		return fmt.Errorf("a survivor had the offsets below %d, and the report says %+v", p.held, *p.outcome)
	}
	for _, verdict := range p.verdicts {
		c, err := claimOf(verdict)
		if err != nil {
			return fmt.Errorf("the verdict %q: %w", verdict, err)
		}
		for offset, number := range lost {
			if offset < max(c.from, p.held) || p.ackedAt[number].Before(c.contact) {
				return fmt.Errorf("offset %d was acknowledged at %v, a survivor had those below %d, and the verdict is %q",
					offset, p.ackedAt[number].UTC(), p.held, verdict)
			}
		}
	}
	return nil
}
