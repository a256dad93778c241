package sim

import (
	"fmt"
	"strings"
	"testing"

	"github.com/flotilla-log/flotilla/broker/internal/mq"
)

func TestLedgerRules(t *testing.T) {
	for want, spoil := range map[string]func(l *ledger){
		"<nil>":        func(*ledger) {},
		"lost":         func(l *ledger) { l.confirmed = append(l.confirmed, posting{1, 3}) },
		"redelivered":  func(l *ledger) { l.receipts[1].count = 3 },
		"out of order": func(l *ledger) { l.receipts[0], l.receipts[1] = l.receipts[1], l.receipts[0] },
		"two active":   func(l *ledger) { l.receipts[0].to = 9 },
	} {
		a, b, later := posting{1, 1}, posting{1, 1 + classes}, mq.Token{Offset: 1}
		l := &ledger{single: true, confirmed: []posting{a, b}, receipts: []*receipt{
			{posting: a, consumer: 1, count: 1, from: 1, to: 3, acked: true, flushed: true},
			{posting: b, consumer: 1, count: 1, from: 2, token: later},
			{posting: b, consumer: 2, count: 2, from: 4, to: 5, acked: true, flushed: true, token: later},
		}}
		spoil(l)
		if got := fmt.Sprint(l.check()); !strings.HasPrefix(got, want) {
			t.Errorf("got %s, want %s", got, want)
		}
		l.single, l.grouped = false, true
		if got := fmt.Sprint(l.check()); !strings.HasPrefix(got, want) {
			t.Errorf("in a group: got %s, want %s", got, want)
		}
	}
}
