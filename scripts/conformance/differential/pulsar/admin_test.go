package pulsar

import (
	"context"
	"encoding/json"
	"fmt"
	"io"
	"maps"
	"net/http"
	"regexp"
	"slices"
	"strconv"
	"strings"

	"github.com/flotilla-log/flotilla/scripts/conformance/differential/harness"
)

type object = map[string]any

type response struct {
	status int // 0 if the request has failed
	header http.Header
	body   []byte
}

func (r response) ok() bool { return r.status/100 == 2 }

func (s *session) namespacePath() string { return "/admin/v2/namespaces/" + s.namespace }
func (s *session) topicsPath() string    { return "/admin/v2/persistent/" + s.namespace }

// subscriptionPath escapes a step's name a second time, as Java's admin client does.
func subscriptionPath(name string) string { return "/subscription/" + escaped(name) }

var httpClient = &http.Client{Transport: &http.Transport{MaxIdleConnsPerHost: 32}}

func (s *session) request(ctx context.Context, broker int, method, path, body string) response {
	url := "http://" + s.server.Addr("pulsar-http", broker) + path
	req, err := http.NewRequestWithContext(ctx, method, url, strings.NewReader(body))
	if err != nil {
		return response{body: []byte(err.Error())}
	}
	req.Header.Set("Content-Type", "application/json")
	resp, err := httpClient.Do(req)
	if err != nil {
		return response{body: []byte(err.Error())}
	}
	defer resp.Body.Close()
	text, _ := io.ReadAll(resp.Body)
	return response{resp.StatusCode, resp.Header, text}
}

// quoted turns single quotes into double ones, so that steps can hold JSON without escapes.
func quoted(text string) string { return strings.ReplaceAll(text, "'", `"`) }

// call makes a request with a step's options query and body.
func (s *session) call(call harness.Call, method, path string) response {
	path = strings.TrimSuffix(path, "/.")
	if query := call.Option("query"); query != "" {
		path += "?" + query
	}
	return s.request(call.Context, call.Int("broker", 0), method, path, quoted(call.Option("body")))
}

// answer has the status, and the body of a success. The option fields=A,B keeps only those fields of an object.
func (s *session) answer(call harness.Call, r response) []string {
	status := strconv.Itoa(r.status)
	var value any
	switch {
	case !r.ok() || len(r.body) == 0:
		return []string{status}
	case json.Unmarshal(r.body, &value) != nil:
		return []string{status + " " + string(r.body)}
	}
	if o, ok := value.(object); ok && call.Option("fields") != "" {
		fields := strings.Split(call.Option("fields"), ",")
		maps.DeleteFunc(o, func(key string, _ any) bool { return !slices.Contains(fields, key) })
	}
	return []string{status + " " + s.local(compact(stable(value)))}
}

func compact(value any) string {
	text, _ := json.Marshal(value)
	return strings.NewReplacer(`\"`, "`", `"`, "'").Replace(string(text))
}

// ownTopic matches the topics that Pulsar creates in a namespace for itself.
var ownTopic = regexp.MustCompile(`/__(change_events|transaction_buffer_snapshot)`)

// stable removes timestamps and Pulsar's own topics, and sorts lists.
func stable(value any) any {
	switch v := value.(type) {
	case object:
		delete(v, "timestamp")
		for key := range v {
			v[key] = stable(v[key])
		}
	case []any:
		v = slices.DeleteFunc(v, func(item any) bool { return ownTopic.MatchString(compact(item)) })
		for i := range v {
			v[i] = stable(v[i])
		}
		slices.SortFunc(v, func(a, b any) int { return strings.Compare(compact(a), compact(b)) })
		return v
	}
	return value
}

// topicCall is "topic METHOD PATH", below the namespace's topics.
func (s *session) topicCall(call harness.Call) []string {
	return s.answer(call, s.call(call, call.Arg(0), s.topicsPath()+"/"+call.Arg(1)))
}

// namespaceCall is "namespace METHOD PATH", below the namespace. The path "." is the namespace itself.
func (s *session) namespaceCall(call harness.Call) []string {
	return s.answer(call, s.call(call, call.Arg(0), s.namespacePath()+"/"+call.Arg(1)))
}

// get is "get topic PATH" or "get namespace PATH". It waits for the answer to settle.
func (s *session) get(call harness.Call) []string {
	path := s.topicsPath()
	if call.Arg(0) == "namespace" {
		path = s.namespacePath()
	}
	return call.Settle(func() []string { return s.answer(call, s.call(call, http.MethodGet, path+"/"+call.Arg(1))) })
}

// httpCall is "http METHOD PATH". NAMESPACE in the path stands for the session's, and TENANT for an unused name.
func (s *session) httpCall(call harness.Call) []string {
	_, unused, _ := strings.Cut(s.namespace, "/")
	path := strings.NewReplacer("NAMESPACE", s.namespace, "TENANT", unused).Replace(call.Arg(1))
	answer := s.answer(call, s.call(call, call.Arg(0), path))
	return []string{strings.ReplaceAll(answer[0], unused, "TENANT")}
}

// moveCursor is "cursor create|reset TOPIC SUBSCRIPTION POSITION", with the options by=time and excluded.
func (s *session) moveCursor(call harness.Call) []string {
	id := s.position(call.Arg(3))
	if id == nil {
		return []string{"not possible"}
	}
	method, path := http.MethodPost, s.topicsPath()+"/"+call.Arg(1)+subscriptionPath(call.Arg(2))
	body := object{"ledgerId": id.LedgerID(), "entryId": id.EntryID()}
	if call.Bool("excluded") {
		body["excluded"] = true
	}
	if id.BatchSize() > 1 {
		body["batchIndex"] = id.BatchIdx()
	}
	switch {
	case call.Arg(0) == "create":
		method = http.MethodPut
	case call.Option("by") == "time":
		path += fmt.Sprint("/resetcursor/", s.timeOf(call.Arg(3)).UnixMilli())
	default:
		path += "/resetcursor"
	}
	return s.answer(call, s.request(call.Context, call.Int("broker", 0), method, path, quoted(compact(body))))
}
