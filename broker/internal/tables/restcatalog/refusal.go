package restcatalog

import (
	"cmp"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"net/http"
	"net/url"
	"strings"
)

const refusalBytesMax = 256 << 10

// refusal is an answer with a status other than 2xx. Its texts have no secrets.
type refusal struct {
	status        int
	kind, message string
}

func (r *refusal) Error() string {
	text := fmt.Sprintf("the catalog answered with status %d", r.status)
	if r.status/100 == 3 {
		return text + ": Flotilla follows no redirect, so configure the catalog's final URL"
	}
	if reason := strings.TrimSpace(r.kind + " " + r.message); reason != "" {
		return fmt.Sprintf("%s: %.400q", text, reason)
	}
	return text
}

// readRefusal takes the reason from the protocol's error model, or from the message of an AWS service.
func readRefusal(resp *http.Response, secrets []string) *refusal {
	var body struct {
		Error   struct{ Type, Message string }
		Message string
	}
	_ = json.NewDecoder(io.LimitReader(resp.Body, refusalBytesMax)).Decode(&body) // any other answer has no reason
	return &refusal{status: resp.StatusCode, kind: redact(body.Error.Type, secrets),
		message: redact(cmp.Or(body.Error.Message, body.Message), secrets)}
}

// redact removes the secrets from a server's text, which can quote the request.
func redact(text string, secrets []string) string {
	for _, secret := range secrets {
		if secret != "" {
			text = strings.NewReplacer(secret, "[secret]", url.QueryEscape(secret), "[secret]").Replace(text)
		}
	}
	return text
}

// statusOf returns the status of a refusal, or 0.
func statusOf(err error) int {
	if r, ok := errors.AsType[*refusal](err); ok {
		return r.status
	}
	return 0
}

// isMissing reports whether the catalog says that the table or its namespace does not exist. A proxy, a wrong prefix
// and an unknown warehouse also give status 404, and must not look like a dropped table.
func isMissing(err error) bool {
	r, ok := errors.AsType[*refusal](err)
	if !ok || r.status != http.StatusNotFound {
		return false
	}
	switch strings.TrimSuffix(strings.ToLower(strings.ReplaceAll(r.kind, "_", "")), "exception") {
	case "nosuchtable", "nosuchnamespace", "tablenotfound", "namespacenotfound":
		return true
	}
	return false
}
