package pulsarhttp

import (
	"context"
	"encoding/json"
	"net/http"
	"strconv"
	"strings"

	"github.com/flotilla-log/flotilla/broker/api"
	"github.com/flotilla-log/flotilla/broker/internal/pulsar/admin"
	"github.com/flotilla-log/flotilla/broker/internal/server"
	"github.com/flotilla-log/flotilla/broker/internal/server/rest"
)

const bodyBytesMax = 2 << 20

// request is an authenticated request.
type request struct {
	*http.Request
	*endpoint
	broker api.Broker
	ctx    context.Context
	tenant string
	body   []byte
}

// handler returns nil for status 204, a reply, or a value to send as JSON.
type handler func(*request) (any, error)

func (q *request) run(in *rest.Request, handle handler) (_ any, err error) {
	defer in.Memory.Close() // the response does not need the body's memory
	if q.body, err = in.ReadBody(q.ctx, bodyBytesMax); err != nil {
		return nil, err
	}
	if err := in.TakeSlots(q.ctx, 1, requestTimeout); err != nil {
		return nil, err
	}
	if q.Method == http.MethodGet {
		q.broker.SyncMetadata(q.ctx)
		return retried(handle)(q)
	}
	if err := q.broker.AwaitCurrent(q.ctx); err != nil {
		return nil, err
	}
	return handle(q)
}

// retried repeats an idempotent handler after a leader change or a concurrent write.
func retried(handle handler) handler {
	return func(q *request) (result any, err error) {
		_ = server.Retry(q.ctx, func() error {
			if result, err = handle(q); admin.Missing(err) {
				return nil
			}
			return err
		})
		return result, err
	}
}

// decode leaves into as it is if the body is empty.
func (q *request) decode(into any) error {
	if len(q.body) == 0 || string(q.body) == `""` {
		return nil
	}
	if err := json.Unmarshal(q.body, into); err != nil {
		return refuse(http.StatusBadRequest, "invalid request body: %.200s", err.Error())
	}
	return nil
}

func (q *request) flag(name string) bool { return strings.EqualFold(q.URL.Query().Get(name), "true") }

// fromBrowser is true for a request that must create nothing by GET, because a foreign site may have caused it.
func (q *request) fromBrowser() bool { return q.Header.Get("Sec-Fetch-Site") != "" }

func (q *request) number(name string) (int64, error) {
	n, err := strconv.ParseInt(q.PathValue(name), 10, 64)
	if err != nil || n < 0 {
		return 0, refuse(http.StatusBadRequest, "%s must be an integer of at least 0", name)
	}
	return n, nil
}

func (q *request) name() (admin.Name, error) {
	n, err := admin.ParseTopic(q.tenant + "/" + q.PathValue("namespace") + "/" + q.PathValue("topic"))
	n.NonPersistent = q.nonPersistent()
	return n, err
}

func (q *request) topic(create bool) (*admin.Topic, error) {
	n, err := q.name()
	if err != nil {
		return nil, err
	}
	t, err := q.admin.Resolve(q.ctx, q.broker, n, create)
	return &t, err
}

func onTopic(handle func(*request, *admin.Topic) (any, error)) handler {
	return func(q *request) (any, error) {
		t, err := q.topic(false)
		if err != nil {
			return nil, err
		}
		return handle(q, t)
	}
}

func onNamespace(handle func(*request, *admin.Namespace) (any, error)) handler {
	return func(q *request) (any, error) {
		ns, err := q.admin.Namespace(q.ctx, q.broker, q.tenant, q.PathValue("namespace"))
		if err != nil {
			return nil, err
		}
		return handle(q, ns)
	}
}
