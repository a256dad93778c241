package httpapi

import (
	"encoding/base64"
	"errors"
	"fmt"
	"math"
	"net/http"
	"strconv"
	"strings"

	"github.com/flotilla-log/flotilla/broker/api"
	"github.com/flotilla-log/flotilla/broker/internal/keys"
	"github.com/flotilla-log/flotilla/broker/internal/ops/anywhere"
	"github.com/flotilla-log/flotilla/proto/record"
)

// keyRef reads the key in the path. Its errors go to queryErr.
func (q *request) keyRef() keys.Ref {
	ref := keys.Ref{Topic: q.PathValue("topic"), Key: []byte(q.PathValue("key"))}
	if p := q.number("partition", -1, 0, math.MaxInt32); p >= 0 {
		ref.Partition = new(int32(p))
	}
	if q.choice("key_encoding", "text", "base64url") == "base64url" {
		var err error
		if ref.Key, err = base64.RawURLEncoding.DecodeString(strings.TrimRight(q.PathValue("key"), "=")); err != nil {
			q.queryErr = invalid("key", "is not in base64url: %v", err)
		}
	}
	return ref
}

// entityTag is the ETag of a key with this last offset.
func entityTag(last record.Offset) string { return fmt.Sprintf(`"%d"`, last) }

// readKey holds the memory of a page until it is sent. encode returns the body, or nil if there is none.
func (q *request) readKey(req keys.ReadRequest, encode func(keys.Page, encoding) ([]byte, error)) error {
	shown := q.encoding()
	if q.queryErr != nil {
		return q.queryErr
	}
	ctx, cancel := q.waiting()
	defer cancel()
	ctx, memory := q.server.front.Deliveries.BeginEncoded(ctx, keys.PageBytes)
	defer memory.Close()
	page, err := keys.Read(ctx, q.broker, req)
	if err != nil {
		return err
	}
	body, err := encode(page, shown)
	if body != nil {
		q.deliver(memory, body)
	}
	return err
}

func (q *request) latestOfKey() error {
	return q.readKey(keys.ReadRequest{Ref: q.keyRef()}, func(page keys.Page, shown encoding) ([]byte, error) {
		if len(page.Records) == 0 {
			p := refuse(http.StatusNotFound, "the key has no record")
			p.code = "KEY_NOT_FOUND"
			return nil, p
		}
		r := &page.Records[0]
		q.w.Header().Set("ETag", entityTag(r.Offset))
		if known := q.headerList("If-None-Match"); known == "*" || strings.Contains(known, entityTag(r.Offset)) {
			q.w.WriteHeader(http.StatusNotModified)
			return nil, nil
		}
		return append(shown.appendRecord([]byte{'{'}, page.Partition, r), "}\n"...), nil
	})
}

func (q *request) historyOfKey() error {
	q.splitPosition()
	req := keys.ReadRequest{Ref: q.keyRef(), History: true, From: record.Offset(q.number("offset", 0, 0, math.MaxInt64)),
		MaxRecords: int(q.number("max", pollRecords, 1, keys.RecordsMax))}
	return q.readKey(req, func(page keys.Page, shown encoding) ([]byte, error) {
		b := []byte(`{"records":[`)
		for i := range page.Records {
			b = append(shown.appendRecord(append(comma(b), '{'), page.Partition, &page.Records[i]), '}')
		}
		return fmt.Appendf(b, `],"next_offset":%d,"more":%t,"pending":%t,"start_offset":%d}`+"\n",
			page.Next, page.More, page.Pending, page.LogStart), nil
	})
}

func (q *request) headerList(name string) string { return strings.Join(q.Header.Values(name), ",") }

// parseCondition returns the last offset that the headers If-Match and If-None-Match expect.
func parseCondition(match, noneMatch string) (record.Offset, error) {
	switch {
	case match == "" && noneMatch == "":
		return 0, refuse(http.StatusPreconditionRequired,
			`send If-Match with the key's last offset, or "If-None-Match: *" for a key without records`)
	case match == "" && noneMatch == "*":
		return keys.NoOffset, nil
	case noneMatch != "":
		return 0, invalid("If-None-Match", "must be *, and cannot be combined with If-Match")
	}
	last, err := strconv.ParseInt(strings.Trim(match, `"`), 10, 64)
	if err != nil || last < -1 {
		return 0, invalid("If-Match", `must be one offset, such as "41"`)
	}
	return record.Offset(last), nil
}

// checkUnconditional refuses a write whose condition would be ignored.
func (q *request) checkUnconditional() error {
	for _, name := range []string{"If-Match", "If-None-Match"} {
		if q.call.usage == api.UsesProduce && q.call.name != appendCall && q.Header[name] != nil {
			return invalid(name, "applies only to /v1/topics/{topic}/keys/{key}/records")
		}
	}
	return nil
}

func (q *request) appendToKey() error {
	last, err := parseCondition(q.headerList("If-Match"), q.headerList("If-None-Match"))
	if err != nil {
		return err
	}
	req := keys.AppendRequest{Ref: q.keyRef(), Last: &last, ID: strings.Trim(q.headerList("Idempotency-Key"), `"`)}
	valuesOnly, now := q.valuesOnly(), q.server.host.Now().UnixMilli()
	var starts []int
	var warnings produceWarnings
	text, err := q.items(bodyBytesMax, keys.RecordsMax, func(it *item) (err error) {
		r := record.Record{Value: it.raw, Timestamp: now}
		if !valuesOnly {
			f := it.fields(keyRecordFields)
			r = f.content()
			r.Timestamp = q.recordTime(&f, now, &warnings)
			err = f.err
		}
		req.Records, starts = append(req.Records, r), append(starts, it.at)
		return err
	})
	if err != nil {
		return err
	}
	res, err := keys.Append(q.ctx, q.broker, req)
	if err != nil {
		return q.appendProblem(err, text, starts)
	}
	q.w.Header().Set("ETag", entityTag(res.Last))
	report := object{"partition": res.Partition, "last_offset": res.Last, "duplicate": res.Duplicate}
	warnings.addTo(report, q)
	return q.reply(http.StatusOK, report)
}

func (q *request) appendProblem(err error, text []byte, starts []int) *problem {
	p, culprit := recordProblem(err)
	p.more["outcome"] = "failed"
	switch e, ok := errors.AsType[*api.Error](err); {
	case anywhere.OutcomeUnknown(err):
		p.more["outcome"] = "unknown"
	case ok && e.Code == api.CodeKeyConflict:
		p.more["last_offset"] = e.LastOffset
		if e.LastOffset != keys.NoOffset {
			q.w.Header().Set("ETag", entityTag(e.LastOffset))
		}
	case culprit >= 0 && culprit < len(starts):
		return p.of(text, culprit, starts[culprit])
	}
	return p
}
