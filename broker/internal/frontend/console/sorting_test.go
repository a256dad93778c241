package console

import (
	"context"
	"errors"
	"net/http"
	"net/http/httptest"
	"slices"
	"strings"
	"testing"
)

func requestFor(target string) *request {
	return &request{Request: httptest.NewRequest(http.MethodGet, target, nil)}
}

func TestUnknownFiguresComeLast(t *testing.T) {
	rows, figures := strings.Fields("a b c d e"), []int64{7, -1, 0, 7, -5}
	for order, want := range map[string]string{"size": "c a d b e", "-size": "a d c b e"} {
		o := orderOf(requestFor("/topics?order="+order), topicColumns, "name")
		if got := strings.Join(sortedByFigures(o, rows, figures), " "); got != want {
			t.Errorf("%s: %s, want %s", order, got, want)
		}
	}
}

func TestHeadsKeepTheSearchAndLeaveThePage(t *testing.T) {
	o := orderOf(requestFor("/topics?find=a%26b&page=3&order=-in"), topicColumns, "name")
	for i, want := range []columnHead{
		{topicColumns[0], "/topics?find=a%26b&order=name", ""},
		{topicColumns[1], "/topics?find=a%26b&order=in", "descending"},
		{topicColumns[2], "/topics?find=a%26b&order=-out", ""},
	} {
		if o.Heads[i] != want {
			t.Errorf("%+v, want %+v", o.Heads[i], want)
		}
	}
	if o.Path != "/topics?order=-in" {
		t.Errorf("the pager's path is %s", o.Path)
	}
	if o := orderOf(requestFor("/groups?order=colour"), groupColumns, furthestBehind); o.Key != "time" || !o.Descending {
		t.Errorf("an unknown column: %+v", o)
	}
}

func TestPageBeyondTheEndIsTheFirst(t *testing.T) {
	for _, page := range []string{"3", "-1", "184467440737095518"} {
		if rows, p := pageOf(requestFor("/?page="+page), make([]int, 2*perPage)); len(rows) != perPage || p.Now != 1 {
			t.Errorf("page %s: %+v", page, p)
		}
	}
}

func TestFailedChunkKeepsThePlacesOfOthers(t *testing.T) {
	got := measureAll(t.Context(), []int{1, 2, 3, 4, 5}, 2, -1, func(_ context.Context, chunk []int) ([]int, error) {
		if chunk[0] == 3 {
			return nil, errors.New("no answer")
		}
		return chunk, nil
	})
	if want := []int{1, 2, -1, -1, 5}; !slices.Equal(got, want) {
		t.Errorf("%v, want %v", got, want)
	}
}
