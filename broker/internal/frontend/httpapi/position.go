package httpapi

import (
	"strconv"
	"strings"

	"github.com/flotilla-log/flotilla/proto/units"
)

// splitPosition turns the query offset=2@5 into partition=2&offset=5.
func (q *request) splitPosition() {
	text := q.query.Get("offset")
	if !strings.Contains(text, "@") || q.queryErr != nil {
		return
	}
	partition, offset, err := units.ParsePosition(text)
	named := strconv.Itoa(int(partition))
	switch {
	case err != nil:
		q.queryErr = invalid("offset", "%v", err)
	case q.query.Has("partition") && q.query.Get("partition") != named:
		q.queryErr = invalid("offset", "names partition %s, which differs from the parameter partition", named)
	default:
		q.query.Set("partition", named)
		q.query.Set("offset", strconv.FormatInt(offset, 10))
	}
}
