package fetcher

import (
	"context"
	"errors"
	"fmt"
	"io"
	"strings"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/flotilla-log/flotilla/proto/record"
)

// scriptedSource describes the request, and answers with the high watermarks of some topics.
type scriptedSource struct {
	asked     string
	session   int32
	ends      map[string]int64
	code      int16
	throttled bool
	err       error
}

func (s *scriptedSource) Request(_ context.Context, r kmsg.Request) (kmsg.Response, error) {
	req := r.(*kmsg.FetchRequest)
	s.asked = fmt.Sprintf("%d/%d", req.SessionID, req.SessionEpoch)
	for _, t := range req.Topics {
		s.asked += " +" + t.Topic
	}
	for _, t := range req.ForgottenTopics {
		s.asked += " -" + t.Topic
	}
	resp := &kmsg.FetchResponse{SessionID: s.session, ErrorCode: s.code}
	if s.throttled {
		resp.ThrottleMillis = 100
	}
	for topic, end := range s.ends {
		resp.Topics = append(resp.Topics, kmsg.FetchResponseTopic{Topic: topic,
			Partitions: []kmsg.FetchResponseTopicPartition{{HighWatermark: end}}})
	}
	return resp, s.err
}

func TestFetchSession(t *testing.T) {
	at := func(topic string, offset record.Offset) position { return position{location{topic: topic}, offset} }
	both, all := []position{at("a", 1), at("b", 2)}, map[string]int64{"a": 1, "b": 2}
	recreated := at("b", 2)
	recreated.id[0] = 1
	var session fetchSession
	for _, step := range []struct {
		why           string
		positions     []position
		source        scriptedSource
		asked, chunks string
	}{
		{"declined", both, scriptedSource{ends: all}, "0/0 +a +b", "1 2"},
		{"created", both, scriptedSource{session: 7, ends: all}, "0/0 +a +b", "1 2"},
		{"idle", both, scriptedSource{session: 7}, "7/1", "1 2"},
		{"news", both, scriptedSource{session: 7, ends: map[string]int64{"a": 5}}, "7/2", "5 2"},
		{"advanced", []position{at("a", 5), at("b", 2)}, scriptedSource{session: 7}, "7/3 +a", "5 2"},
		{"left out", both[1:], scriptedSource{session: 7}, "7/4 -a", "2"},
		{"added without an answer", both, scriptedSource{session: 7}, "7/5 +a", "unanswered 2"},
		{"throttled", both, scriptedSource{session: 7, throttled: true}, "7/6", "unanswered unanswered"},
		{"evicted", both, scriptedSource{code: kerr.FetchSessionIDNotFound.Code}, "7/7", "unanswered unanswered"},
		{"created again", both, scriptedSource{session: 8, ends: all}, "7/0 +a +b", "1 2"},
		{"response lost", both, scriptedSource{err: io.EOF}, "8/1", "failed failed"},
		{"after that", both, scriptedSource{session: 9, ends: all}, "8/0 +a +b", "1 2"},
		{"topic recreated", []position{both[0], recreated}, scriptedSource{session: 3, ends: all}, "9/0 +a +b", "1 2"},
	} {
		var got []string
		for _, c := range new(link).fetch(t.Context(), &step.source, &session, kmsg.NewPtrFetchRequest(), step.positions) {
			switch {
			case errors.Is(c.err, errUnanswered):
				got = append(got, "unanswered")
			case c.err != nil:
				got = append(got, "failed")
			default:
				got = append(got, fmt.Sprint(c.end))
			}
		}
		if chunks := strings.Join(got, " "); step.source.asked != step.asked || chunks != step.chunks {
			t.Errorf("%s: asked %q and got %q, want %q and %q", step.why, step.source.asked, chunks, step.asked, step.chunks)
		}
	}
}

func TestIdleCopierSleepsAndItsLagStaysCurrent(t *testing.T) {
	p, began := &poller{news: make(chan struct{}, 1)}, time.Now()
	s := p.subscribe(position{offset: 5}, newProgress(time.Time{}))
	mirrorEnd, polls := record.Offset(4), time.Duration(0)
	poll := func(start record.Offset) (woken bool) {
		polls++
		p.deliver([]*subscription{s}, []chunk{{sample: sample{began.Add(polls * pollWait), 5}, start: start}})
		select {
		case c := <-s.chunks:
			s.progress.fetched(c.sample, mirrorEnd)
			p.release(s, c)
			return true
		default:
			return false
		}
	}
	if first, second := poll(0), poll(0); !first || !second {
		t.Error("a copier whose last append has not committed was not woken")
	}
	mirrorEnd = 5
	wakes := 0
	for range 2 * idleWake / pollWait {
		if poll(0) {
			wakes++
		}
		if status := s.progress.status(5, began.Add(polls*pollWait)); status.Lag != 0 {
			t.Fatalf("an idle mirror has %+v", status)
		}
	}
	if wakes != 2 || !poll(3) {
		t.Errorf("an idle copier was woken %d times, or not for a new log start", wakes)
	}
}
