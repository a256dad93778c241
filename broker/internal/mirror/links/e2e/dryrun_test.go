package e2e

import (
	"fmt"
	"strings"
	"testing"

	"github.com/flotilla-log/flotilla/broker/internal/mirror"
	"github.com/flotilla-log/flotilla/broker/internal/ops"
)

func (s *site) check(req mirror.PromoteRequest) (mirror.PromotionCheck, error) {
	req.Name = link.Name
	checker, _ := ops.Find[mirror.Checker](s.b())
	return checker.CheckPromotion(s.ctx, req)
}

func contains(t *testing.T, got any, texts ...string) {
	t.Helper()
	for _, text := range texts {
		if !strings.Contains(fmt.Sprint(got), text) {
			t.Fatalf("got %v, which lacks %q", got, text)
		}
	}
}

func TestDryRunListsLossesAndChangesNothing(t *testing.T) {
	from, to := pair(t)
	check := try(to.check(switchover)).must(t)
	equal(t, fmt.Sprint(check.Losses, check.Refusal), "[]")

	from.topic("payments", nil)
	to.writeObject("", "pulsar.namespace", "public/shop", "{}")
	from.writeObject("", "pulsar.namespace", "public/shop", `{"deduplicationEnabled":true}`)
	check = try(to.check(switchover)).must(t)
	contains(t, check.Losses, `topic "payments", which is not mirrored`, "public/shop")
	contains(t, check.Refusal, "--allow-state-loss")
	equal(t, to.status().State, mirror.Active)

	try(to.b().PauseMirror(to.ctx, link)).must(t)
	to.Stop(1) // A paused fetcher may still have a fetch in flight.
	from.Produce("orders", 0, "d", "e")
	to.Restart(1)
	to.awaitEnd("orders", 3)
	force := mirror.PromoteRequest{Force: true}
	to.until("the exact lag", func() bool {
		return strings.Contains(fmt.Sprint(try(to.check(force)).must(t).Losses), "orders/0: offsets 3 to 4")
	})
	contains(t, try(to.check(switchover)).must(t).Refusal, "resume it first")

	from.Stop(1)
	check = try(to.check(force)).must(t)
	contains(t, check.Losses, "whose end at the source is unknown (1)")
	equal(t, check.Refusal, "")
	to.checkReadOnly()
}
