package console

import (
	"fmt"
	"html"
	"io"
	"net/http"
	"net/url"
	"os"
	"slices"
	"strings"
)

// send makes one request to the console of broker 1. It follows no redirect.
func (u user) send(method, path string, form url.Values) (resp *http.Response, page string) {
	u.s.Helper()
	ctx, cancel := u.s.c.Context()
	defer cancel()
	req, err := http.NewRequestWithContext(ctx, method, strings.TrimSuffix(u.s.b.ConsoleURL(), "/")+path,
		strings.NewReader(form.Encode()))
	u.s.must(err)
	req.Header.Set("Content-Type", "application/x-www-form-urlencoded")
	req.Header.Set("Sec-Fetch-Site", "same-origin")
	resp, err = (&http.Transport{TLSClientConfig: u.tls.Clone(), DisableKeepAlives: true}).RoundTrip(req)
	u.s.must(err)
	defer resp.Body.Close()
	body, err := io.ReadAll(resp.Body)
	u.s.must(err)
	page = string(body)
	if strings.Contains(page, "this page cannot be shown") {
		u.s.Fatalf("%s: a template has failed:\n%s", path, page)
	}
	if strings.Contains(page, "<script>") || strings.Contains(page, "<b>evil") {
		u.s.Fatalf("%s has a user's text as markup:\n%s", path, page)
	}
	return resp, page
}

// get returns the HTML of a page. It asks again while the page reports a retriable error.
func (u user) get(path string) (status int, page string) {
	u.s.Helper()
	u.s.c.Eventually("GET "+path, func() error {
		resp, body := u.send(http.MethodGet, path, nil)
		status, page = resp.StatusCode, body
		if status == http.StatusServiceUnavailable {
			return fmt.Errorf("status %d:\n%s", status, page)
		}
		return nil
	})
	return status, page
}

// shows waits until a page has all of the words, except those that begin with "!", which it must lack. The words are
// compared with the HTML after its entities are decoded. It polls, because the console reuses a page for a moment.
func (u user) shows(path string, words ...string) (page string) {
	u.s.Helper()
	u.s.c.Eventually("GET "+path, func() error {
		var status int
		status, page = u.get(path)
		if status != http.StatusOK {
			return fmt.Errorf("status %d:\n%s", status, page)
		}
		text := html.UnescapeString(page)
		for _, word := range words {
			bare, absent := strings.CutPrefix(word, "!")
			if strings.Contains(text, bare) == absent {
				return fmt.Errorf("want %q in:\n%s", word, page)
			}
		}
		return nil
	})
	return page
}

// formOf returns the form of an action. The fields are pairs of names and values.
func formOf(action string, fields []string) url.Values {
	form := url.Values{"action": {action}}
	for pair := range slices.Chunk(fields, 2) {
		form.Set(pair[0], pair[1])
	}
	return form
}

// preview returns the path of an action's preview. The fields are pairs of names and values.
func preview(action string, fields ...string) string {
	return "/do?plan=1&" + formOf(action, fields).Encode()
}

// post submits an action. The status is http.StatusSeeOther if the action has succeeded.
func (u user) post(action string, fields ...string) (status int, page string) {
	u.s.Helper()
	resp, page := u.send(http.MethodPost, "/do", formOf(action, fields))
	return resp.StatusCode, page
}

// does submits an action that must succeed, and returns the path of the page that it leads to.
func (u user) does(action string, fields ...string) (next string) {
	u.s.Helper()
	resp, page := u.send(http.MethodPost, "/do", formOf(action, fields))
	if resp.StatusCode != http.StatusSeeOther {
		u.s.Fatalf("%s %q: status %d:\n%s", action, fields, resp.StatusCode, page)
	}
	return resp.Header.Get("Location")
}

// audited waits until one line of the audit log has all of the words.
func (s suite) audited(words ...string) {
	s.Helper()
	s.c.Eventually("an entry in the audit log", func() error {
		log, err := os.ReadFile(s.auditLog)
		if err != nil {
			return err
		}
		for line := range strings.Lines(string(log)) {
			if !slices.ContainsFunc(words, func(word string) bool { return !strings.Contains(line, word) }) {
				return nil
			}
		}
		return fmt.Errorf("no line has %q", words)
	})
}
