package keyservice

import (
	"context"

	"github.com/flotilla-log/flotilla/broker/api"
	"github.com/flotilla-log/flotilla/broker/internal/base/memlimit"
	"github.com/flotilla-log/flotilla/broker/internal/keys"
	"github.com/flotilla-log/flotilla/partition"
)

// ReadKey implements keys.Operations.
func (s *Service) ReadKey(ctx context.Context, req keys.ReadRequest) (page keys.Page, err error) {
	if req.From < 0 || req.MaxRecords < 0 {
		return page, invalid("the offset and the number of records must not be negative")
	}
	ctx, cancel := context.WithTimeout(ctx, s.route.AppendTimeout)
	defer cancel()
	_, at, err := s.locate(ctx, req.Ref)
	if err != nil {
		return page, err
	}
	gate := memlimit.GateOf(ctx)
	err = s.retry(ctx, at, func() (err error) {
		if !gate.Enter(ctx, s.route.CallTimeout) {
			return api.Errorf(api.CodeThrottled, "the broker has no memory for the response: try again shortly")
		}
		defer func() { gate.Leave(int64(page.QuotaBytes())) }()
		page, err = askLeader(ctx, s.route, at, methodRead, s.readHere, readCall{at, req.History, req.From, req.MaxRecords})
		return err
	})
	return page, err
}

func (s *Service) readHere(ctx context.Context, c readCall) (keys.Page, error) {
	ctx, cancel := s.route.Deadline(ctx)
	defer cancel()
	r, err := s.replica(ctx, c.location)
	if err != nil {
		return keys.Page{}, err
	}
	var res partition.KeyResult
	if c.history {
		res, err = r.ReadByKey(ctx,
			partition.KeyRequest{Key: c.key, From: c.from, MaxRecords: c.maxRecords, MaxBytes: keys.PageBytes})
	} else {
		res, err = r.LatestByKey(ctx, c.key)
	}
	if err != nil {
		return keys.Page{}, s.coded(err, c.tp)
	}
	return keys.Page{Partition: c.tp.Partition, Records: res.Records, Next: res.Next, More: res.More,
		Pending: res.Pending, LogStart: res.LogStart}, nil
}
