package console

import (
	"html"
	"net/http"
	"net/url"
	"regexp"
	"slices"
	"strings"

	"github.com/flotilla-log/flotilla/broker/api"
	"github.com/flotilla-log/flotilla/broker/internal/mqtt"
	"github.com/flotilla-log/flotilla/broker/internal/streams"
)

// The name makes this the last case, so that the lists have the objects of all others.
func init() { cases["~ wording of all pages"] = testWordingOfAllPages }

var (
	pageLinks  = regexp.MustCompile(`href="(/[^"#]*)"`)
	inlineTags = regexp.MustCompile(`</?(a|b|strong|em)\b[^>]*>`)
	otherTags  = regexp.MustCompile(`(?s)<pre.*?</pre>|<[^>]*>`)
	// oneOfMany finds a 1 before a word that ends in s, and the word before it.
	oneOfMany = regexp.MustCompile(`(?m)(?:^|(\S*) )1 (\w+s)\b`)
	// identifiers are the nouns after which a number is a name, as in "broker 1 leads".
	identifiers = []string{"broker", "partition", "offset", "version", "epoch", "qos", "id", "level", "factor"}
	singulars   = []string{"ms", "is", "has", "was", "needs", "address", "process", "access"}
	// destructive finds the commands that acknowledge, delete or skip something.
	destructive = regexp.MustCompile(
		`flotilla (queue (receive|purge|drop)|\w+ (delete|reset|abort)\S*|.* --(yes|force))\b`)
	labels     = regexp.MustCompile(`(?s)<label.*?</label>`)
	formFields = regexp.MustCompile(`<(input|select|textarea)\b[^>]*>`)
	tables     = regexp.MustCompile(`(?s)<table.*?</table>`)
)

// testWordingOfAllPages follows the links from the first page, and from pages that have one of each thing. Of the pages
// that differ only in the values of their parameters, it reads one.
func testWordingOfAllPages(s suite) {
	s.c.CreateTopic("single", 1, 1, "queue", "true")
	s.c.Produce("single", 0, "x")
	s.ok(s.b.ResetOffsets(s.Context(),
		api.ResetOffsetsRequest{Group: "single", Topics: []string{"single"}, Kind: api.ResetEarliest}))
	s.must(streams.Create(s.Context(), s.b, streams.CreateRequest{Name: "single-stream", Shards: 1}))
	session, err := mqtt.Connect(s.Context(), s.b,
		mqtt.ConnectRequest{ClientID: "single", Expiry: 3600, Wake: func() {}, Yield: func() {}})
	s.must(err)
	session.Close(mqtt.Disconnect{})

	pending := []string{"/topic?name=single", "/queue?name=single", "/group?name=single", "/records?topic=single",
		"/records?topic=single&find=nothing", "/pulsar?topic=single", "/kinesis?stream=single-stream",
		"/mqtt/session?client=single", "/"}
	root, seen := s.root(), map[string]bool{}
	for i := 0; i < len(pending); i++ {
		path := pending[i]
		shape := s.shapeOf(path)
		if seen[shape] || strings.HasPrefix(path, "/static/") {
			continue
		}
		seen[shape] = true
		resp, page := root.send(http.MethodGet, path, nil)
		if resp.StatusCode == http.StatusInternalServerError {
			s.Errorf("%s: status %d:\n%s", path, resp.StatusCode, page)
		}
		s.checkWording(path, page)
		s.checkLabels(path, page)
		for _, link := range pageLinks.FindAllStringSubmatch(page, -1) {
			pending = append(pending, html.UnescapeString(link[1]))
		}
	}
	for _, path := range []string{"/", "/topics", "/queues", "/mqtt", "/mqtt/retained", "/pulsar", "/kinesis",
		"/tables"} {
		if !seen[path] {
			s.Errorf("no link leads to %s", path)
		}
	}
}

// shapeOf returns a path with the names of its parameters, and the values of those that choose what the page is.
func (s suite) shapeOf(path string) string {
	u, err := url.Parse(path)
	s.must(err)
	query := u.Query()
	for name := range query {
		if name != "action" && name != "show" {
			query.Set(name, "")
		}
	}
	u.RawQuery = query.Encode()
	return u.String()
}

func (s suite) checkWording(path, page string) {
	s.Helper()
	text := html.UnescapeString(otherTags.ReplaceAllString(inlineTags.ReplaceAllString(page, ""), "\n"))
	for _, m := range oneOfMany.FindAllStringSubmatch(text, -1) {
		if !slices.Contains(identifiers, strings.ToLower(m[1])) && !slices.Contains(singulars, m[2]) {
			s.Errorf("%s says %q", path, m[0])
		}
	}
	// The page of an action shows the command of that action, which the user has chosen.
	if command := destructive.FindString(text); command != "" && !strings.HasPrefix(path, "/do?") {
		s.Errorf("%s suggests %q, which destroys data", path, command)
	}
}

func (s suite) checkLabels(path, page string) {
	s.Helper()
	for _, field := range formFields.FindAllString(labels.ReplaceAllString(page, ""), -1) {
		if !strings.Contains(field, `type="hidden"`) && !strings.Contains(field, "aria-label") {
			s.Errorf("%s has a field without a label: %s", path, field)
		}
	}
	for _, table := range tables.FindAllString(page, -1) {
		if !strings.Contains(table, "<th") {
			s.Errorf("%s has a table without headers: %.200s", path, table)
		}
	}
}
