package rabbitmq

import (
	"cmp"
	"context"
	"encoding/json"
	"fmt"
	"io"
	"net/http"
	"net/url"
	"slices"
	"strings"

	"github.com/flotilla-log/flotilla/scripts/conformance/differential/harness"
)

// request calls the management API of a broker.
func (s *session) request(ctx context.Context, broker int, method, path, body string) (int, []byte, error) {
	address := s.scheme() + s.server.Addr(httpListener, broker) + "/api/" + path
	req, err := http.NewRequestWithContext(ctx, method, address, strings.NewReader(body))
	if err != nil {
		return 0, nil, err
	}
	req.SetBasicAuth(s.credentials())
	req.Header.Set("Content-Type", "application/json")
	response, err := s.httpClient().Do(req)
	if err != nil {
		return 0, nil, err
	}
	defer response.Body.Close()
	text, err := io.ReadAll(response.Body)
	return response.StatusCode, text, err
}

// http is the verb "http METHOD PATH [query=QUERY] [body=JSON] [show=FIELD,...]". The body has ' in place of ". The
// answer is the status, and the fields to show of the result or of each of its items. show=* shows all fields.
func (s *session) http(call harness.Call) []string {
	path := call.Arg(1)
	if query := call.Option("query"); query != "" {
		path += "?" + query
	}
	send := func() []string {
		status, body, err := s.request(call.Context, brokerOf(call.Option("on")), call.Arg(0), path,
			strings.ReplaceAll(call.Option("body"), "'", `"`))
		if err != nil {
			return []string{describeError(err)}
		}
		lines := []string{fmt.Sprint(status)}
		if status == http.StatusOK && call.Option("show") != "" {
			lines = append(lines, showFields(body, strings.Split(call.Option("show"), ","))...)
		}
		return s.normalized(lines)
	}
	if call.Arg(0) == http.MethodGet {
		return call.Settle(send)
	}
	return send()
}

func showFields(body []byte, fields []string) (lines []string) {
	var result any
	if err := json.Unmarshal(body, &result); err != nil {
		return []string{err.Error()}
	}
	items, isList := result.([]any)
	if !isList {
		items = []any{result}
	}
	for _, item := range items {
		var words []string
		for _, field := range fields {
			value := item
			for name := range strings.SplitSeq(field, ".") {
				if name != "*" {
					object, _ := value.(map[string]any)
					value = object[name]
				}
			}
			text, _ := json.Marshal(value)
			words = append(words, field+"="+string(text))
		}
		lines = append(lines, strings.Join(words, " "))
	}
	return lines
}

// policy is the verb "policy NAME [PATTERN] [apply-to=KIND] [priority=N] KEY=VALUE...". Without a pattern it deletes
// the policy.
func (s *session) policy(call harness.Call) []string {
	definition := table(call.Step, "")
	for name := range definition {
		if slices.Contains([]string{"on", "apply-to", "priority"}, name) {
			delete(definition, name)
		}
	}
	method, body := http.MethodDelete, []byte(nil)
	if call.Arg(1) != "" {
		method = http.MethodPut
		body, _ = json.Marshal(map[string]any{
			"pattern": call.Arg(1), "apply-to": cmp.Or(call.Option("apply-to"), "all"), "priority": call.Int("priority", 0),
			"definition": definition,
		})
	}
	path := "policies/" + url.PathEscape(s.vhost) + "/" + call.Arg(0)
	status, _, err := s.request(call.Context, brokerOf(call.Option("on")), method, path, string(body))
	if err != nil {
		return []string{describeError(err)}
	}
	return []string{fmt.Sprint(status)}
}
