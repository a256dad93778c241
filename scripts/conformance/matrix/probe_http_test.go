package matrix

import (
	"context"
	"errors"
	"fmt"
)

func httpStates() []*state { return []*state{httpOffsets(), httpQueue(), httpIdempotencyKeys()} }

func createHTTPTopic(s *session, topic, settings string) error {
	spec := fmt.Sprintf(`{"name": %q, "partitions": 1, "settings": %s}`, topic, settings)
	return unless("status 409", s.rest("http", "/v1").call(s.ctx, "POST /topics", spec, nil))
}

func httpSender(path string) func(*session) (sendFunc, error) {
	return func(s *session) (sendFunc, error) {
		api := s.rest("http", "/v1")
		return func(ctx context.Context, body string) error {
			return api.call(ctx, "POST "+path, fmt.Sprintf(`{"key": %q, "value": %[1]q}`, body), nil)
		}, nil
	}
}

func httpOffsets() *state {
	const id = "http-offsets"
	receiver := func(s *session) (receiveFunc, error) {
		api := s.rest("http", "/v1")
		return func(ctx context.Context) (bodies []string, _ error) {
			var page struct {
				Records []struct {
					Value             string
					Partition, Offset int64
				}
			}
			err := api.call(ctx, "GET /topics/"+id+"/records?wait_ms=1000&group="+id, "", &page)
			for _, r := range page.Records {
				bodies = append(bodies, r.Value)
				commit := fmt.Sprintf(`{"topic": %q, "partition": %d, "offset": %d}`, id, r.Partition, r.Offset+1)
				err = errors.Join(err, api.call(ctx, "POST /groups/"+id+"/offsets", commit, nil))
			}
			return bodies, err
		}, nil
	}
	return &state{name: "committed offsets", id: id,
		backlog: newBacklog(httpSender("/topics/"+id+"/records"), receiver).in(logOrder),
		declare: func(s *session) error { return createHTTPTopic(s, id, "{}") }}
}

func httpQueue() *state {
	const id = "http-queue"
	receiver := func(s *session) (receiveFunc, error) {
		api := s.rest("http", "/v1/queues/"+id)
		return func(ctx context.Context) (bodies []string, _ error) {
			var page struct {
				Messages []struct{ Value, Token string }
			}
			err := api.call(ctx, fmt.Sprint("POST /receive?max=10&wait_ms=1000&lock_ms=", lockTime.Milliseconds()), "", &page)
			for _, m := range page.Messages {
				bodies = append(bodies, m.Value)
				accept := fmt.Sprintf(`{"token": %q, "action": "accept"}`, m.Token)
				err = errors.Join(err, api.call(ctx, "POST /settle", accept, nil))
			}
			return bodies, err
		}, nil
	}
	return &state{name: "queue", id: id, backlog: newBacklog(httpSender("/queues/"+id+"/messages"), receiver),
		declare: func(s *session) error { return createHTTPTopic(s, id, `{"queue": true}`) }}
}

// httpIdempotencyKeys repeats a conditional append, which must be recognized as a duplicate.
func httpIdempotencyKeys() *state {
	const id = "http-idempotency"
	key := unique()
	var result struct{ Duplicate bool }
	appendOnce := func(s *session) error {
		return s.rest("http", "/v1").call(s.ctx, "POST /topics/"+id+"/keys/"+key+"/records", `{"value": "once"}`, &result,
			"If-None-Match", "*", "Idempotency-Key", key)
	}
	declare := func(s *session) error {
		if err := createHTTPTopic(s, id, `{"key.index": true, "retention.ms": -1}`); err != nil {
			return err
		}
		return appendOnce(s)
	}
	check := func(s *session) error {
		if err := appendOnce(s); err != nil || result.Duplicate {
			return err
		}
		return permanent{errors.New("a repeated append was stored again")}
	}
	return &state{name: "idempotency keys", id: id, declare: declare, check: check}
}
