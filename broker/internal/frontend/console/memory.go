package console

import (
	"context"
	"net/http"
	"slices"
	"strings"

	"github.com/flotilla-log/flotilla/broker/api"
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
	previewsReset := p.template == "do" && strings.HasPrefix(q.FormValue("action"), "reset-")
	if previewsReset || slices.Contains([]string{"records", "record", "queue", "mqtt-retained"}, p.template) {
		release, err := b.reserveScan(ctx, q.who)
		if err != nil {
			return nil, "", err
		}
		defer release()
	}
	return p.look(q)
}

func (b budgets) reserveScan(ctx context.Context, who api.Principal) (release func(), _ error) {
	if b.scans == nil {
		return func() {}, nil
	}
	share := b.scans.ShareOf(who)
	n := share.Clamp(scanBytes / 2)
	if err := share.Reserve(ctx, n, lookTimeout/2); err != nil {
		return nil, err
	}
	return func() { share.Release(n) }, nil
}

// reservePage charges a large response. A browser that reads it slowly while others wait loses its connection.
func (b budgets) reservePage(r *http.Request, size int) (release func(), _ error) {
	if b.pages == nil || size <= smallPage {
		return func() {}, nil
	}
	share := b.pages.For(server.ConnOf(r))
	n := share.Clamp(int64(size))
	if err := share.Reserve(r.Context(), n, server.HoldMax); err != nil {
		return nil, err
	}
	stop := share.Evict(server.ConnOf(r), server.TransferTime(n))
	return func() {
		stop()
		share.Release(n)
	}, nil
}

// send charges a large page until the browser has read it.
func (b budgets) send(w http.ResponseWriter, r *http.Request, m *made) {
	release, err := b.reservePage(r, len(m.body))
	if err != nil {
		http.Error(w, err.Error(), http.StatusServiceUnavailable)
		return
	}
	defer release()
	send(w, r, m.status, m.body, m.tag)
}
