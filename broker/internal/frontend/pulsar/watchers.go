package pulsar

import (
	"sync"

	"github.com/flotilla-log/flotilla/broker/api"
	"github.com/flotilla-log/flotilla/broker/internal/base/pool"
	"github.com/flotilla-log/flotilla/broker/internal/tenancy"
	"github.com/flotilla-log/flotilla/broker/wake"
)

// pendingTopicsMax is the number of changed topics from which a watcher lists its namespace again.
const pendingTopicsMax = 256

const watchersPool = "pulsar_watchers"

// watchers has the topic watchers of a broker, with the changes that each has yet to look at, and their memory.
type watchers struct {
	budget  int64
	warning *pool.Warning

	mu       sync.Mutex
	pending  map[*watcher]changes
	used     int64
	byTenant map[tenancy.Key]int64
	byUser   map[api.Principal]int64
}

// changes lists topics by their stored names, unless all may have changed.
type changes struct {
	topics []string
	all    bool
}

func newWatchers(budget int64) *watchers {
	return &watchers{budget: budget, pending: map[*watcher]changes{}, byTenant: map[tenancy.Key]int64{},
		byUser: map[api.Principal]int64{}}
}

// take returns the changes since its last call. Its first call registers the watcher.
func (ws *watchers) take(w *watcher) changes {
	ws.mu.Lock()
	defer ws.mu.Unlock()
	c, registered := ws.pending[w]
	ws.pending[w] = changes{}
	return changes{c.topics, c.all || !registered}
}

func (ws *watchers) remove(w *watcher) {
	ws.mu.Lock()
	defer ws.mu.Unlock()
	delete(ws.pending, w)
}

func (ws *watchers) notify(topics []string, all bool) {
	ws.mu.Lock()
	defer ws.mu.Unlock()
	for w, c := range ws.pending {
		if all || c.all || len(c.topics)+len(topics) > pendingTopicsMax {
			ws.pending[w] = changes{all: true}
		} else {
			ws.pending[w] = changes{topics: append(c.topics, topics...)}
		}
		wake.Up(w.news)
	}
}

// charge adds to a user's memory, and returns the part of its share that is in use. A tenant's share is half of the
// budget, and an authenticated user's a quarter.
func (ws *watchers) charge(user api.Principal, bytes int64) float64 {
	ws.mu.Lock()
	defer ws.mu.Unlock()
	tenant := tenancy.Of(user.Name)
	ws.used += bytes
	ws.byTenant[tenant] += bytes
	ws.byUser[user] += bytes
	if ws.byUser[user] == 0 {
		delete(ws.byUser, user)
	}
	if ws.byTenant[tenant] == 0 {
		delete(ws.byTenant, tenant)
	}
	if user == api.Anonymous {
		return float64(ws.used) / float64(ws.budget)
	}
	return float64(max(ws.used, 2*ws.byTenant[tenant], 4*ws.byUser[user])) / float64(ws.budget)
}

func (ws *watchers) usage() pool.Usage {
	ws.mu.Lock()
	defer ws.mu.Unlock()
	return pool.Usage{Name: watchersPool, Used: ws.used, Limit: ws.budget}
}
