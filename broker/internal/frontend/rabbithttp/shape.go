package rabbithttp

import (
	"cmp"
	"fmt"
	"net/http"
	"net/url"
	"reflect"
	"regexp"
	"slices"
	"strconv"
	"strings"

	"github.com/flotilla-log/flotilla/broker/internal/base/regexlimit"
	"github.com/flotilla-log/flotilla/broker/internal/mq"
	"github.com/flotilla-log/flotilla/broker/internal/mq/mqadmin"
)

const (
	pageSizeMax   = 500
	queryValueMax = 2048 // bytes
)

// shape applies the query's columns to an object, and also its order, filter and page to a list.
func shape(result any, query url.Values) (any, error) {
	for key := range query {
		if len(query.Get(key)) > queryValueMax {
			return nil, badRequest("the parameter %.40q exceeds %d bytes", key, queryValueMax)
		}
	}
	columns := strings.Fields(strings.ReplaceAll(query.Get("columns"), ",", " "))
	selected := func(o object) object { return project(o, columns) }
	switch r := result.(type) {
	case object:
		return selected(r), nil
	case []object:
		if by := query.Get("sort"); by != "" {
			slices.SortStableFunc(r, func(x, y object) int { return compare(field(x, by), field(y, by)) })
		}
		if query.Get("sort_reverse") == "true" {
			slices.Reverse(r)
		}
		if query.Has("page") {
			return paginate(r, query, selected)
		}
		return mqadmin.Map(r, selected), nil
	}
	return result, nil
}

func paginate(items []object, query url.Values, selected func(object) object) (any, error) {
	page, _ := strconv.Atoi(query.Get("page"))
	size, _ := strconv.Atoi(cmp.Or(query.Get("page_size"), "100"))
	if page < 1 || size < 1 || size > pageSizeMax {
		return nil, badRequest("page must be at least 1, and page_size from 1 to %d", pageSizeMax)
	}
	pattern := query.Get("name")
	if query.Get("use_regex") != "true" {
		pattern = regexp.QuoteMeta(pattern)
	}
	filter, err := regexlimit.Compile("(?i)" + pattern)
	if err != nil {
		return nil, badRequest("name: %v", err)
	}
	total := len(items)
	items = slices.DeleteFunc(items, func(o object) bool {
		name, _ := o["name"].(string)
		return !filter.MatchString(name)
	})
	pages := (len(items) + size - 1) / size
	if page-1 > len(items)/size { // as in RabbitMQ, a page may begin right after the last item
		return nil, problem(http.StatusBadRequest, "page_out_of_range", fmt.Sprintf("the last page is %d", max(pages, 1)))
	}
	shown := items[(page-1)*size : min(page*size, len(items))]
	return object{"items": mqadmin.Map(shown, selected), "item_count": len(shown), "filtered_count": len(items),
		"total_count": total, "page": page, "page_size": size, "page_count": pages}, nil
}

// fieldsOf returns nil for a value that is no object.
func fieldsOf(value any) object {
	switch v := value.(type) {
	case object:
		return v
	case mqadmin.Table:
		return v
	case mq.Table:
		return v
	}
	return nil
}

// field follows a path such as arguments.x-queue-type.
func field(value any, path string) any {
	for key := range strings.SplitSeq(path, ".") {
		value = fieldsOf(value)[key]
	}
	return value
}

// project keeps the fields with the given paths, or all if there are none.
func project(o object, paths []string) object {
	if len(paths) == 0 {
		return o
	}
	out, below := object{}, map[string][]string{}
	for _, path := range paths {
		key, rest, nested := strings.Cut(path, ".")
		if value, ok := o[key]; ok && nested {
			below[key] = append(below[key], rest)
		} else if ok {
			out[key] = value
		}
	}
	for key, paths := range below {
		if _, whole := out[key]; !whole {
			out[key] = mqadmin.Table(project(fieldsOf(o[key]), paths))
		}
	}
	return out
}

func compare(x, y any) int {
	if a, b := reflect.ValueOf(x), reflect.ValueOf(y); a.CanInt() && b.CanInt() {
		return cmp.Compare(a.Int(), b.Int())
	}
	a, isRate := x.(float64)
	if b, alsoRate := y.(float64); isRate || alsoRate { // an object without statistics has a rate of 0
		return cmp.Compare(a, b)
	}
	return cmp.Compare(fmt.Sprint(x), fmt.Sprint(y))
}
