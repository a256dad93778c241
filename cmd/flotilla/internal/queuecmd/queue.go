package queuecmd

import (
	"bytes"
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"math"
	"os"
	"os/exec"
	"slices"
	"strconv"
	"sync"
	"syscall"
	"time"

	"github.com/spf13/cobra"

	"github.com/flotilla-log/flotilla/client"
	"github.com/flotilla-log/flotilla/cmd/flotilla/internal/cli"
	"github.com/flotilla-log/flotilla/cmd/flotilla/internal/recordcmd"
	"github.com/flotilla-log/flotilla/cmd/flotilla/internal/topiccmd"
	"github.com/flotilla-log/flotilla/proto/record"
	"github.com/flotilla-log/flotilla/proto/topicname"
)

func QueueCommand(a *cli.App) *cobra.Command {
	return cli.GroupOf(&cobra.Command{
		Use:   "queue",
		Short: "Manage queues, and send and receive messages",
		Long: `A queue is a topic whose records are delivered as messages, each to one worker at a time. A message
that is not acknowledged in time is redelivered.

Topic commands also work on queues: 'flotilla topic alter' changes settings, and 'flotilla consume'
reads all retained messages, including acknowledged ones.

QUEUE can be the name that an AMQP, STOMP or JMS application uses, such as billing:eu. Outside the
default virtual host, write NAME@vhost:VHOST.`,
		Example: `  flotilla queue create mails
  echo '{"to":"ada"}' | flotilla queue send mails
  flotilla queue receive mails -- ./send-mail`,
	}, queueCreateCommand(a), queueSendCommand(a), queueReceiveCommand(a), queueListCommand(a), queueStatsCommand(a),
		queuePeekCommand(a), queuePurgeCommand(a), queueRedriveCommand(a), queueRequestCommand(a),
		queueSubscribeCommand(a), queueSubscriptionsCommand(a), queueDropCommand(a), queueImportCommand(a),
		queueDescribeCommand(a), queueDeleteCommand(a))
}

// deadSuffix ends the names of the dead-letter queues that create makes.
const deadSuffix = ".dead"

func queueCreateCommand(a *cli.App) *cobra.Command {
	var spec client.TopicSpec
	var settings []string
	var lock time.Duration
	var deliveries int
	var dead string
	cmd := &cobra.Command{
		Use:   "create QUEUE",
		Short: "Create a queue and its dead-letter queue",
		Long: `Create a queue and its dead-letter queue, which receives messages that are rejected, expire, or
reach --max-deliveries. The dead-letter queue is QUEUE.dead unless --dead-letter is set. With
'--dead-letter none', messages are redelivered until they are accepted.

To turn an existing topic into a queue, run 'flotilla topic alter TOPIC --set queue=true'.`,
		Example: `  flotilla queue create mails
  flotilla queue create videos --lock 10m --max-deliveries 3 --partitions 6
  flotilla queue create payments --dead-letter failures
  flotilla queue create alerts --set queue.priorities=true --set queue.expire.ms=600000`,
		Args: cli.ExactArgs("QUEUE"),
		RunE: func(cmd *cobra.Command, args []string) (err error) {
			spec.Name = args[0]
			if spec.Settings, err = cli.ParseSettings("--set", settings); err != nil {
				return err
			}
			if spec.Settings == nil {
				spec.Settings = map[string]string{}
			}
			spec.Settings["queue"] = "true"
			if cmd.Flags().Changed("lock") {
				spec.Settings["queue.lock.ms"] = strconv.FormatInt(lock.Milliseconds(), 10)
			}
			if cmd.Flags().Changed("max-deliveries") {
				spec.Settings["queue.max.deliveries"] = strconv.Itoa(deliveries)
			}
			return createQueue(cmd.Context(), a, spec, cmp.Or(dead, spec.Settings["queue.dead.letter.topic"]))
		},
	}
	fs := cmd.Flags()
	fs.Int32Var(&spec.Partitions, "partitions", 0,
		"number of partitions; 0: the cluster default")
	fs.Int32Var(&spec.ReplicationFactor, "replication-factor", 0,
		"number of replicas per partition; 0: the cluster default")
	fs.DurationVar(&lock, "lock", 30*time.Second,
		"lock duration (visibility timeout) of a delivered message; workers can extend it")
	fs.IntVar(&deliveries, "max-deliveries", 5, "delivery attempts before a message is dead-lettered")
	fs.StringVar(&dead, "dead-letter", "", "dead-letter queue; empty: QUEUE"+deadSuffix+"; none: disabled")
	fs.StringArrayVar(&settings, "set", nil, "topic setting KEY=VALUE; may be repeated")
	return cmd
}

func createQueue(ctx context.Context, a *cli.App, spec client.TopicSpec, dead string) error {
	return a.WithAdmin(func(admin *client.Admin) error {
		delete(spec.Settings, "queue.dead.letter.topic") // it is set below, when that topic exists
		if dead != "none" {
			trial := spec // so that a queue that is refused leaves none for its dead letters behind
			trial.ValidateOnly = true
			if _, err := admin.CreateTopic(ctx, trial); err != nil {
				return err
			}
			if dead == "" {
				dead = spec.Name + deadSuffix
			}
			grave := client.TopicSpec{Name: dead, Partitions: spec.Partitions, ReplicationFactor: spec.ReplicationFactor,
				Settings: map[string]string{"queue": "true"}}
			if _, err := admin.CreateTopic(ctx, grave); err != nil && !errors.Is(err, client.CodeTopicAlreadyExists) {
				return err
			}
			spec.Settings["queue.dead.letter.topic"] = dead
		}
		t, err := admin.CreateTopic(ctx, spec)
		if err != nil {
			return err
		}
		err = a.Emit(topiccmd.TopicToJSON(&t), func(w io.Writer) {
			cli.Printf(w, "created queue %s: %s, replication factor %d", t.Topic, cli.Count(len(t.Partitions), "partition"),
				t.ReplicationFactor)
			if dead != "none" {
				cli.Printf(w, "; dead letters go to %s", topicname.Shown(dead))
			}
			fmt.Fprintln(w)
		})
		topiccmd.WarnOfTwoReplicas(a, &t)
		return errors.Join(err, topiccmd.ErrLeaderless(&t))
	})
}

func queueSendCommand(a *cli.App) *cobra.Command {
	var key string
	var headers []string
	var delay, expire time.Duration
	var priority int
	input := recordcmd.ProduceOptions{Partition: -1, Compression: "none", Linger: client.DefaultLinger, Batch: 256 << 10,
		Idempotence: true, DeliveryTimeout: 2 * time.Minute}
	inputFlags := input.InputFlags()
	cmd := &cobra.Command{
		Use:   "send QUEUE [MESSAGE...]",
		Short: "Send messages from arguments, a file or standard input",
		Long: `Send each argument as a message, or else each line of --file or standard input. With --csv, each row
of a CSV or TSV file becomes a JSON object. On success, a quorum has the messages on disk.
'flotilla produce' reads JSON in the same way, and has more options for large inputs.`,
		Example: `  echo '{"to":"ada"}' | flotilla queue send mails
  flotilla queue send mails '{"to":"ada"}' '{"to":"bob"}' --header source=signup
  flotilla queue send mails --csv --key-column to -f mails.csv
  flotilla queue send mails '{"to":"ada"}' --delay 24h
  flotilla queue send mails '{"to":"eve"}' --priority 9 --expire 10m`,
		Args: cli.AtLeastArgs("QUEUE"),
		RunE: func(cmd *cobra.Command, args []string) error {
			if delay < 0 || expire < 0 || priority < 0 || priority > record.PriorityMax {
				return cli.UsageErrorf("--delay and --expire must not be negative, and --priority is from 0 to %d",
					record.PriorityMax)
			}
			set := func(h client.Header) { headers = append(headers, h.Key+"="+string(h.Value)) }
			if delay > 0 {
				set(client.Due(time.Now().Add(delay)))
			}
			if expire > 0 {
				set(client.Expires(time.Now().Add(expire)))
			}
			if cmd.Flags().Changed("priority") {
				if err := requirePriorities(cmd.Context(), a, args[0]); err != nil {
					return err
				}
				set(client.Priority(priority))
			}
			if len(args) == 1 {
				input.Headers = headers
				input.SetKey(key)
				return recordcmd.RunProduce(cmd.Context(), a, args[0], input)
			}
			if err := refuseInputFlags(inputFlags); err != nil {
				return err
			}
			return send(cmd.Context(), a, args[0], args[1:], key, headers)
		},
	}
	fs := cmd.Flags()
	fs.AddFlagSet(inputFlags)
	fs.StringVarP(&key, "key", "k", "", "the key of all messages; those with the same key are in one partition")
	fs.StringArrayVarP(&headers, "header", "H", nil, "add a header NAME=VALUE to every message; may be repeated")
	fs.DurationVar(&delay, "delay", 0, "delivery delay, measured from the start of this command")
	fs.DurationVar(&expire, "expire", 0,
		"time to live, measured from the start of this command; 0: the queue's setting")
	fs.IntVar(&priority, "priority", record.PriorityDefault,
		"priority from 0 to 31, highest first; requires queue.priorities=true")
	return cmd
}

func send(ctx context.Context, a *cli.App, queue string, values []string, key string, pairs []string) error {
	headers, err := recordcmd.ParseHeaders(pairs)
	if err != nil {
		return err
	}
	messages := make([]*client.Record, len(values))
	for i, v := range values {
		messages[i] = &client.Record{Value: []byte(v), Headers: headers}
		if key != "" {
			messages[i].Key = []byte(key)
		}
	}
	return withQueue(ctx, a, queue, "", func(q *client.Queue) error {
		if err := q.Send(ctx, messages...); err != nil {
			return err
		}
		return a.Emit(struct {
			Queue string `json:"queue"`
			Sent  int    `json:"sent"`
		}{queue, len(messages)},
			func(w io.Writer) {
				cli.Printf(w, "sent %s to %s\n", cli.Count(len(messages), "message"), topicname.Shown(queue))
			})
	})
}

// withQueue connects, and makes sure that there is such a topic.
func withQueue(ctx context.Context, a *cli.App, queue, subscription string, f func(*client.Queue) error) error {
	return a.WithClient(func(c *client.Client) error {
		q, err := findQueue(ctx, c, queue, subscription)
		if err != nil {
			return err
		}
		return f(q)
	}, a.ExplainWaits())
}

func findQueue(ctx context.Context, c *client.Client, queue, subscription string) (*client.Queue, error) {
	_, err := cli.RequireTopic(ctx, c, queue)
	if cli.ExitCode(err) == cli.ExitNotFound && subscription == "" {
		if hint := inOtherVHosts(ctx, c, queue); hint != nil {
			return nil, hint
		}
		return nil, fmt.Errorf("%w. If it is a subscription, name its topic instead, and pass '--subscription %s' to "+
			"receive, stats, peek or purge", err, queue)
	}
	return c.Subscription(queue, subscription), err
}

type receiveOptions struct {
	subscription string
	lock         time.Duration
	count        int
	wait         time.Duration
	format       string
	concurrency  int
	matching     bool
}

const receiveLong = `Receive messages until Ctrl-C. Each message is printed and then accepted (acknowledged).

If PROGRAM is given, it runs once per message, several at a time. It gets the value on standard
input, and MESSAGE_KEY, MESSAGE_PARTITION, MESSAGE_OFFSET and MESSAGE_DELIVERIES in its environment.
A key that contains a NUL byte is omitted. Exit code 0 accepts the message, 100 rejects it to the
dead-letter queue, and any other code retries it after a backoff. The lock is extended while the
program runs.

If the message came from 'flotilla queue request' or client.Requester, the program's output is the
reply. On SIGTERM the command waits for running programs; Ctrl-C in a terminal also interrupts them.

--format accepts the placeholders of 'flotilla consume --format'.`

func queueReceiveCommand(a *cli.App) *cobra.Command {
	var o receiveOptions
	cmd := &cobra.Command{
		Use:   "receive QUEUE [-- PROGRAM [ARGUMENT...]]",
		Short: "Receive messages: print them, or run a program for each",
		Long:  receiveLong,
		Example: `  flotilla queue receive mails
  flotilla queue receive mails --concurrency 20 -- ./send-mail
  flotilla queue receive 'mails-.*' --matching -- ./send-mail
  flotilla queue receive mails --count 10 --wait 5s -o json`,
		Args:        cli.AtLeastArgs("QUEUE"),
		Annotations: map[string]string{cli.AnnotationFormats: cli.OutputRaw},
		RunE: func(cmd *cobra.Command, args []string) error {
			if o.count < 0 || o.wait < 0 {
				return cli.UsageErrorf("--count and --wait must not be negative")
			}
			if len(args) == 1 && o.matching {
				return cli.UsageErrorf("--matching needs a program")
			}
			if len(args) == 1 {
				return a.DeferBrokenPipe(func() error { return receiveMessages(cmd.Context(), a, args[0], o) })
			}
			if o.count > 0 || o.wait > 0 || o.format != "" {
				return cli.UsageErrorf("--count, --wait and --format cannot be used with a program")
			}
			return a.DeferBrokenPipe(func() error { return work(cmd.Context(), a, args[0], args[1:], o) })
		},
	}
	fs := cmd.Flags()
	fs.StringVar(&o.subscription, "subscription", "",
		"subscription to receive from; each subscription gets every message")
	fs.DurationVar(&o.lock, "lock", 30*time.Second,
		"lock duration: messages are redelivered this long after the command dies")
	fs.IntVarP(&o.count, "count", "n", 0, "stop after this many messages; 0: never")
	fs.DurationVar(&o.wait, "wait", 0, "stop after this long without a message; 0: never")
	fs.StringVarP(&o.format, "format", "f", "", "format string for each message")
	fs.IntVar(&o.concurrency, "concurrency", 1, "with a program: number of concurrent runs")
	fs.BoolVar(&o.matching, "matching", false,
		"with a program: treat QUEUE as a regular expression that matches whole queue names, including future queues")
	return cmd
}

func receiveMessages(ctx context.Context, a *cli.App, queue string, o receiveOptions) error {
	out, err := recordcmd.NewRecordWriter(a, o.format)
	if err != nil {
		return err
	}
	return withMessages(ctx, a, queue, o.subscription, func(q *client.Queue) error {
		for n := 0; o.count == 0 || n < o.count; {
			most := 100
			if o.count > 0 {
				most = min(most, o.count-n)
			}
			messages, err := receiveWithin(ctx, q, most, o)
			if err != nil || len(messages) == 0 {
				return err
			}
			printed, err := printLocked(ctx, out, messages, o.lock)
			if err := settlePrinted(ctx, messages, printed, err); err != nil {
				return err
			}
			n += len(messages)
		}
		return nil
	})
}

// printLocked prints messages, and extends their locks for as long as that takes: whoever reads the output may be slow.
func printLocked(
	ctx context.Context, out *recordcmd.RecordWriter, messages []*client.Message, lock time.Duration,
) (printed int, _ error) {
	lasts := lock
	if lock == 0 { // as the queue says
		lasts = time.Until(messages[0].LockedUntil)
	}
	tick := time.NewTicker(max(lasts, time.Second) / 3)
	defer tick.Stop()
	var extending sync.WaitGroup
	defer extending.Wait()
	ctx, stop := context.WithCancel(context.WithoutCancel(ctx)) // the messages are printed after Ctrl-C, too
	defer stop()
	extending.Go(func() {
		for {
			select {
			case <-tick.C:
			case <-ctx.Done():
				return
			}
			var all sync.WaitGroup
			for _, m := range messages {
				all.Go(func() { _ = m.Extend(ctx, lock) }) // Accept reports a lock that was lost
			}
			all.Wait()
		}
	})
	for i, m := range messages {
		if err := out.Write([]*client.Record{&m.Record}); err != nil {
			return i, err
		}
	}
	return len(messages), nil
}

// receiveWithin receives at most so many messages. It returns none, and no error, if --wait is over or the command was
// interrupted.
func receiveWithin(ctx context.Context, q *client.Queue, most int, o receiveOptions) ([]*client.Message, error) {
	limited := ctx
	if o.wait > 0 {
		var cancel context.CancelFunc
		limited, cancel = context.WithTimeout(ctx, o.wait)
		defer cancel()
	}
	messages, err := q.Receive(limited, most, o.lock)
	if limited.Err() != nil && (errors.Is(err, context.Canceled) || errors.Is(err, context.DeadlineExceeded)) {
		// The wait ends in the same way if brokers cannot be reached. Count needs an answer from each leader. It
		// does not find a subscription that has yet to get its first message.
		if _, err := q.Count(ctx); ctx.Err() == nil && !errors.Is(err, client.CodeUnknownGroup) {
			return nil, err
		}
		return nil, nil
	}
	return messages, err
}

// exitRejected is the exit code with which a program rejects its message, because nobody could do the work.
const exitRejected = 100

// work runs a program for each message.
func work(ctx context.Context, a *cli.App, queue string, program []string, o receiveOptions) error {
	path, err := exec.LookPath(program[0])
	if err != nil {
		return cli.WithCode(cli.ExitUsage, err)
	}
	ctx, stop := context.WithCancel(ctx)
	defer stop()
	var printing sync.Mutex
	var printErr error // ends the command: else each message would be worked on in vain, until it is a dead letter
	handle := func(ctx context.Context, m *client.Message) error {
		cmd := exec.CommandContext(ctx, path, program[1:]...)
		var output bytes.Buffer
		cmd.Stdin, cmd.Stdout, cmd.Stderr = bytes.NewReader(m.Value), &output, a.Stderr
		cmd.Env = append(os.Environ(), fmt.Sprintf("MESSAGE_PARTITION=%d", m.Partition),
			fmt.Sprintf("MESSAGE_OFFSET=%d", m.Offset), fmt.Sprintf("MESSAGE_DELIVERIES=%d", m.Deliveries))
		if !bytes.Contains(m.Key, []byte{0}) {
			cmd.Env = append(cmd.Env, "MESSAGE_KEY="+string(m.Key))
		}
		err := cmd.Run()
		var writeErr error
		// Another protocol's reply address is also a ReplyTo, but has no partition.
		asks := slices.ContainsFunc(m.Headers, func(h client.Header) bool { return h.Key == client.ReplyPartition })
		if !asks {
			printing.Lock()
			if _, writeErr = a.Stdout.Write(output.Bytes()); writeErr != nil {
				printErr = writeErr
				stop()
			}
			printing.Unlock()
		} else if err == nil {
			err = m.Reply(ctx, output.Bytes())
		}
		var exit *exec.ExitError
		if errors.As(err, &exit) && exit.ExitCode() == exitRejected {
			return client.Reject(fmt.Errorf("%s has rejected it", program[0]))
		}
		if err != nil {
			logErr := logFailure(a.Stderr, m, err)
			if errors.Is(logErr, syscall.EPIPE) { // the program shares that output, and would die of SIGPIPE each time
				printing.Lock()
				printErr = logErr
				printing.Unlock()
				stop()
			}
		}
		return errors.Join(err, writeErr)
	}
	opts := []client.WorkOption{client.WithConcurrency(o.concurrency), client.WithLock(o.lock),
		client.WithStopTimeout(math.MaxInt64)} // no limit: a second signal ends the command at once
	if o.matching {
		err = a.WithClient(func(c *client.Client) error {
			return c.WorkMatching(ctx, queue, o.subscription, handle, opts...)
		}, a.ExplainWaits())
	} else {
		err = withMessages(ctx, a, queue, o.subscription,
			func(q *client.Queue) error { return q.Work(ctx, handle, opts...) })
	}
	return errors.Join(err, printErr) // all handlers have returned
}

// logFailure returns the error of the write.
func logFailure(stderr io.Writer, m *client.Message, failure error) error {
	var line bytes.Buffer
	cli.Printf(&line, "flotilla: partition %d, offset %d, delivery %d: %v\n", m.Partition, m.Offset, m.Deliveries, failure)
	_, err := stderr.Write(line.Bytes())
	return err
}

func queueListCommand(a *cli.App) *cobra.Command {
	return &cobra.Command{
		Use:   "list",
		Short: "List queues with message counts",
		Long: "List queues with message counts. For subscriptions that are queues, use\n" +
			"'flotilla topic find-readers --kind subscription'.\n\n" + deadColumnHelp,
		Example: "  flotilla queue list\n  flotilla queue list -o json | jq '.[] | select(.ready > 1000)'",
		Args:    cli.NoArgs,
		RunE: func(cmd *cobra.Command, _ []string) error {
			return a.WithClient(func(c *client.Client) error { return listQueues(cmd.Context(), a, c) })
		},
	}
}

type QueueJSON struct {
	Queue string `json:"queue"`
	Name  string `json:"name"` // that applications use
	countsJSON
}

func queueStatsCommand(a *cli.App) *cobra.Command {
	var subscription string
	cmd := &cobra.Command{
		Use:     "stats QUEUE",
		Short:   "Show the message counts of a queue",
		Long:    "Show the message counts of a queue.\n\n" + deadColumnHelp,
		Example: "  flotilla queue stats mails\n  flotilla queue stats mails -o json | jq .ready",
		Args:    cli.ExactArgs("QUEUE"),
		RunE: func(cmd *cobra.Command, args []string) error {
			return a.WithClient(func(c *client.Client) error {
				q, err := findMessages(cmd.Context(), c, args[0], subscription)
				if err != nil {
					return err
				}
				counts, err := countAll(cmd.Context(), a, c, q)
				if counts == nil {
					return err
				}
				return errors.Join(err, a.Emit(counts[0], func(w io.Writer) { writeCounts(w, "", nil, counts) }))
			}, a.ExplainWaits())
		},
	}
	cmd.Flags().StringVar(&subscription, "subscription", "", "subscription name")
	return cmd
}

func queuePeekCommand(a *cli.App) *cobra.Command {
	var subscription, format string
	var n int
	cmd := &cobra.Command{
		Use:         "peek QUEUE",
		Short:       "Print unacknowledged messages without receiving them",
		Example:     "  flotilla queue peek mails\n  flotilla queue peek mails.dead --format '%h %s\\n'",
		Args:        cli.ExactArgs("QUEUE"),
		Annotations: map[string]string{cli.AnnotationFormats: cli.OutputRaw},
		RunE: func(cmd *cobra.Command, args []string) error {
			if n < 1 || n > 1000 {
				return cli.UsageErrorf("--count is %d: use 1 to 1000", n)
			}
			out, err := recordcmd.NewRecordWriter(a, format)
			if err != nil {
				return err
			}
			return withMessages(cmd.Context(), a, args[0], subscription, func(q *client.Queue) error {
				messages, err := q.Browse(cmd.Context(), n)
				if err != nil {
					return err
				}
				for _, m := range messages[:min(n, len(messages))] {
					if err := out.Write([]*client.Record{&m.Record}); err != nil {
						return err
					}
				}
				return nil
			})
		},
	}
	fs := cmd.Flags()
	fs.StringVar(&subscription, "subscription", "", "subscription name")
	fs.StringVarP(&format, "format", "f", "", "format string for each message, as in 'flotilla consume'")
	fs.IntVarP(&n, "count", "n", 10, "number of messages, from 1 to 1000")
	return cmd
}

func queuePurgeCommand(a *cli.App) *cobra.Command {
	var subscription, id string
	var yes bool
	cmd := &cobra.Command{
		Use:   "purge QUEUE",
		Short: "Purge all messages from a queue",
		Long: `Purge all current messages from a queue, including those in flight. They are not delivered again,
but 'flotilla consume' can read them until retention deletes them. Confirm at the prompt, or pass
--yes.`,
		Example: "  flotilla queue purge mails --yes",
		Args:    cli.ExactArgs("QUEUE"),
		RunE: func(cmd *cobra.Command, args []string) error {
			if err := a.Confirm(cmd.Context(), yes, "purge all messages of queue "+topicname.Shown(args[0])); err != nil {
				return err
			}
			return withMessages(cmd.Context(), a, args[0], subscription, func(q *client.Queue) error {
				if cmd.Flags().Changed("subscription") {
					if err := requireSubscription(cmd.Context(), q, args[0], subscription); err != nil {
						return err
					}
				}
				purge := q.Purge
				if cmd.Flags().Changed("id") {
					purge = func(ctx context.Context) error { return q.PurgeWithID(ctx, id) }
				}
				if err := purge(cmd.Context()); err != nil {
					return err
				}
				return a.Emit(struct {
					Purged string `json:"purged"`
				}{args[0]}, func(w io.Writer) { cli.Printf(w, "purged %s\n", topicname.Shown(args[0])) })
			})
		},
	}
	fs := cmd.Flags()
	fs.StringVar(&subscription, "subscription", "", "for this subscription only")
	fs.BoolVarP(&yes, "yes", "y", false, "skip the confirmation prompt")
	fs.StringVar(&id, "id", "", "idempotency key (up to 128 bytes): repeating a purge with it keeps later messages")
	cli.CLIOnly(cmd, "id")
	cli.CLIOnly(cmd, "yes")
	return cmd
}

func queueRequestCommand(a *cli.App) *cobra.Command {
	var replies string
	var wait time.Duration
	cmd := &cobra.Command{
		Use:   "request QUEUE MESSAGE",
		Short: "Send a message, wait for a worker's reply, and print it",
		Long: `Send a message, wait for a worker's reply, and print it. Workers reply with client.Message.Reply, or
with the output of a program run by 'flotilla queue receive'. The message expires if no reply
arrives in time.`,
		Example: `  flotilla queue receive sums -- bc &
  flotilla queue request sums '6*7'`,
		Args:        cli.ExactArgs("QUEUE", "MESSAGE"),
		Annotations: map[string]string{cli.AnnotationFormats: cli.OutputRaw},
		RunE: func(cmd *cobra.Command, args []string) error {
			if wait <= 0 {
				return cli.UsageErrorf("--wait must be above 0")
			}
			return withQueue(cmd.Context(), a, args[0], "", func(*client.Queue) error {
				return a.WithClient(func(c *client.Client) error {
					r, err := c.NewRequester(cmd.Context(), replies)
					if err != nil {
						return err
					}
					ctx, cancel := context.WithTimeout(cmd.Context(), wait)
					defer cancel()
					reply, err := r.Request(ctx, args[0], &client.Record{Value: []byte(args[1] + "\n")})
					if err == nil {
						err = a.Emit(recordcmd.FromClient(reply).ToJSON(), func(w io.Writer) { _, _ = w.Write(reply.Value) })
					}
					return errors.Join(err, r.Close())
				})
			})
		},
	}
	fs := cmd.Flags()
	fs.StringVar(&replies, "replies", "replies",
		"reply topic, created on demand; requesters can share it")
	fs.DurationVar(&wait, "wait", time.Minute, "time to wait for the reply")
	return cmd
}

func queueSubscribeCommand(a *cli.App) *cobra.Command {
	var filter, from string
	var set, unset []string
	var asQueue bool
	cmd := &cobra.Command{
		Use:   "subscribe QUEUE SUBSCRIPTION",
		Short: "Create or configure a subscription",
		Long: `Create or configure a subscription. Each subscription independently receives every message that
matches its filter, starting at the oldest retained message. Receive with 'flotilla queue receive
--subscription'. The queue retains each message until the subscription has acknowledged it.

Filters match message headers and use the Google Pub/Sub syntax: attributes:NAME, attributes.NAME =
"VALUE", !=, hasPrefix(attributes.NAME, "VALUE"), AND, OR, NOT and parentheses. Messages that do not
match are acknowledged automatically for that subscription.

A subscription can override the topic's queue.* settings (see 'flotilla topic describe QUEUE').
Overrides belong to the subscription name and apply in all queues.

With --as-queue, the name of the subscription becomes a queue for AMQP, STOMP, JMS and SQS clients.
QUEUE can then be any topic, with any number of partitions. No message is copied, and purging or
deleting that queue leaves the topic as it is.`,
		Example: `  flotilla queue subscribe orders billing --filter 'attributes.country = "de" AND NOT attributes:test'
  flotilla queue subscribe orders billing --set queue.lock.ms=600000
  flotilla queue subscribe orders billing --as-queue --from latest
  flotilla queue receive orders --subscription billing`,
		Args: cli.ExactArgs("QUEUE", "SUBSCRIPTION"),
		RunE: func(cmd *cobra.Command, args []string) error {
			if args[1] == "" { // as of a shell variable that is not set; the client would alter the queue itself
				return cli.UsageErrorf("SUBSCRIPTION is empty: 'flotilla topic alter' changes the queue itself")
			}
			if from != "earliest" && from != "latest" {
				return cli.UsageErrorf("--from must be earliest or latest")
			}
			if cmd.Flags().Changed("from") && !asQueue {
				return cli.UsageErrorf("--from needs --as-queue")
			}
			settings, err := cli.ParseSettings("--set", set)
			if err != nil {
				return err
			}
			if cmd.Flags().Changed("filter") {
				if settings == nil {
					settings = map[string]string{}
				}
				settings["queue.filter"] = filter
			}
			return withQueue(cmd.Context(), a, args[0], args[1], func(q *client.Queue) error {
				state := "set up"
				if asQueue {
					state = "a queue for AMQP, STOMP, JMS and SQS"
					err = q.CreateAsQueue(cmd.Context(),
						client.SubscriptionQueueSpec{Latest: from == "latest", Set: settings, Unset: unset})
				} else {
					var notBegun string
					notBegun, err = q.Subscribe(cmd.Context(), settings, unset...)
					if notBegun != "" {
						cli.Printf(a.Stderr, "warning: a new subscription begins only with its first receive: %s\n", notBegun)
					}
				}
				if err != nil {
					return err
				}
				return a.Emit(struct {
					Subscription string `json:"subscription"`
				}{args[1]}, func(w io.Writer) {
					cli.Printf(w, "subscription %s of %s is %s\n", args[1], topicname.Shown(args[0]), state)
				})
			})
		},
	}
	fs := cmd.Flags()
	fs.BoolVar(&asQueue, "as-queue", false, "make the subscription a queue for AMQP, STOMP, JMS and SQS")
	fs.StringVar(&from, "from", "earliest", "with --as-queue: where a new subscription starts, earliest or latest")
	fs.StringVar(&filter, "filter", "", "filter expression on message headers; empty: all messages")
	fs.StringArrayVar(&set, "set", nil, "setting KEY=VALUE; may be repeated")
	fs.StringArrayVar(&unset, "unset", nil, "setting KEY to reset to the topic's value; may be repeated")
	return cmd
}

func queueSubscriptionsCommand(a *cli.App) *cobra.Command {
	return &cobra.Command{
		Use:   "subscriptions QUEUE",
		Short: "List the subscriptions of a queue with message counts",
		Long: `List the subscriptions that have started or are named in subscriptions.only, with message counts. A
queue retains a message until every subscription has acknowledged it. If a queue keeps growing, look
for an unused subscription.`,
		Example: "  flotilla queue subscriptions orders",
		Args:    cli.ExactArgs("QUEUE"),
		RunE: func(cmd *cobra.Command, args []string) error {
			return a.WithClient(func(c *client.Client) error { return listSubscriptions(cmd.Context(), a, c, args[0]) })
		},
	}
}

// requireSubscription makes sure that there is a subscription. A mistyped name would leave the one that is meant as it
// is, and a purge would begin a new one.
func requireSubscription(ctx context.Context, q *client.Queue, queue, name string) error {
	names, err := q.Subscriptions(ctx)
	if err != nil || slices.Contains(names, name) {
		return err
	}
	return cli.WithCode(cli.ExitNotFound, fmt.Errorf(
		"queue %s has no active subscription %q: see 'flotilla queue subscriptions %[1]s'", queue, name))
}

func queueDropCommand(a *cli.App) *cobra.Command {
	var yes bool
	cmd := &cobra.Command{
		Use:   "delete-subscription QUEUE SUBSCRIPTION",
		Short: "Delete a subscription",
		Long: `Delete a subscription. An unused subscription prevents retention from deleting its unacknowledged
messages. A subscription that is a queue is deleted with its settings, and its consumers are
cancelled. Confirm at the prompt, or pass --yes.`,
		Example: "  flotilla queue delete-subscription orders billing --yes",
		Args:    cli.ExactArgs("QUEUE", "SUBSCRIPTION"),
		RunE: func(cmd *cobra.Command, args []string) error {
			if err := a.Confirm(cmd.Context(), yes, "remove subscription "+args[1]+" of "+args[0]); err != nil {
				return err
			}
			return withQueue(cmd.Context(), a, args[0], args[1], func(q *client.Queue) error {
				if err := requireSubscription(cmd.Context(), q, args[0], args[1]); err != nil {
					return err
				}
				if err := q.Drop(cmd.Context()); err != nil {
					return err
				}
				return a.Emit(struct {
					Dropped string `json:"dropped"`
				}{args[1]}, func(w io.Writer) { cli.Printf(w, "removed subscription %s of %s\n", args[1], args[0]) })
			})
		},
	}
	cmd.Flags().BoolVarP(&yes, "yes", "y", false, "skip the confirmation prompt")
	cli.CLIOnly(cmd, "yes")
	return cmd
}
