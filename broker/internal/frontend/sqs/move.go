package sqs

import (
	"cmp"
	"context"
	"encoding/base64"
	"encoding/json"
	"slices"
	"strings"
	"time"

	"github.com/flotilla-log/flotilla/broker/api"
	"github.com/flotilla-log/flotilla/broker/internal/catalog"
	"github.com/flotilla-log/flotilla/broker/internal/frontend"
	"github.com/flotilla-log/flotilla/proto/record"
)

// A move task sends dead letters back. The broker that was asked to start one carries it out. All brokers know of the
// latest task of each queue by two notes of the queue's topic.
const (
	moveNote   = api.SQSPrefix + "MoveTask"       // the task, as JSON
	cancelNote = api.SQSPrefix + "MoveTaskCancel" // the handle of a task that is to end
)

const (
	// moveReport is how often a task tells how far it is.
	moveReport = 5 * time.Second
	// moveSilence is how long a task may tell nothing before its broker counts as gone.
	moveSilence = 30 * time.Second
	moveLock    = time.Minute
	moveRateMax = 500 // messages per second
	// movePatience is how long a task waits for messages that it cannot get.
	movePatience = 2 * moveLock
)

// The states of a task.
const (
	moveRunning   = "RUNNING"
	moveCompleted = "COMPLETED"
	moveCancelled = "CANCELLED"
	moveFailed    = "FAILED"
)

// moveTask is a task as it is stored, and as clients see it.
type moveTask = catalog.SQSMoveTask

// lastTask is the latest task of a queue; nil: there was none.
func (c *call) lastTask(q *api.QueueDescription) *moveTask {
	var t moveTask
	if json.Unmarshal([]byte(q.Notes[moveNote]), &t) != nil {
		return nil
	}
	if t.Status == moveRunning && c.now.Sub(time.UnixMilli(t.Told)) > moveSilence {
		t.Status = moveFailed
		t.FailureReason = "The task's broker has stopped, or its user's login or rights have ended: start the task again."
	}
	return &t
}

// queueByARN describes the queue of a parameter that is an ARN.
func (c *call) queueByARN(ctx context.Context, arn, parameter string) (api.QueueDescription, error) {
	name := queueOfARN(arn)
	if name == "" {
		return api.QueueDescription{},
			invalidParameter.errorf(
				"You must use this format to specify the %s: arn:<partition>:<service>:<region>:<account-id>:<resource-id>",
				parameter)
	}
	q, err := c.describe(ctx, name)
	if queueDoesNotExist.is(err) {
		err = resourceNotFound.errorf("The resource that you specified for the %s parameter doesn't exist.", parameter)
	}
	return q, err
}

type startMoveRequest struct {
	SourceArn, DestinationArn    string
	MaxNumberOfMessagesPerSecond int
}

type startMoveResult struct{ TaskHandle string }

func (c *call) startMove(ctx context.Context, req *startMoveRequest) (*startMoveResult, error) {
	from, err := c.queueByARN(ctx, req.SourceArn, "SourceArn")
	if err != nil {
		return nil, err
	}
	all, err := c.ListQueues(ctx)
	if err != nil {
		return nil, err
	}
	if !slices.ContainsFunc(all, func(q api.QueueDescription) bool { return redriveTarget(&q) == from.Name }) {
		return nil, invalidParameter.errorf("Source queue must be configured as a Dead Letter Queue.")
	}
	to := ""
	if req.DestinationArn != "" {
		q, err := c.queueByARN(ctx, req.DestinationArn, "DestinationArn")
		if to = q.Name; err != nil {
			return nil, err
		}
	}
	if n := req.MaxNumberOfMessagesPerSecond; n < 0 || n > moveRateMax {
		return nil, invalidValue(n, "MaxNumberOfMessagesPerSecond", "Must be between 1 and 500, if provided.")
	}
	if last := c.lastTask(&from); last != nil && last.Status == moveRunning {
		return nil, invalidParameter.errorf(
			"There is already a task running. Only one active task is allowed for a source queue arn at a given time.")
	}
	n, err := c.CountMessages(ctx, api.QueueRef{Queue: from.Name})
	if err != nil {
		return nil, err
	}
	ends, err := c.ends(ctx, from.Name)
	if err != nil {
		return nil, err
	}
	m := &mover{call: c, from: from.Name, to: to, ends: ends, task: moveTask{
		TaskHandle: base64.RawURLEncoding.EncodeToString([]byte(from.Name + "/" + newID().String())), Status: moveRunning,
		SourceArn: req.SourceArn, DestinationArn: req.DestinationArn,
		MaxNumberOfMessagesPerSecond:      req.MaxNumberOfMessagesPerSecond,
		ApproximateNumberOfMessagesToMove: n.Ready + n.Locked + n.Waiting + n.Later, StartedTimestamp: c.now.UnixMilli(),
	}}
	if err := m.tell(ctx); err != nil {
		return nil, err
	}
	c.background(m.run)
	return &startMoveResult{m.task.TaskHandle}, nil
}

// ends are the offsets that the next messages of a queue will have, by partition.
func (c *call) ends(ctx context.Context, queue string) (map[int32]record.Offset, error) {
	t, err := c.DescribeTopic(ctx, queue)
	ends := map[int32]record.Offset{}
	for _, p := range t.Partitions {
		if p.HighWatermark < 0 {
			return nil, api.Errorf(api.CodeLeaderNotAvailable, "%s/%d has no leader at the moment", queue, p.Partition)
		}
		ends[p.Partition] = p.HighWatermark
	}
	return ends, err
}

type listMovesRequest struct{ SourceArn string }

type listMovesResult struct {
	Results []moveTask `xml:"ListMessageMoveTasksResultEntry"`
}

func (c *call) listMoves(ctx context.Context, req *listMovesRequest) (*listMovesResult, error) {
	q, err := c.queueByARN(ctx, req.SourceArn, "SourceArn")
	if err != nil {
		return nil, err
	}
	out := &listMovesResult{Results: []moveTask{}}
	if t := c.lastTask(&q); t != nil {
		if t.Told = 0; t.Status != moveRunning {
			t.TaskHandle = "" // there is nothing to cancel
		}
		out.Results = append(out.Results, *t)
	}
	return out, nil
}

type cancelMoveRequest struct{ TaskHandle string }

type cancelMoveResult struct{ ApproximateNumberOfMessagesMoved int64 }

func (c *call) cancelMove(ctx context.Context, req *cancelMoveRequest) (*cancelMoveResult, error) {
	b, err := base64.RawURLEncoding.DecodeString(req.TaskHandle)
	name, _, ok := strings.Cut(string(b), "/")
	if err != nil || !ok {
		return nil, invalidParameter.errorf("Value for parameter TaskHandle is invalid.")
	}
	q, err := c.describe(ctx, name)
	if queueDoesNotExist.is(err) {
		return nil, resourceNotFound.errorf("The resource that you specified for the SourceArn parameter doesn't exist.")
	} else if err != nil {
		return nil, err
	}
	t := c.lastTask(&q)
	if t == nil || t.TaskHandle != req.TaskHandle || t.Status != moveRunning {
		return nil, resourceNotFound.errorf("Task does not exist.")
	}
	_, err = c.AlterTopic(ctx, api.AlterTopicRequest{Name: name, Set: map[string]string{cancelNote: req.TaskHandle}})
	return &cancelMoveResult{t.ApproximateNumberOfMessagesMoved}, err
}

// mover carries out a task, with the permissions of whoever has started it.
type mover struct {
	*call
	from, to string // to is empty: to where each message comes from
	task     moveTask
	// ends are those of the queue when the task began. Newer messages stay, or the task would never end while workers
	// reject what it sends. They are held until the task ends or waits, so that they do not come before the rest again.
	ends map[int32]record.Offset
	held []api.Settlement
}

func (m *mover) old(d api.Delivery) bool { return d.Offset < m.ends[d.Partition] }

// done says that the queue is known to have none of the task's messages any more.
func (m *mover) done(ctx context.Context) bool {
	first, err := m.BrowseMessages(ctx, api.BrowseRequest{QueueRef: api.QueueRef{Queue: m.from}, Partition: -1, Max: 1})
	return err == nil && !slices.ContainsFunc(first, m.old)
}

func (m *mover) giveBack(ctx context.Context) {
	for part := range slices.Chunk(m.held, api.MaxReceive) {
		_, _ = m.SettleMessages(ctx, api.QueueRef{Queue: m.from}, part) // else their locks end by themselves
	}
	m.held = nil
}

// tell writes down how far the task is.
func (m *mover) tell(ctx context.Context) error {
	m.task.Told = m.clock().UnixMilli()
	note, err := json.Marshal(m.task)
	if err == nil {
		_, err = m.AlterTopic(ctx, api.AlterTopicRequest{Name: m.from, Set: map[string]string{moveNote: string(note)}})
	}
	return err
}

// run ends with the task, or with ctx. Brokers notice the latter by its silence.
func (m *mover) run(ctx context.Context) {
	rate := cmp.Or(m.task.MaxNumberOfMessagesPerSecond, moveRateMax)
	told, moved := time.Now(), time.Now()
	for m.task.Status == moveRunning && ctx.Err() == nil {
		next := time.Now().Add(time.Second)
		n, got, err := m.some(ctx, max(min(rate/10, batchMax), 1))
		if n > 0 {
			moved = time.Now()
		}
		m.task.ApproximateNumberOfMessagesMoved += int64(n)
		q, _ := m.DescribeQueue(ctx, m.from)
		switch {
		case err != nil && !api.CodeOf(err).Retriable() || queueDoesNotExist.is(err):
			m.task.Status, m.task.FailureReason = moveFailed, toFault(err).code
		case err == nil && n == 0 && m.done(ctx):
			m.task.Status = moveCompleted
		case q.Notes[cancelNote] == m.task.TaskHandle:
			m.task.Status = moveCancelled
		case err == nil && time.Since(moved) > movePatience:
			m.task.Status = moveFailed
			m.task.FailureReason = "Messages are left that are in flight or delayed: start the task again."
		case err == nil && got > 0:
			next = next.Add(time.Duration(n)*time.Second/time.Duration(rate) - time.Second)
		}
		if got == 0 || m.task.Status != moveRunning {
			m.giveBack(ctx)
		}
		if time.Since(told) >= moveReport || m.task.Status != moveRunning {
			_ = m.tell(ctx) // if it fails, the next report or the silence says it
			told = time.Now()
		}
		if m.task.Status == moveRunning {
			frontend.Pause(ctx, time.Until(next))
		}
	}
}

// some moves a few messages. They are sent first, so that one that is sent and not deleted is there twice, and none is
// lost. got is how many it has received.
func (m *mover) some(ctx context.Context, most int) (moved, got int, err error) {
	source := api.QueueRef{Queue: m.from}
	list, err := m.ReceiveMessages(ctx, api.ReceiveRequest{QueueRef: source, Max: most, Lock: moveLock})
	got = len(list)
	for _, d := range list {
		if !m.old(d) {
			m.held = append(m.held, api.Settlement{Token: d.Token, Verb: api.SettleReturn})
			continue
		}
		to, message := m.to, api.Message{Key: d.Key, Value: d.Value}
		for _, h := range d.Headers {
			if h.Key == headerDeadQueue && m.to == "" {
				to = string(h.Value)
			}
			if !strings.HasPrefix(h.Key, deadHeaders) && h.Key != record.DueHeader {
				message.Headers = append(message.Headers, h)
			}
		}
		if err := m.checkDestination(ctx, to); err != nil {
			return moved, got, err
		}
		sent, err := m.SendMessages(ctx, to, []api.Message{message})
		if err == nil {
			err = sent[0].Err
		}
		if err != nil {
			return moved, got, err
		}
		done, err := m.SettleMessages(ctx, source, []api.Settlement{{Token: d.Token, Verb: api.SettleAccept}})
		if err == nil {
			err = done[0]
		}
		if err != nil {
			return moved, got, err
		}
		moved++
	}
	return moved, got, err
}

// checkDestination believes the destination that the task names, but not every one that a message names.
func (m *mover) checkDestination(ctx context.Context, to string) error {
	if m.to != "" {
		return nil
	}
	if to == "" {
		return invalidParameter.errorf("A message does not say which queue it comes from: name a destination.")
	}
	if ok, err := api.MayGoBack(ctx, m, m.from, to); ok || err != nil {
		return err
	}
	return invalidParameter.errorf("A message names a queue whose dead letters do not go here: name a destination.")
}
