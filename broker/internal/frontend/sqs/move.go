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
	"github.com/flotilla-log/flotilla/broker/internal/admin/queueadmin"
	"github.com/flotilla-log/flotilla/broker/internal/catalog"
	"github.com/flotilla-log/flotilla/broker/internal/server"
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
	// moveCancelWait is how long a cancellation waits for the task's count. A task looks for it every second.
	moveCancelWait = 2500 * time.Millisecond
	moveRateMax    = 500 // messages per second
	// movePatience is how long a task waits for messages that it cannot get.
	movePatience = 2 * queueadmin.Lock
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
	if q.Topic != "" {
		err = invalidParameter.errorf("The %s names a subscription to the topic %s, which message move tasks cannot use.",
			parameter, q.Topic)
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
		if q.Order != from.Order {
			return nil, invalidParameter.errorf("The source and destination queues must both be FIFO or both be standard.")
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
	redrive, err := queueadmin.NewRedrive(ctx, c.queues,
		queueadmin.RedriveRequest{From: api.QueueRef{Queue: from.Name}, To: to})
	if err != nil {
		return nil, err
	}
	m := &mover{call: c, from: from.Name, redrive: redrive, task: moveTask{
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
	if err != nil {
		return nil, err
	}
	return &cancelMoveResult{c.awaitEnd(ctx, name, t).ApproximateNumberOfMessagesMoved}, nil
}

// awaitEnd returns the last report of a task that was cancelled, or its latest one after moveCancelWait.
func (c *call) awaitEnd(ctx context.Context, queue string, t *moveTask) *moveTask {
	ctx, cancel := context.WithTimeout(ctx, moveCancelWait)
	defer cancel()
	for t.Status == moveRunning && ctx.Err() == nil {
		server.Pause(ctx, moveCancelWait/50)
		q, _ := c.DescribeQueue(ctx, queue) // after an error it has no task
		if latest := c.lastTask(&q); latest != nil && latest.TaskHandle == t.TaskHandle {
			t = latest
		}
	}
	return t
}

// mover carries out a task, with the permissions of whoever has started it.
type mover struct {
	*call
	from    string
	task    moveTask
	redrive *queueadmin.Redrive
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
	var failure error // of the last step
	for m.task.Status == moveRunning && ctx.Err() == nil {
		next := time.Now().Add(time.Second)
		step, err := m.redrive.Step(ctx, max(min(rate/10, batchMax), 1))
		failure = err
		n, got := step.Moved, step.Received
		if n > 0 {
			moved = time.Now()
		}
		m.task.ApproximateNumberOfMessagesMoved += int64(n)
		q, _ := m.DescribeQueue(ctx, m.from)
		switch {
		case err != nil && (!api.CodeOf(err).Retriable() || queueDoesNotExist.is(err) || time.Since(moved) > movePatience):
			m.task.Status, m.task.FailureReason = moveFailed, toFault(err).code
		case step.Done:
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
			_ = m.redrive.Unlock(ctx) // if it fails, the locks expire
		}
		if time.Since(told) >= moveReport || m.task.Status != moveRunning {
			_ = m.tell(ctx) // if it fails, the next report or the silence says it
			told = time.Now()
		}
		if m.task.Status == moveRunning {
			server.Pause(ctx, time.Until(next))
		}
	}
	m.audit(ctx, failure)
}

func (m *mover) audit(ctx context.Context, failure error) {
	if failure == nil && m.task.Status != moveCompleted {
		failure = api.Errorf(api.CodePolicyViolation, "the task has ended before it moved all messages")
	}
	m.redrive.Audit(ctx, m.queues.(api.Broker), int(m.task.ApproximateNumberOfMessagesMoved), failure)
}
