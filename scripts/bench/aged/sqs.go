package main

import (
	"context"
	"errors"
	"fmt"
	"strconv"
)

const sqsQueues, sqsInFlight, sqsBatch, sqsBytes = 2000, 120_000, 10, 200

type sqsMessage struct{ Body, ReceiptHandle string }

// receiveSQS makes one long poll, and counts its messages.
func (t *trial) receiveSQS(ctx context.Context, y *tally, queue string, hiddenSeconds int) ([]sqsMessage, error) {
	var out struct{ Messages []sqsMessage }
	err := t.aws(ctx, "sqs", "ReceiveMessage", object{"QueueUrl": queue, "WaitTimeSeconds": 20,
		"MaxNumberOfMessages": sqsBatch, "VisibilityTimeout": hiddenSeconds}, &out)
	for _, m := range out.Messages {
		number, err := numberOf(m.Body)
		if err != nil {
			y.violate(err)
		}
		y.add(number, noKey)
	}
	return out.Messages, err
}

// inSQSBatch sends a batch request, and fails if any entry does.
func (t *trial) inSQSBatch(ctx context.Context, action, queue, field string, values []string) error {
	var entries []object
	for i, value := range values {
		entries = append(entries, object{"Id": strconv.Itoa(i), field: value})
	}
	var out struct{ Failed []object }
	err := t.aws(ctx, "sqs", action, object{"QueueUrl": queue, "Entries": entries}, &out)
	if len(out.Failed) > 0 {
		return fmt.Errorf("%s: %v", action, out.Failed[0])
	}
	return err
}

// polledQueues gives each queue a long poll, and sends it a message before a kill and another during it.
func (t *trial) polledQueues(ctx context.Context) error {
	queues := t.scaled(sqsQueues)
	y, name := newTally(2*queues), func(i int) string { return fmt.Sprint("queue-", i%queues) }
	err := t.timed("Creation", func() error {
		return each(queues, 32, func(i int) error {
			return t.aws(ctx, "sqs", "CreateQueue", object{"QueueName": name(i)}, nil)
		})
	})
	if err != nil {
		return err
	}
	for i := range queues {
		y.keep(ctx, func(ctx context.Context) (err error) {
			for err == nil {
				var messages []sqsMessage
				messages, err = t.receiveSQS(ctx, y, name(i), 30)
				for _, m := range messages {
					err = t.inSQSBatch(ctx, "DeleteMessageBatch", name(i), "ReceiptHandle", []string{m.ReceiptHandle})
				}
			}
			return err
		})
	}
	return t.inTwoRounds(ctx, y, name(0), func(number int) error {
		return t.inSQSBatch(ctx, "SendMessageBatch", name(number), "MessageBody", []string{numbered(number, sqsBytes)})
	})
}

// inFlight receives all messages of a queue, and deletes them after a kill. None may become visible in between.
func (t *trial) inFlight(ctx context.Context) error {
	const queue = "jobs"
	batches := t.scaled(sqsInFlight / sqsBatch)
	y, handles := newTally(batches*sqsBatch), make([][]string, batches)
	if err := t.aws(ctx, "sqs", "CreateQueue", object{"QueueName": queue}, nil); err != nil {
		return err
	}
	err := each(batches, 32, func(batch int) error {
		bodies := make([]string, sqsBatch)
		for i := range bodies {
			bodies[i] = numbered(batch*sqsBatch+i, sqsBytes)
		}
		return t.inSQSBatch(ctx, "SendMessageBatch", queue, "MessageBody", bodies)
	})
	if err != nil {
		return err
	}
	err = t.timed("Receiving", func() error {
		return each(batches, 32, func(batch int) error {
			messages, err := t.receiveSQS(ctx, y, queue, 3600)
			if err == nil && len(messages) != sqsBatch {
				err = fmt.Errorf("receive %d has got %d messages", batch, len(messages))
			}
			for _, m := range messages {
				handles[batch] = append(handles[batch], m.ReceiptHandle)
			}
			return err
		})
	})
	if err != nil {
		return err
	}
	y.keep(ctx, func(ctx context.Context) error {
		messages, err := t.receiveSQS(ctx, y, queue, 3600)
		if len(messages) > 0 {
			y.violate(errors.New("a message in flight has become visible"))
		}
		return errors.Join(err, errors.New("no messages"))
	})
	if err := t.killLeader(ctx, queue); err != nil {
		return err
	}
	err = t.timed("Deleting", func() error {
		return each(batches, 32, func(batch int) error {
			return t.inSQSBatch(ctx, "DeleteMessageBatch", queue, "ReceiptHandle", handles[batch])
		})
	})
	if err != nil {
		return err
	}
	var left struct{ Attributes map[string]string }
	err = t.aws(ctx, "sqs", "GetQueueAttributes", object{"QueueUrl": queue, "AttributeNames": []string{"All"}}, &left)
	if n := left.Attributes["ApproximateNumberOfMessagesNotVisible"]; err == nil && n != "0" {
		err = fmt.Errorf("%s messages are still in flight", n)
	}
	return errors.Join(err, t.noteDelivered(ctx, y))
}
