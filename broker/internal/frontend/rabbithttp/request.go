package rabbithttp

import (
	"context"
	"net/http"
	"strings"

	"github.com/flotilla-log/flotilla/broker/api"
	"github.com/flotilla-log/flotilla/broker/internal/mq"
	"github.com/flotilla-log/flotilla/broker/internal/mq/mqadmin"
	"github.com/flotilla-log/flotilla/broker/internal/server/rest"
)

// request is an authenticated request.
type request struct {
	*http.Request
	mqadmin.Admin
	server *endpoint
	in     *rest.Request
	ctx    context.Context
	who    api.Principal
	vhost  string // empty: all
}

func (q *request) run(r *route) (any, error) {
	if err := q.in.TakeSlots(q.ctx, 1, requestTimeout); err != nil {
		return nil, err
	}
	if err := q.admitUser(); err != nil {
		return nil, err
	}
	result, err := r.handle(q)
	if err != nil || q.Method != http.MethodGet {
		return result, err
	}
	q.applyStatisticsOptions(result)
	return shape(result, q.URL.Query())
}

// decode reads a JSON body that holds one table and up to extra further bytes. An empty body sets nothing.
func (q *request) decode(into any, extra int) error {
	text, err := q.in.ReadBody(q.ctx, int64(mqadmin.MaxTableBytes+extra))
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
	answer := q.putStatus(get)
	return answer, q.Create(q.ctx, object)
}

// putStatus returns the reply to a PUT that is about to be carried out.
func (q *request) putStatus(get handler) *reply {
	if _, err := get(q); err != nil {
		return &reply{status: http.StatusCreated}
	}
	return noContent
}
