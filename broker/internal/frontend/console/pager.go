package console

import (
	"slices"
	"strconv"
	"strings"
)

// perPage is how many rows a list has. More are found by their names, or on the next page.
const perPage = 50

// Pager is a part of a long list.
type Pager struct {
	Find        string
	Total       int // that match
	From, To    int // of those shown, counted from 1
	Before, Now int
	After       int // page numbers; 0: there is none
}

// choose picks the rows of a page among those whose name contains what is looked for.
func choose[T any](q *request, all []T, name func(T) string) ([]T, Pager) {
	return pageOf(q, matching(q, all, name))
}

func (q *request) find() string { return strings.TrimSpace(q.FormValue("find")) }

// matching returns the rows whose name contains what is looked for.
func matching[T any](q *request, all []T, name func(T) string) []T {
	text := strings.ToLower(q.find())
	if text == "" {
		return all
	}
	lacksText := func(t T) bool { return !strings.Contains(strings.ToLower(name(t)), text) }
	return slices.DeleteFunc(slices.Clone(all), lacksText)
}

// pageOf picks the rows of the requested page.
func pageOf[T any](q *request, all []T) ([]T, Pager) {
	p := Pager{Find: q.find(), Now: 1}
	if n, err := strconv.Atoi(q.FormValue("page")); err == nil && n > 0 && n <= (len(all)+perPage-1)/perPage {
		p.Now = n
	}
	start := (p.Now - 1) * perPage
	end := min(start+perPage, len(all))
	p.Total, p.From, p.To, p.Before = len(all), min(start+1, end), end, p.Now-1
	if end < len(all) {
		p.After = p.Now + 1
	}
	return all[start:end], p
}

// relink returns the address of the requested page with some parameters replaced. It takes pairs of names and values.
// An empty value removes its parameter.
func (q *request) relink(pairs ...string) string {
	query := q.URL.Query()
	for pair := range slices.Chunk(pairs, 2) {
		query.Del(pair[0])
		if pair[1] != "" {
			query.Set(pair[0], pair[1])
		}
	}
	return q.URL.Path + "?" + query.Encode()
}
