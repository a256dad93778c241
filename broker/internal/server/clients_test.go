package server

import (
	"fmt"
	"io"
	"net"
	"net/http"
	"slices"
	"testing"
	"time"

	"github.com/flotilla-log/flotilla/broker/api"
	"github.com/flotilla-log/flotilla/broker/internal/tenancy"
	"github.com/flotilla-log/flotilla/broker/rate"
)

func connectionsOf(s *Server) (list []Connection) {
	s.EachConnection(0, func(d Connection) { list = append(list, d) })
	return list
}

func userNamed(name string) api.Principal { return api.Principal{Type: api.UserPrincipal, Name: name} }

func TestDisconnectLetsTheProtocolGiveTheReason(t *testing.T) {
	s := NewServer(Config{Name: "test"})
	introduced := make(chan struct{})
	s.HandleTCP(func(c *Client) {
		reasons := make(chan string, 1)
		_, _ = io.ReadFull(c, make([]byte, len("hello")))
		_, _ = io.WriteString(c, "a")
		_ = WriteBuffers(c.Conn, net.Buffers{[]byte("b"), []byte("c")})
		Introduce(c.Conn, Introduction{ClientID: "me\xff", Software: "tool", Version: "1",
			Disconnect: func(reason string) { reasons <- reason }})
		close(introduced)
		select {
		case reason := <-reasons:
			_, _ = io.WriteString(c, reason)
		case <-s.Stopping.Done():
		}
	})
	nc := send(t, listen(t, s), "hello")
	<-introduced
	list := connectionsOf(s)
	if len(list) != 1 || len(s.Clients()) != 1 {
		t.Fatalf("connections: %+v", list)
	}
	d := list[0]
	got := fmt.Sprintln(d.Protocol, d.Listener, d.ClientID, d.Software, d.In.Total, d.Out.Total, d.Addr)
	if want := fmt.Sprintln("test TEST me tool 1 5 3", nc.LocalAddr()); got != want {
		t.Errorf("got %q, want %q", got, want)
	}
	s.Disconnect(d.Number+1, "for another connection")
	s.Disconnect(d.Number, " goodbye")
	if list := connectionsOf(s); len(list) != 0 {
		t.Errorf("still listed: %+v", list)
	}
	if got := reply(t, nc); got != "abc goodbye" {
		t.Errorf("the client got %q", got)
	}
}

func TestAClientThatHasLoggedOutIsNotAmongTheClients(t *testing.T) {
	s := NewServer(Config{Name: "test"})
	s.HandleTCP(func(c *Client) {
		Introduce(c.Conn, Introduction{ClientID: "me"})
		before := len(s.Clients())
		c.Withdraw()
		_, _ = fmt.Fprint(c, before, len(s.Clients()))
	})
	if got := reply(t, send(t, listen(t, s), "")); got != "1 0" {
		t.Errorf("clients before and after: %s", got)
	}
}

func TestUsersOfAProxyOutlastItsConnection(t *testing.T) {
	s := NewServer(Config{Name: "test"})
	closed := make(chan struct{})
	s.Conns.OnClose = func(net.Addr) { close(closed) }
	s.HandleHTTP(HTTP{Handler: http.HandlerFunc(func(_ http.ResponseWriter, r *http.Request) {
		NoteRequest(ConnOf(r), userNamed(r.Header.Get("User")), "", r.UserAgent)
	})})
	const request = "GET / HTTP/1.1\r\nHost: h\r\nUser: %s\r\nUser-Agent: %s\r\nConnection: %s\r\n\r\n"
	bob := tenancy.NewKey("acme").Qualify("bob")
	reply(t, send(t, listen(t, s),
		fmt.Sprintf(request, "ada", "one", "keep-alive")+fmt.Sprintf(request, bob, "two", "close")))
	<-closed
	var got []string
	for _, d := range connectionsOf(s) {
		got = append(got, d.Software+" "+d.User.Name)
		if d.Closed.IsZero() || !d.Shared || !d.ManyTenants || d.In.Total != 0 {
			t.Errorf("%+v", d)
		}
	}
	slices.Sort(got)
	if !slices.Equal(got, []string{"one ada", "two " + bob}) {
		t.Errorf("users: %q", got)
	}
}

func TestUsersOfAConnectionAreBounded(t *testing.T) {
	c := &Conn{conns: NewConns(1, nil)}
	for i := range requestersMax + 3 {
		NoteRequest(c, userNamed(fmt.Sprint(i)), "", func() string { return "" })
	}
	if len(c.client.requesters) != requestersMax || c.conns.recent.count() != 3 {
		t.Errorf("%d users, and %d recent ones", len(c.client.requesters), c.conns.recent.count())
	}
	last := userNamed(fmt.Sprint(requestersMax + 2))
	if n := testing.AllocsPerRun(10, func() { NoteRequest(c, last, "", nil) }); n > 0 {
		t.Errorf("%v allocations for a further request of the same user", n)
	}
}

func TestRecentClientsAreMergedBoundedAndExpire(t *testing.T) {
	var r recentClients
	now := time.Now()
	for _, addr := range []string{"h:1", "h:2"} {
		r.add(Connection{User: userNamed("ada"), Addr: addr, Since: now, In: rate.Reading{Total: 10}}, now)
	}
	if list := r.list(now); len(list) != 1 || list[0].In.Total != 20 || list[0].Addr != "h:2" {
		t.Fatalf("%+v", list)
	}
	fill := func(tenant tenancy.Key) int {
		for i := range recentMax {
			r.add(Connection{User: userNamed(tenant.Qualify(fmt.Sprint(i))), Since: now}, now)
		}
		return len(r.list(now))
	}
	if n := fill(tenancy.NewKey("acme")); n != 1+recentOfTenantMax {
		t.Errorf("%d clients after those of a tenant", n)
	}
	if n := fill(tenancy.Default); n != recentMax {
		t.Errorf("%d clients in all", n)
	}
	if list := r.list(now.Add(recentFor)); len(list) != 0 || len(r.ofTenant) != 0 {
		t.Errorf("%d clients have not expired", len(list))
	}
}
