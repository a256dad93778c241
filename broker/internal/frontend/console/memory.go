package console

import (
	"context"
	"net/http"
	"slices"

	"github.com/flotilla-log/flotilla/broker/internal/server"
)

// smallPage is the size up to which a page fits in the socket's buffer.
const smallPage = 128 << 10

// budgets bound the console's memory on a broker with a memory limit. The zero value bounds nothing.
type budgets struct{ forms, scans, pages *server.Budget }

func budgetsOf(front *server.Server) budgets {
	if !front.Limited() {
		return budgets{}
	}
	return budgets{front.Memory, front.NewPool("reads", front.Plan.Reads), front.NewPool("pages", front.Plan.Responses)}
}

// parseForm charges a form to memory and reads it.
func parseForm(r *http.Request, memory *server.Account) error {
	if memory.Budget == nil {
		return r.ParseForm()
	}
	size := r.ContentLength
	if size < 0 || size > formBytes {
		size = formBytes
	}
	arrived, err := server.ReserveBody(r, memory, size)
	if err != nil {
		return err
	}
	defer arrived()
	return r.ParseForm()
}

// look gathers the data of a page. Pages that read records wait their turn.
func (b budgets) look(ctx context.Context, p page, q *request) (data any, title string, err error) {
	if b.scans != nil && slices.Contains([]string{"records", "record", "queue", "mqtt-retained"}, p.template) {
		share := b.scans.ShareOf(q.who)
		n := share.Clamp(scanBytes / 2)
		if err := share.Reserve(ctx, n, lookTimeout/2); err != nil {
			return nil, "", err
		}
		defer share.Release(n)
	}
	return p.look(q)
}

// send charges a large page until the browser has read it.
func (b budgets) send(w http.ResponseWriter, r *http.Request, m *made) {
	if b.pages != nil && len(m.body) > smallPage {
		share := b.pages.For(server.ConnOf(r))
		n := share.Clamp(int64(len(m.body)))
		if err := share.Reserve(r.Context(), n, server.HoldMax); err != nil {
			http.Error(w, err.Error(), http.StatusServiceUnavailable)
			return
		}
		defer share.Release(n)
		defer share.Evict(server.ConnOf(r), server.TransferTime(n))()
	}
	send(w, r, m.status, m.body, m.tag)
}
