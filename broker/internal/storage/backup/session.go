package backup

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"time"

	"github.com/flotilla-log/flotilla/broker/api"
	"github.com/flotilla-log/flotilla/broker/coordinators"
	"github.com/flotilla-log/flotilla/broker/internal/base/panics"
	"github.com/flotilla-log/flotilla/broker/metadata"
	"github.com/flotilla-log/flotilla/broker/replicas"
	"github.com/flotilla-log/flotilla/partition"
	"github.com/flotilla-log/flotilla/partition/transport"
	"github.com/flotilla-log/flotilla/raftlog"
)

const (
	// holdMax bounds the pause of commands. A cut that takes longer is void.
	holdMax = 900 * time.Millisecond
	// sessionIdle is how long pins outlast the last call of the coordinating broker.
	sessionIdle = 30 * time.Second
	// pollWait is how long stepPoll waits for the end of the upload.
	pollWait = time.Second
	// partitionsAtOnce bounds the goroutines of a step.
	partitionsAtOnce = 256
)

// session is a leader's side of an attempt. One goroutine takes its steps, and releases everything when ctx ends.
type session struct {
	*Engine
	attempt string
	ctx     context.Context
	cancel  context.CancelFunc
	steps   chan func()

	sources  []*source
	uploads  panics.WaitGroup
	uploaded chan *uploadResult
	progress meter
	// known has the lists that the coordinator has sent, and done has those of the uploaded logs.
	known, done spool
}

// source is a partition in a session.
type source struct {
	handle  *replicas.Replica
	replica *partition.Replica
	topic   *metadata.Topic
	term    uint64
	pin     raftlog.Pin
	hold    context.Context
	release context.CancelFunc
	cut     raftlog.Checkpoint
	// uncounted is the part of the log's size that the session's progress does not count as done yet.
	uncounted int64
}

// advance counts bytes of the log as done, up to the size that the log had when the upload began.
func (p *source) advance(progress *meter, bytes int64) {
	bytes = min(bytes, p.uncounted)
	p.uncounted -= bytes
	progress.add(bytes, 0)
}

func (p *source) hasRecords() bool { return p.topic.Kind == metadata.KindData }

// sessionFor finds the session of a request. stepPin begins one, and ends the one before.
func (e *Engine) sessionFor(req request) (*session, error) {
	e.mu.Lock()
	defer e.mu.Unlock()
	if req.Step == stepPin && e.route.Context.Err() == nil {
		if e.session != nil {
			e.session.cancel()
		}
		s := &session{Engine: e, attempt: req.Attempt, steps: make(chan func()), uploaded: make(chan *uploadResult, 1)}
		s.known.dir, s.done.dir = e.cfg.TempDir, e.cfg.TempDir
		s.ctx, s.cancel = context.WithCancel(e.route.Context)
		e.session = s
		e.route.Go(func() { _ = e.route.Contain("backup", s.run) })
	}
	if e.session == nil || e.session.attempt != req.Attempt {
		return nil, api.Errorf(api.CodeLeaderNotAvailable, "the broker has restarted or begun another cut")
	}
	return e.session, nil
}

func (s *session) run() {
	defer s.close()
	for {
		select {
		case take := <-s.steps:
			take()
		case <-time.After(sessionIdle):
			return
		case <-s.ctx.Done():
			return
		}
	}
}

// close cancels the upload first: nothing that is read without a pin may reach a manifest.
func (s *session) close() {
	s.cancel()
	for _, p := range s.sources {
		p.pin.Release()
	}
	s.uploads.Wait()
	s.sources = nil
	s.known.close()
	s.done.close()
}

// ask has the session's goroutine take a step.
func (s *session) ask(ctx context.Context, req request) (reply, error) {
	if req.Step == stepEnd {
		s.cancel()
		return reply{}, nil
	}
	var rep reply
	done := make(chan error, 1)
	take := func() { done <- s.take(ctx, req, &rep) }
	for steps := s.steps; ; steps = nil {
		select {
		case steps <- take:
		case err := <-done:
			return rep, err
		case <-s.ctx.Done():
			return reply{}, errors.New("the cut has expired")
		}
	}
}

func (s *session) take(ctx context.Context, req request, rep *reply) (err error) {
	switch req.Step {
	case stepPin:
		return s.pin(req.Groups)
	case stepHold:
		for _, p := range s.sources {
			p.hold, p.release = context.WithTimeout(s.ctx, holdMax)
			p.replica.HoldCommands(p.hold.Done())
		}
	case stepCutData:
		return s.cut(true)
	case stepCutServices:
		if err := s.listCommitting(rep); err != nil {
			return err
		}
		return s.cut(false)
	case stepConfirm:
		return s.eachSource(func(p *source) error { return p.replica.ConfirmLeader(ctx, p.term) })
	case stepPutPage:
		return s.known.addPage(req.Offset, req.Page)
	case stepUpload:
		req.Known.attach(req.Places, &s.known)
		upload := func() { s.uploaded <- s.upload(req.Known).export(&s.done, req.Paged) }
		s.uploads.Go(func() { panics.Cleanup(upload, s.cancel) })
	case stepGetPage:
		rep.Page, err = s.done.page(req.Offset, req.PageBytes)
		return err
	case stepPoll:
		select {
		case rep.Upload = <-s.uploaded:
		case <-time.After(pollWait):
		case <-s.ctx.Done():
		}
		now := s.progress.read()
		rep.DoneBytes, rep.TotalBytes = now.DoneBytes, now.TotalBytes
	default:
		return fmt.Errorf("unknown step %q", req.Step)
	}
	return nil
}

func (s *session) eachSource(f func(*source) error) error {
	var g panics.Group
	g.SetLimit(partitionsAtOnce)
	for _, p := range s.sources {
		g.Go(func() error { return f(p) })
	}
	return g.Wait()
}

func (s *session) pin(groups []transport.GroupID) (err error) {
	for _, g := range groups {
		p := &source{handle: s.route.Replicas().ByGroup(g)}
		if p.handle != nil {
			p.replica = p.handle.Open()
		}
		if p.replica == nil {
			return errors.New("a partition has moved or is not open yet")
		}
		p.topic, _ = p.handle.Assigned()
		if p.term, err = p.replica.Serving(); err != nil {
			return err
		}
		if p.pin, err = p.replica.Pin(); err != nil {
			return err
		}
		s.sources = append(s.sources, p)
	}
	return nil
}

// cut takes the state of the partitions with records, or of those without, and releases their commands.
func (s *session) cut(records bool) error {
	return s.eachSource(func(p *source) (err error) {
		if p.hasRecords() != records {
			return nil
		}
		defer p.release()
		if p.cut, err = p.replica.Cut(p.hold); p.hold.Err() != nil {
			return fmt.Errorf("%s: the cut took longer than %v", p.handle.Name(), holdMax)
		}
		return err
	})
}

func (s *session) listCommitting(rep *reply) error {
	rep.Committing = map[int64]uint64{}
	for _, p := range s.sources {
		if p.topic.Name != coordinators.Topic {
			continue
		}
		pair := coordinators.Of(p.handle)
		if pair == nil {
			return fmt.Errorf("%s: the coordinator is starting", p.handle.Name())
		}
		maps.Copy(rep.Committing, pair.Transactions.Committing())
	}
	return nil
}
