package clientsservice

import (
	"cmp"
	"context"
	"maps"
	"slices"
	"strconv"
	"strings"

	"github.com/flotilla-log/flotilla/broker/api"
	"github.com/flotilla-log/flotilla/broker/internal/clients"
	"github.com/flotilla-log/flotilla/broker/internal/peers"
	"github.com/flotilla-log/flotilla/broker/internal/server"
	"github.com/flotilla-log/flotilla/broker/internal/tenancy"
	"github.com/flotilla-log/flotilla/broker/metadata"
	"github.com/flotilla-log/flotilla/broker/rate"
)

// filterMax bounds the sum of a request's texts, in bytes.
const filterMax = 4 << 10

// formatID returns the ID of a connection: its broker's ID, a hyphen, and its number in base 36.
func formatID(broker api.BrokerID, number uint64) string {
	return strconv.Itoa(int(broker)) + "-" + strconv.FormatUint(number, 36)
}

func parseID(id string) (broker api.BrokerID, number uint64, ok bool) {
	first, second, _ := strings.Cut(id, "-")
	b, errBroker := strconv.ParseInt(first, 10, 32)
	number, errNumber := strconv.ParseUint(second, 36, 64)
	return api.BrokerID(b), number, errBroker == nil && errNumber == nil && number != 0
}

func checkList(req *clients.ListRequest) error {
	req.Order, req.Limit = cmp.Or(req.Order, clients.ByTraffic), limitOf(req.Limit)
	if orders[req.Order] == nil {
		return api.Errorf(api.CodeInvalidRequest, "the order must be %s, %s or %s, or one of the fields %s",
			clients.ByTraffic, clients.ByNewest, clients.ByOldest, slices.Sorted(maps.Keys(columns)))
	}
	if len(req.ID)+len(req.Protocol)+len(req.User)+len(req.Address)+len(req.Find) > filterMax {
		return api.Errorf(api.CodeInvalidRequest, "the filters must not exceed %d bytes", filterMax)
	}
	return nil
}

// ListClientConnections implements clients.Operations.
func (s *Service) ListClientConnections(ctx context.Context, req clients.ListRequest) (clients.List, error) {
	if err := checkList(&req); err != nil {
		return clients.List{}, err
	}
	owner, _, validID := parseID(req.ID)
	brokers := slices.DeleteFunc(s.Alive(), func(id api.BrokerID) bool {
		otherID := req.ID != "" && (!validID || id != owner)
		return otherID || len(req.Brokers) > 0 && !slices.Contains(req.Brokers, id)
	})
	call := listCall{clients.ScopeOf(ctx), req}
	answers, missing := peers.Split(peers.AskAll(ctx, s.Route.Peers, methodList, brokers, listTimeout, call))
	list, counts := clients.List{Missing: missing}, protocolCounts{}
	for _, answer := range answers {
		list.Connections = firstOf(append(list.Connections, answer.Connections...), req.Limit, orders[req.Order])
		for _, p := range answer.Protocols {
			counts.add(p)
			list.Matched += p.Connections
		}
	}
	list.Protocols = counts.sorted()
	return list, nil
}

// protocolCounts has the counts by the names of their protocols.
type protocolCounts map[string]clients.ProtocolCount

func (c protocolCounts) add(more clients.ProtocolCount) {
	more.Connections += c[more.Protocol].Connections
	more.Closed += c[more.Protocol].Closed
	c[more.Protocol] = more
}

func (c protocolCounts) sorted() (list []clients.ProtocolCount) {
	for _, protocol := range slices.Sorted(maps.Keys(c)) {
		list = append(list, c[protocol])
	}
	return list
}

func (s *Service) onList(_ context.Context, call listCall) (clients.List, error) {
	if err := checkList(&call.ListRequest); err != nil {
		return clients.List{}, err
	}
	_, number, _ := parseID(call.ID)
	chosen := newSelection(s.Route.ID, call)
	for _, front := range s.Servers() {
		front.EachConnection(number, chosen.offer)
	}
	return chosen.result(), nil
}

// selection keeps the first of the connections that match a request, in memory for twice its limit.
type selection struct {
	listCall
	broker api.BrokerID
	kept   []clients.Connection
	full   bool // kept begins with the first Limit connections as of the last cut, in order
	counts protocolCounts
}

// newSelection takes a call that has passed checkList.
func newSelection(broker api.BrokerID, call listCall) *selection {
	call.Find = strings.ToLower(call.Find)
	return &selection{listCall: call, broker: broker, counts: protocolCounts{}}
}

func (s *selection) offer(d server.Connection) {
	if !visible(s.Scope, &d) {
		return
	}
	c := describe(s.broker, s.Scope, &d)
	if !s.matches(&c) {
		return
	}
	count := clients.ProtocolCount{Protocol: c.Protocol, Connections: 1}
	if c.ClosedMs != 0 {
		count.Closed = 1
	}
	s.counts.add(count)
	compare := orders[s.Order]
	if s.full && compare(c, s.kept[s.Limit-1]) >= 0 {
		return
	}
	s.kept = append(s.kept, c)
	if len(s.kept) == 2*s.Limit {
		s.kept, s.full = firstOf(s.kept, s.Limit, compare), true
	}
}

func (s *selection) matches(c *clients.Connection) bool {
	switch {
	case s.Protocol != "" && s.Protocol != c.Protocol, s.User != "" && s.User != c.User:
		return false
	case s.Address != "" && s.Address != c.Address && s.Address != server.HostOf(c.Address):
		return false
	case s.Find == "":
		return true
	}
	contains := func(text string) bool { return strings.Contains(strings.ToLower(text), s.Find) }
	return contains(c.User) || contains(c.ClientID) || contains(c.Software) || contains(c.Address)
}

func (s *selection) result() clients.List {
	return clients.List{Connections: firstOf(s.kept, s.Limit, orders[s.Order]), Protocols: s.counts.sorted()}
}

func visible(scope clients.Scope, d *server.Connection) bool {
	if scope.OnlyUsers && d.User == (api.Principal{}) {
		return false
	}
	return scope.AllTenants || tenancy.Of(d.User.Name) == scope.Tenant
}

func describe(broker api.BrokerID, scope clients.Scope, d *server.Connection) clients.Connection {
	c := clients.Connection{ID: formatID(broker, d.Number), Broker: broker, Protocol: d.Protocol, Listener: d.Listener,
		WebSocket: d.WebSocket, User: loginName(d.User), ClientID: d.ClientID, Software: d.Software, Address: d.Addr,
		SinceMs: d.Since.UnixMilli(), Shared: d.Shared, BytesIn: d.In, BytesOut: d.Out, Encryption: string(d.Encryption)}
	if !d.Closed.IsZero() {
		c.ClosedMs = d.Closed.UnixMilli()
	}
	if d.ManyTenants && !scope.AllTenants { // the counts would reveal other tenants' traffic
		c.BytesIn, c.BytesOut = rate.Reading{}, rate.Reading{}
	}
	return c
}

func loginName(user api.Principal) string {
	if user == api.Anonymous {
		return ""
	}
	return strings.ToValidUTF8(tenancy.LoginName(user.Name), "")
}

// CloseClientConnection implements clients.Operations.
func (s *Service) CloseClientConnection(ctx context.Context, req clients.CloseRequest) (clients.Connection, error) {
	if err := clients.CheckReason(req.Reason); err != nil {
		return clients.Connection{}, err
	}
	broker, _, ok := parseID(req.ID)
	if !ok || !slices.Contains(s.Alive(), broker) {
		return clients.Connection{}, clients.NotOpen(req.ID)
	}
	ctx, cancel := context.WithTimeout(ctx, s.Route.CallTimeout)
	defer cancel()
	closed, err := methodClose.Call(ctx, s.Route.Peers, metadata.ServerAddress(broker),
		closeCall{clients.ScopeOf(ctx), req})
	if err != nil {
		return clients.Connection{}, s.Route.CallError(err, nil)
	}
	return closed, nil
}

func (s *Service) onClose(_ context.Context, call closeCall) (clients.Connection, error) {
	return closeAt(s.Route.ID, s.Servers(), call)
}

// closeAt closes a connection of this broker. One outside the scope gets the same answer as one that does not exist.
func closeAt(broker api.BrokerID, servers []*server.Server, call closeCall) (clients.Connection, error) {
	_, number, ok := parseID(call.ID)
	if !ok {
		return clients.Connection{}, clients.NotOpen(call.ID)
	}
	for _, front := range servers {
		var found *server.Connection
		front.EachConnection(number, func(d server.Connection) {
			if d.Closed.IsZero() && visible(call.Scope, &d) {
				found = &d
			}
		})
		if found == nil {
			continue
		}
		if found.ManyTenants && !call.AllTenants {
			return clients.Connection{}, api.Errorf(api.CodePolicyViolation,
				"connection %s also carries the requests of other tenants, so only an operator can close it", call.ID)
		}
		reason := "closed by an administrator"
		if call.Reason != "" {
			reason += ": " + call.Reason
		}
		front.Disconnect(number, reason)
		return describe(broker, call.Scope, found), nil
	}
	return clients.Connection{}, clients.NotOpen(call.ID)
}
