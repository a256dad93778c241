package console

import (
	"context"
	"net/http"
	"net/http/httptest"
	"strings"
	"testing"
	"time"

	"github.com/flotilla-log/flotilla/broker/api"
	"github.com/flotilla-log/flotilla/broker/internal/clients"
)

// byHost lists clients only to callers from one address.
type byHost struct {
	api.Broker
	clients.Operations
	host string
}

func (b byHost) ListClientConnections(context.Context, clients.ListRequest) (list clients.List, err error) {
	if b.host != "10.0.0.1" {
		err = api.Errorf(api.CodeClusterNotAuthorized, "not from there")
	}
	return list, err
}

// Permissions depend on the address, too. So a user does not get a page that was made for the same user elsewhere.
func TestPagesAreNotSharedBetweenHosts(t *testing.T) {
	c := New(Options{Access: func(who api.Caller) api.Broker { return byHost{host: who.Host} }})
	for _, from := range []struct {
		addr   string
		status int
	}{{"10.0.0.1:1", http.StatusOK}, {"10.0.0.2:1", http.StatusForbidden}} {
		w, r := httptest.NewRecorder(), httptest.NewRequest(http.MethodGet, "http://localhost/clients", nil)
		r.RemoteAddr = from.addr
		if c.ServeHTTP(w, r); w.Code != from.status {
			t.Errorf("from %s: status %d", from.addr, w.Code)
		}
		for _, m := range c.recent.pages {
			m.begun = time.Now().Add(time.Hour) // it stays recent on a slow machine
		}
	}
}

func TestPagerKeepsTheSearchText(t *testing.T) {
	var page strings.Builder
	data := dict("Pager", Pager{Find: "a&b#c+d", Before: 1, After: 3}, "Path", "/topics?")
	if err := parsed.ExecuteTemplate(&page, "pages", data); err != nil {
		t.Fatal(err)
	}
	if strings.Count(page.String(), "find=a%26b%23c%2Bd&amp;page=") != 2 {
		t.Error(page.String())
	}
}
