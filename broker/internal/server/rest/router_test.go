package rest

import (
	"fmt"
	"net/http/httptest"
	"strings"
	"testing"
)

func TestRouter(t *testing.T) {
	router := &Router[string]{HeadAsGet: true}
	router.Add("GET", "/topics/all", "list")
	router.Add("GET", "/topics/{topic}", "get")
	router.Add("DELETE", "/topics/{topic}", "delete")
	router.Add("DELETE", "/topics/{topic}/readers/{reader}", "deleteReader")
	for request, want := range map[string]string{
		"GET /topics/all":             `list "" ""`,
		"HEAD /topics/a/":             `get "a" ""`,
		"GET /topics/a%2Fb|c":         `get "a/b|c" ""`,
		"DELETE /topics/a/readers/..": `deleteReader "a" ".."`,
		"DELETE /topics/./readers/r":  `deleteReader "." "r"`,
		"DELETE /topics/a/":           "404 []",
		"DELETE /topics//a":           "404 []",
		"DELETE /topics//readers/r":   "404 []",
		"PUT /topics/a":               "405 [GET DELETE]",
	} {
		method, path, _ := strings.Cut(request, " ")
		r := httptest.NewRequest(method, path, nil)
		target, refusal := router.Match(r, Path(r))
		got := fmt.Sprintf("%s %q %q", target, r.PathValue("topic"), r.PathValue("reader"))
		if refusal != nil {
			got = fmt.Sprint(refusal.Status, refusal.Allowed)
		}
		if got != want {
			t.Errorf("%s: got %s, want %s", request, got, want)
		}
	}
}
