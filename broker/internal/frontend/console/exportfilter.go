package console

import (
	"cmp"
	"context"
	"strings"
	"time"

	"github.com/flotilla-log/flotilla/broker/api"
	"github.com/flotilla-log/flotilla/proto/record"
	"github.com/flotilla-log/flotilla/proto/record/search"
)

// exportFilter selects the records of an export as the Records page does. A nil filter selects all.
type exportFilter struct {
	matcher *search.Matcher
	decoder *schemaDecoder
	until   time.Time // the end of the current chunk's time
}

func newExportFilter(q *request, topic string) (*exportFilter, error) {
	text := strings.TrimSpace(q.FormValue("find"))
	if text == "" {
		return nil, nil
	}
	filter, err := search.Parse(text)
	if err != nil {
		return nil, api.Errorf(api.CodeInvalidRequest, "%v", err)
	}
	f := &exportFilter{matcher: search.NewMatcher(filter), decoder: newSchemaDecoder(q, topic)}
	f.decoder.plain, f.decoder.evicts = f.matcher.HasPath(), true
	return f, nil
}

// beginChunk gives a chunk half the time that the decoder may wait, so that its last lookup can still finish.
func (f *exportFilter) beginChunk(ctx context.Context) {
	if f != nil {
		f.decoder.ctx, f.decoder.waited = ctx, 0
		f.until = time.Now().Add(lookupTime / 2)
	}
}

func (f *exportFilter) endsChunk() bool { return f != nil && time.Now().After(f.until) }

// matches fails if a schema is unavailable, because the file would lack matches.
func (f *exportFilter) matches(r record.Record) (bool, error) {
	if f == nil {
		return true, nil
	}
	key, value := f.decoder.record(&r)
	r.Key, r.Value = key.data, value.data
	return f.matcher.Match(&r, value.plain), cmp.Or(f.decoder.unavailable, f.decoder.ctx.Err())
}

// warnings names the filter's path if none of the records so far had it.
func (f *exportFilter) warnings() []string {
	if f == nil {
		return nil
	}
	return missingPaths(f.matcher)
}
