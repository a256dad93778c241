package clientsservice

import (
	"slices"
	"testing"
	"time"

	"github.com/flotilla-log/flotilla/broker/api"
	"github.com/flotilla-log/flotilla/broker/internal/clients"
	"github.com/flotilla-log/flotilla/broker/internal/server"
	"github.com/flotilla-log/flotilla/broker/internal/tenancy"
	"github.com/flotilla-log/flotilla/broker/rate"
)

func selectionOf(t testing.TB, scope clients.Scope, req clients.ListRequest) *selection {
	if err := checkList(&req); err != nil {
		t.Fatal(err)
	}
	return newSelection(1, listCall{scope, req})
}

func TestFiltersAndScopes(t *testing.T) {
	acme := tenancy.NewKey("acme")
	all := []server.Connection{
		{Number: 1, Protocol: "kafka", User: api.Principal{Name: "ada"}, ClientID: "Billing", Addr: "10.0.0.1:5"},
		{Number: 2, Protocol: "sqs", User: api.Principal{Name: acme.Qualify("ada")}, Addr: "10.0.0.11:5"},
		{Number: 3, Protocol: "kafka", Addr: "[::1]:5"},
	}
	operator := clients.Scope{AllTenants: true}
	for _, c := range []struct {
		scope clients.Scope
		req   clients.ListRequest
		want  []string
	}{
		{operator, clients.ListRequest{}, []string{"1-1", "1-2", "1-3"}},
		{clients.Scope{}, clients.ListRequest{}, []string{"1-1", "1-3"}},
		{clients.Scope{OnlyUsers: true}, clients.ListRequest{}, []string{"1-1"}},
		{clients.Scope{Tenant: acme}, clients.ListRequest{}, []string{"1-2"}},
		{clients.Scope{Tenant: tenancy.NewKey("acme")}, clients.ListRequest{}, nil}, // a later tenant with the name
		{operator, clients.ListRequest{User: "ada@acme"}, []string{"1-2"}},
		{operator, clients.ListRequest{Protocol: "kafka", Find: "bILL"}, []string{"1-1"}},
		{operator, clients.ListRequest{Address: "10.0.0.1"}, []string{"1-1"}},
		{operator, clients.ListRequest{Address: "[::1]:5"}, []string{"1-3"}},
	} {
		s := selectionOf(t, c.scope, c.req)
		for _, d := range all {
			s.offer(d)
		}
		var got []string
		for _, found := range s.result().Connections {
			got = append(got, found.ID)
		}
		if !slices.Equal(got, c.want) {
			t.Errorf("%+v in %+v: got %v, want %v", c.req, c.scope, got, c.want)
		}
	}
}

// offerMany offers connections with each rate below n once, in a mixed order.
func offerMany(s *selection, n int) {
	const prime = 7919
	for i := range n {
		s.offer(server.Connection{Number: uint64(i + 1), Protocol: "mqtt", Addr: "10.0.0.1:5", Since: time.Unix(1, 0),
			In: rate.Reading{PerSecond: float64(i * prime % n)}})
	}
}

func TestSelectionKeepsTheFirstOfMany(t *testing.T) {
	const n, limit = 100_000, 50
	s := selectionOf(t, clients.Scope{}, clients.ListRequest{Limit: limit})
	offerMany(s, n)
	list := s.result()
	if len(list.Connections) != limit || list.Protocols[0].Connections != n || cap(s.kept) > 4*limit {
		t.Fatalf("%d connections of %v, in room for %d", len(list.Connections), list.Protocols, cap(s.kept))
	}
	for i, c := range list.Connections {
		if c.BytesIn.PerSecond != float64(n-1-i) {
			t.Fatalf("connection %d has the rate %v", i, c.BytesIn.PerSecond)
		}
	}
}

func TestClosedConnectionsComeLastAndCountApart(t *testing.T) {
	for order, want := range map[clients.Order]string{"client": "bca", "-client": "cba"} {
		s := selectionOf(t, clients.Scope{}, clients.ListRequest{Order: order})
		s.offer(server.Connection{Number: 1, ClientID: "c"})
		s.offer(server.Connection{Number: 2, ClientID: "a", Closed: time.Unix(9, 0)})
		s.offer(server.Connection{Number: 3, ClientID: "b"})
		list, got := s.result(), ""
		for _, c := range list.Connections {
			got += c.ClientID
		}
		if got != want || list.Protocols[0] != (clients.ProtocolCount{Connections: 3, Closed: 1}) {
			t.Errorf("by %s: %s of %+v, want %s", order, got, list.Protocols, want)
		}
	}
}

func BenchmarkSelectionOf100000(b *testing.B) {
	for b.Loop() {
		offerMany(selectionOf(b, clients.Scope{}, clients.ListRequest{Find: "10.0"}), 100_000)
	}
}

func TestTenantDoesNotSeeTheTrafficOfOthers(t *testing.T) {
	d := server.Connection{Shared: true, ManyTenants: true, In: rate.Reading{Total: 7}}
	if c := describe(1, clients.Scope{}, &d); c.BytesIn.Total != 0 {
		t.Errorf("a tenant sees %+v", c)
	}
	if c := describe(1, clients.Scope{AllTenants: true}, &d); c.BytesIn.Total != 7 {
		t.Errorf("an operator sees %+v", c)
	}
}

func TestProducersOfSeveralBrokersAreMerged(t *testing.T) {
	at := func(ms, messages int64) clients.Producer {
		return clients.Producer{Protocol: "kafka", LastWriteMs: ms, Messages: rate.Reading{Total: messages}}
	}
	other := clients.Producer{Protocol: "mqtt"}
	got := mergeProducers([][]clients.Producer{{at(9, 1), other}, {at(5, 2)}})
	if !slices.Equal(got, []clients.Producer{at(9, 3), other}) {
		t.Errorf("%+v", got)
	}
}

func FuzzParseID(f *testing.F) {
	for _, seed := range []string{"2-gx81k3v0ab", "", "-", "1-0", "-1-1", "99999999999-1"} {
		f.Add(seed)
	}
	f.Fuzz(func(t *testing.T, id string) {
		broker, number, ok := parseID(id)
		if !ok {
			return
		}
		if b, n, ok := parseID(formatID(broker, number)); !ok || b != broker || n != number {
			t.Errorf("%q: %d and %d became %d and %d", id, broker, number, b, n)
		}
	})
}
