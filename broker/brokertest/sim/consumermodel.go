package sim

import (
	"cmp"
	"errors"
	"fmt"
	"sync"

	"github.com/flotilla-log/flotilla/broker/internal/mq"
)

// posting identifies a message by its publishing connection and its place among that connection's messages.
type posting struct{ publisher, number int }

// receipt is one delivery to a registered consumer.
type receipt struct {
	posting
	consumer int
	token    mq.Token
	count    int
	from, to int  // the consumer held it between these ticks; to is 0 while it does
	acked    bool // the consumer sent an acknowledgement
	flushed  bool // and learned that it is stored
}

// ledger records what the clients of one queue saw.
type ledger struct {
	single  bool // only one consumer at a time may get messages
	grouped bool // the same holds for each group

	mu        sync.Mutex
	ticks     int
	confirmed []posting
	receipts  []*receipt
}

// note runs f with the next tick of a logical clock.
func (l *ledger) note(f func(tick int)) {
	l.mu.Lock()
	defer l.mu.Unlock()
	l.ticks++
	f(l.ticks)
}

// check applies all rules, after the queue has been emptied.
func (l *ledger) check() error {
	l.mu.Lock()
	defer l.mu.Unlock()
	err := errors.Join(l.checkLoss(), l.checkRedelivery(), l.checkOrder())
	if l.grouped {
		err = errors.Join(err, l.checkGroups())
	}
	if l.single {
		err = errors.Join(err, l.checkOverlap())
	}
	return err
}

func (l *ledger) checkLoss() error {
	acked := map[posting]bool{}
	for _, r := range l.receipts {
		acked[r.posting] = acked[r.posting] || r.acked
	}
	for _, p := range l.confirmed {
		if !acked[p] {
			return fmt.Errorf("lost: %v was confirmed, and nobody acknowledged it", p)
		}
	}
	return nil
}

// checkRedelivery compares delivery counts, not times: an earlier delivery may reach an isolated broker late.
func (l *ledger) checkRedelivery() error {
	final := map[posting]*receipt{}
	for _, r := range l.receipts {
		if r.flushed {
			final[r.posting] = r
		}
	}
	for _, r := range l.receipts {
		if f := final[r.posting]; f != nil && f != r && (r.count >= f.count || r.flushed) {
			return fmt.Errorf("redelivered: %+v in spite of the stored acknowledgement %+v", *r, *f)
		}
	}
	return nil
}

// checkOrder requires that a publisher's messages are stored in order within each partition. With one consumer at a
// time, their first deliveries are in that order too.
func (l *ledger) checkOrder() error {
	seen, last := map[posting]bool{}, map[[2]int]*receipt{}
	for _, r := range l.receipts {
		lane := [2]int{r.publisher, int(r.token.Partition)}
		before := last[lane]
		if before != nil && (cmp.Compare(r.number, before.number) != cmp.Compare(r.token.Offset, before.token.Offset) ||
			l.single && !seen[r.posting] && r.number < before.number) {
			return fmt.Errorf("out of order: %+v after %+v", *r, *before)
		}
		if !seen[r.posting] {
			seen[r.posting], last[lane] = true, r
		}
	}
	return nil
}

// checkOverlap looks for two consumers that held valid locks at the same time. A flush proves that a lock was valid.
func (l *ledger) checkOverlap() error {
	var longest *receipt
	for _, r := range l.receipts {
		if !r.flushed {
			continue
		}
		if longest != nil && r.consumer != longest.consumer && r.from < longest.to {
			return fmt.Errorf("two active consumers: %+v and %+v", *longest, *r)
		}
		if longest == nil || r.to > longest.to {
			longest = r
		}
	}
	return nil
}
