package pool

import (
	"context"
	"fmt"
	"strings"
	"testing"

	"github.com/hashicorp/go-hclog"

	"github.com/flotilla-log/flotilla/broker/api"
	"github.com/flotilla-log/flotilla/broker/internal/tenancy"
)

const ledgerLimit, step = 64_000, 10

var other = tenancy.NewKey("other")

// grow adds bytes to an item as a leader does, and reports whether there was room.
func grow(l *Ledger, user, name string, bytes int64) bool {
	size := l.get(name).size
	release, err := l.Reserve(WithUser(context.Background(), api.Principal{Name: user}), name, bytes)
	if err != nil {
		return false
	}
	l.Set(name, size+bytes)
	release()
	return true
}

// fill creates items, and then grows one, until the user is refused. It returns the bytes that the user got.
func fill(l *Ledger, k tenancy.Key, user string) (bytes int64) {
	first := k.Qualify(fmt.Sprint(user, "-", len(l.items)))
	for grow(l, user, k.Qualify(fmt.Sprint(user, "-", len(l.items))), step) {
		bytes += step
	}
	for grow(l, user, first, step) {
		bytes += step
	}
	return bytes
}

// failOver returns the Ledger of the next leader.
func failOver(l *Ledger) *Ledger {
	next := NewLedger(l.pool.name, l.own.limit, l.own.least, nil)
	for name, it := range l.items {
		next.Inherit(name, it.size)
	}
	return next
}

func TestOneUserStopsNobodyElse(t *testing.T) {
	var log strings.Builder
	l := NewLedger("groups", ledgerLimit, 0, NewWarning(hclog.New(&hclog.LoggerOptions{Output: &log}), "groups"))
	if got := fill(l, tenancy.Default, "noisy"); got != ledgerLimit*7/8 {
		t.Errorf("one user got %d bytes", got)
	}
	if strings.Count(log.String(), "user=noisy") != 1 {
		t.Errorf("the log has %q", &log)
	}
	for range 20 {
		l = failOver(l)
		before := l.Usage().Used
		if got := fill(l, tenancy.Default, "noisy"); before+got > max(ledgerLimit, before+ledgerLimit/16) {
			t.Fatalf("a failover gave the user %d bytes beside its %d", got, before)
		}
		for _, name := range []string{"quiet", other.Qualify("quiet")} {
			if !grow(l, name, name, ledgerLimit/32) {
				t.Fatalf("%s is refused beside %d bytes", name, l.Usage().Used)
			}
			l.Set(name, 0)
		}
	}
}

func TestOneTenantStopsNoOther(t *testing.T) {
	l := NewLedger("groups", ledgerLimit, 0, nil)
	for i := range 50 {
		fill(l, tenancy.Default, fmt.Sprint("user", i))
	}
	if got := fill(l, other, "quiet"); got < ledgerLimit/5 {
		t.Errorf("the other tenant got %d bytes", got)
	}
	for i := range 50 {
		fill(l, tenancy.NewKey(fmt.Sprint("tenant", i)), "user")
	}
	if used := l.Usage().Used; used > Ceiling[int64](ledgerLimit) {
		t.Errorf("all tenants together have %d bytes", used)
	}
}

func TestItemKeepsItsRecentPeak(t *testing.T) {
	l := NewLedger("groups", ledgerLimit, 0, nil)
	l.Inherit("large", 3*ledgerLimit)
	l.Set("large", step)
	l.Decay()
	fill(l, other, "noisy")
	if !grow(l, "owner", "large", 3*ledgerLimit-step) {
		t.Error("an item cannot return to its size")
	}
	l.Set("large", step)
	for range 2 {
		l.Decay()
	}
	if charge := l.items["large"].charge(); charge != step || grow(l, "owner", "large", ledgerLimit) {
		t.Errorf("the charge stays at %d", charge)
	}
}

func TestReservationsCountUntilReleased(t *testing.T) {
	l := NewLedger("groups", ledgerLimit, 100, nil)
	var releases []func()
	for i := range ledgerLimit {
		release, err := l.Reserve(t.Context(), fmt.Sprint(i), 1)
		if err != nil {
			break
		}
		releases = append(releases, release)
	}
	if want := ledgerLimit * 7 / 8 * 7 / 8 / 100; len(releases) != want {
		t.Errorf("%d items of the least size fit, not %d", len(releases), want)
	}
	for _, release := range releases {
		release()
	}
	if l.Usage().Used != 0 || len(l.items)+len(l.own.grown) > 0 {
		t.Errorf("%+v remains", l)
	}
}

func TestRoomForSpreadGrowthIsTheTenantsShare(t *testing.T) {
	const share = ledgerLimit / (TenantFactor + 1) * TenantFactor
	l := NewLedger("test", ledgerLimit, 0, nil)
	l.Inherit(other.Qualify("large"), share-step)
	if !l.HasRoom(other, step) || l.HasRoom(other, step+1) {
		t.Error("a tenant's room does not end at its share")
	}
	l.Inherit(other.Qualify("large"), ledgerLimit)
	if !l.HasRoom(tenancy.Default, ledgerLimit/8) || l.HasRoom(tenancy.Default, ledgerLimit/8+1) {
		t.Error("a small tenant's room in a full pool is not its reserve")
	}
	if !l.HasRoom(other, 0) {
		t.Error("adding nothing is refused")
	}
}
