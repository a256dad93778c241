package console

import (
	"errors"
	"fmt"
	"net/http"
	"net/http/httptest"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/flotilla-log/flotilla/broker/api"
	"github.com/flotilla-log/flotilla/broker/internal/server"
)

const poolBytes = 16 * smallPage

// largePages is a console whose only page shows a long text.
type largePages struct {
	*Console
	looks int
}

func newLargePages() *largePages {
	c := &largePages{Console: New(Options{Access: func(api.Caller) api.Broker { return byHost{} }})}
	c.budgets.pages = server.NewBudget(poolBytes)
	return c
}

// open requests the page. The response is complete when the other goroutines of the test have ended.
func (c *largePages) open() *httptest.ResponseRecorder {
	look := func(*request) (any, string, error) {
		c.looks++
		return nil, "", errors.New(strings.Repeat("~", 2*smallPage))
	}
	w := httptest.NewRecorder()
	go c.page(page{look: look}).ServeHTTP(w, httptest.NewRequest(http.MethodGet, "http://localhost/", nil))
	synctest.Wait()
	return w
}

func (c *largePages) checkPoolIsEmpty(t *testing.T) {
	t.Helper()
	if used := c.budgets.pages.Watch("pages", nil)().Used; used != 0 {
		t.Errorf("%d bytes are still reserved", used)
	}
}

func TestPageWithRoomIsMadeOnce(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := newLargePages()
		w := c.open()
		if shown := strings.Count(w.Body.String(), "~"); shown != 2*smallPage || c.looks != 1 {
			t.Errorf("%d looks have shown %d bytes", c.looks, shown)
		}
		c.checkPoolIsEmpty(t)
	})
}

// A page that waited for longer would keep the parts of an export from their turn, and would have browsers disconnected
// that read slowly but steadily.
func TestPageWaitsNoLongerThanAnExport(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := newLargePages()
		c.budgets.pages.Overdraw(poolBytes)
		w := c.open()
		time.Sleep(server.HoldMax)
		synctest.Wait()
		if w.Code != http.StatusServiceUnavailable {
			t.Errorf("status %d", w.Code)
		}
		c.budgets.pages.Release(poolBytes)
		c.checkPoolIsEmpty(t)
	})
}

func TestRecentPagesAreBoundedInBytes(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var cache recent
		shown := 0
		get := func(key, size int) {
			cache.get(fmt.Sprint(key), func() (int, []byte) {
				shown++
				return http.StatusOK, make([]byte, size)
			})
		}
		for key := range 20 {
			get(key, recentBytes/8)
		}
		if len(cache.pages) != 8 {
			t.Errorf("%d pages are kept", len(cache.pages))
		}

		time.Sleep(2 * recentLasts)
		shown = 0
		get(0, 2*recentBytes)
		get(0, 2*recentBytes)
		if shown != 1 {
			t.Errorf("a single large page was made %d times", shown)
		}
	})
}
