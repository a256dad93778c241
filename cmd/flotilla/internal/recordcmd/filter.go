package recordcmd

import (
	"context"
	"errors"
	"io"
	"strings"
	"sync"
	"time"

	"github.com/flotilla-log/flotilla/client"
	"github.com/flotilla-log/flotilla/cmd/flotilla/internal/cli"
	"github.com/flotilla-log/flotilla/proto/record"
	"github.com/flotilla-log/flotilla/proto/record/search"
	"github.com/flotilla-log/flotilla/proto/schema"
	"github.com/flotilla-log/flotilla/proto/schema/schemaid"
)

// filtersMax is how often --filter may be given.
const filtersMax = 16

const filterHelp = `--filter prints only matching records, like the search in the console. If it is repeated, a record
must match all filters. Matching is case-sensitive, and sees keys and values that have a schema as
--readable prints them.

  text               the key, the value or a header contains the text
  key:text           the key contains the text
  value:text         the value contains the text
  header:name=text   that header contains the text
  .items[0].id=text  the value is JSON, and has exactly that at the path

--count counts matches, but --from last:N counts all records. A group also commits the records that
it skips, so search with a group of your own, or with none.`

func parseFilters(texts []string) ([]search.Filter, error) {
	if len(texts) > filtersMax {
		return nil, cli.UsageErrorf("--filter is given %d times: the limit is %d", len(texts), filtersMax)
	}
	filters := make([]search.Filter, len(texts))
	for i, text := range texts {
		if strings.TrimSpace(text) == "" {
			return nil, cli.UsageErrorf("--filter has only white space, and would match every record")
		}
		var err error
		if filters[i], err = search.Parse(text); err != nil {
			return nil, cli.WrapOption("--filter", err)
		}
	}
	return filters, nil
}

// recordFilter selects the records that consume prints. It has a decoder of its own, so that the output format does
// not change what matches.
type recordFilter struct {
	matcher *search.Matcher
	decoder *schemaDecoder
	short   *shortfall
	warned  bool
}

// missingPathWait is the time from the first record after which a read without an end reports a missing path.
const missingPathWait = 3 * time.Second

// filterWith makes Pump skip the records that fail a filter. Call end after Pump, to report paths that no record had.
func filterWith(
	ctx context.Context, admin *client.Admin, out *RecordWriter, filters []search.Filter, o ConsumeOptions,
) (end func()) {
	if len(filters) == 0 {
		return func() {}
	}
	matcher := search.NewMatcher(filters...)
	f := &recordFilter{matcher: matcher, short: o.short, decoder: &schemaDecoder{
		admin: admin, requested: true, readable: true, stderr: io.Discard, cache: map[scopedID]cachedSchema{},
	}}
	report := sync.OnceFunc(func() { o.short.print(matcher.Warnings()) })
	var timer *time.Timer
	out.matches = func(r *client.Record) (bool, error) {
		matches, err := f.matches(ctx, FromClient(r))
		if timer == nil && !o.UntilEnd {
			timer = time.AfterFunc(missingPathWait, report)
		}
		return matches, err
	}
	return func() {
		if timer != nil {
			timer.Stop()
		}
		report()
	}
}

func (f *recordFilter) matches(ctx context.Context, c *Consumed) (_ bool, err error) {
	var r record.Record
	if r.Key, err = f.searchable(ctx, c, c.Key, schemaid.KeyHeader); err != nil {
		return false, err
	}
	if r.Value, err = f.searchable(ctx, c, c.Value, schemaid.ValueHeader); err != nil {
		return false, err
	}
	r.Headers = c.Headers
	return f.matcher.Match(&r, f.plainValue(ctx, c)), nil
}

// plainValue returns an Avro value without the names of its union branches, if a filter needs that. Otherwise it
// returns nil. searchable has already handled the errors.
func (f *recordFilter) plainValue(ctx context.Context, c *Consumed) []byte {
	if !f.matcher.HasPath() || c.Value == nil || len(c.Value) > search.DecodedBytesMax {
		return nil
	}
	id, frame, ok := schemaOf(c, c.Value, schemaid.ValueHeader)
	if !ok {
		return nil
	}
	s := f.decoder.lookUp(ctx, id)
	if s.err != nil || s.Type() != schema.Avro {
		return nil
	}
	payload := c.Value
	if id.version == 0 {
		payload, _, _ = frame.Payload(false)
	}
	plain, _ := s.ToPlainJSON(payload, nil)
	return plain
}

// searchable returns a key or value as JSON if the user may read its schema, and otherwise as it is stored. An
// unavailable registry is an error, because matches would be missed.
func (f *recordFilter) searchable(ctx context.Context, c *Consumed, data []byte, headerKey string) ([]byte, error) {
	if len(data) > search.DecodedBytesMax {
		return data, nil
	}
	part, err := f.decoder.decode(ctx, c, data, headerKey)
	if !errors.Is(err, client.CodeClusterNotAuthorized) {
		return part.or(data), err
	}
	if !f.warned {
		f.warned = true
		f.short.print(Warnings{"records whose schema you may not read are searched as stored: " + err.Error()})
	}
	return data, nil
}

// selected returns the records to print, which are at most wanted unless that is 0. read has the records up to the last
// of these if wanted is reached, and otherwise all.
func (o *RecordWriter) selected(records []*client.Record, wanted int64) (matches, read []*client.Record, _ error) {
	if o.matches == nil {
		if wanted > 0 && int64(len(records)) > wanted {
			records = records[:wanted]
		}
		return records, records, nil
	}
	for i, r := range records {
		ok, err := o.matches(r)
		if err != nil {
			return nil, nil, err
		}
		if !ok {
			continue
		}
		matches = append(matches, r)
		if int64(len(matches)) == wanted {
			return matches, records[:i+1], nil
		}
	}
	return matches, records, nil
}
