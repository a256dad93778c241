package rabbithttp

import (
	"context"
	"fmt"
	"io"
	"net/http"
	"strings"

	"github.com/flotilla-log/flotilla/broker/api"
	"github.com/flotilla-log/flotilla/broker/internal/mq"
	"github.com/flotilla-log/flotilla/broker/internal/mq/mqadmin"
	"github.com/flotilla-log/flotilla/broker/internal/server"
)

// request is an authenticated request.
type request struct {
	*http.Request
	mqadmin.Admin
	server       *endpoint
	ctx          context.Context
	who          api.Principal
	vhost        string // empty: all
	memory, slot server.Account
}

func (q *request) caller() api.Caller {
	return api.Caller{Principal: q.who, ClientID: protocolName, Host: server.HostOf(q.RemoteAddr), Listener: listener}
}

func (q *request) run(r *route) (any, error) {
	if err := server.Throttle(q.ctx, q.Broker, r.usage()); err != nil {
		return nil, err
	}
	if err := q.slot.Reserve(q.ctx, 1, requestTimeout); err != nil {
		return nil, err
	}
	result, err := r.handle(q)
	if err != nil || q.Method != http.MethodGet {
		return result, err
	}
	return shape(result, q.URL.Query())
}

// evictIfSlow disconnects a client that is slow to transfer n bytes while other requests wait.
func (q *request) evictIfSlow(n int64) (stop func()) {
	conn, allowed := server.ConnOf(q.Request), server.TransferTime(n)
	first, second := q.memory.Budget.Evict(conn, allowed), q.slot.Budget.Evict(conn, allowed)
	return func() {
		first()
		second()
	}
}

// reserve charges n bytes three times: as JSON, decoded, and for a copy between the two.
func (q *request) reserve(n int64) error {
	return q.memory.Reserve(q.ctx, min(3*n, q.memory.Budget.Clamp(3*n+q.memory.Held())-q.memory.Held()), server.HoldMax)
}

// body reads at most limit bytes.
func (q *request) body(limit int64) ([]byte, error) {
	tooLarge := problem(http.StatusRequestEntityTooLarge, "bad_request",
		fmt.Sprintf("the request body exceeds the limit of %d bytes", limit))
	size := q.ContentLength
	if size > limit {
		return nil, tooLarge
	} else if size < 0 {
		size = limit
	}
	if err := q.reserve(size); err != nil {
		return nil, err
	}
	defer q.evictIfSlow(size)()
	text, err := io.ReadAll(io.LimitReader(q.Body, limit+1))
	if err != nil {
		return nil, badRequest("the request body cannot be read: %v", err)
	}
	if int64(len(text)) > limit {
		return nil, tooLarge
	}
	return text, nil
}

// decode reads a JSON body that holds one table and up to extra further bytes. An empty body sets nothing.
func (q *request) decode(into any, extra int) error {
	text, err := q.body(int64(mqadmin.MaxTableBytes + extra))
	if err != nil || len(text) == 0 {
		return err
	}
	return mqadmin.Decode(text, into)
}

// flag reads a precaution. Any value but "false" sets it, so that a misspelt one does no harm.
func (q *request) flag(name string) bool {
	query := q.URL.Query()
	return query.Has(name) && !strings.EqualFold(query.Get(name), "false")
}

// name returns the object that the path names.
func (q *request) name() mq.Name { return mq.Name{VHost: q.vhost, Name: q.PathValue("name")} }

// exchange is name for an exchange. In paths, the default exchange is amq.default.
func (q *request) exchange() mq.Name {
	name := q.PathValue("exchange")
	if name == "amq.default" {
		name = ""
	}
	return mq.Name{VHost: q.vhost, Name: name}
}

// put creates an object. get tells whether it existed.
func (q *request) put(get handler, object any) (any, error) {
	answer := noContent
	if _, err := get(q); err != nil {
		answer = &reply{status: http.StatusCreated}
	}
	return answer, q.Create(q.ctx, object)
}
