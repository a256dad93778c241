package topiccmd

import (
	"context"
	"fmt"
	"io"
	"slices"
	"strings"

	"github.com/spf13/cobra"

	"github.com/flotilla-log/flotilla/client"
	"github.com/flotilla-log/flotilla/cmd/flotilla/internal/cli"
	"github.com/flotilla-log/flotilla/cmd/flotilla/internal/groupcmd"
	"github.com/flotilla-log/flotilla/cmd/flotilla/internal/recordcmd"
	"github.com/flotilla-log/flotilla/proto/topicname"
)

// readerAction does something with the reader that a command's arguments name.
type readerAction func(context.Context, *client.Admin, client.ReaderRef) error

// onReader completes a command with the arguments TOPIC and READER. check, unless it is nil, runs before any request.
func onReader(a *cli.App, cmd *cobra.Command, check func() error, action readerAction) *cobra.Command {
	kind := cmd.Flags().String("kind", "", "the reader's kind, if several readers have its name")
	cli.CLIOnly(cmd, "kind")
	cmd.Args = cli.ExactArgs("TOPIC", "READER")
	cmd.RunE = func(cmd *cobra.Command, args []string) error {
		err := cli.RefuseEmpty(cmd, "kind")
		if err == nil && args[1] == "" {
			err = cli.UsageErrorf("READER is empty")
		}
		if err == nil && check != nil {
			err = check()
		}
		if err != nil {
			return err
		}
		return a.WithAdmin(func(admin *client.Admin) error {
			r, err := findReader(cmd.Context(), admin, client.ReaderRef{Topic: args[0], Kind: *kind, Name: args[1]})
			if err != nil {
				return err
			}
			return action(cmd.Context(), admin, r)
		})
	}
	return cmd
}

// findReader finds the kind of a reader. It does not guess while some kinds are unavailable.
func findReader(ctx context.Context, admin *client.Admin, r client.ReaderRef) (client.ReaderRef, error) {
	if r.Kind != "" {
		return r, nil
	}
	list, err := admin.ListReaders(ctx, r.Topic, r.Name)
	if err != nil {
		return r, err
	}
	if err := errUnavailable(&list); err != nil {
		return r, fmt.Errorf("cannot tell the kind of %q, so pass --kind: %w", r.Name, err)
	}
	switch len(list.Readers) {
	case 0:
		return r, errNoReader(&list, r.Topic, r.Name)
	case 1:
		return list.Readers[0].ReaderRef, nil
	}
	var kinds []string
	for _, found := range list.Readers {
		kinds = append(kinds, found.Kind)
	}
	return r, cli.UsageErrorf("several readers have the name %q: pass --kind %s", r.Name,
		strings.Join(slices.Compact(kinds), " or "))
}

func errNoReader(list *client.ReaderList, topic, name string) error {
	if err := errUnavailable(list); err != nil {
		return err
	}
	return cli.WithCode(cli.ExitNotFound, fmt.Errorf("topic %q has no reader %q", topic, name))
}

func resetReaderCommand(a *cli.App) *cobra.Command {
	var target string
	var execute bool
	var to recordcmd.StartAt
	cmd := &cobra.Command{
		Use:   "reset-reader TOPIC READER",
		Short: "Move a reader to the earliest or latest message, or to a time",
		Long: `Move a consumer group, a queue's workers or a subscription in all partitions of a topic. Messages
before the new position count as acknowledged, and all later ones are delivered again. Stop the
reader's members and its AMQP or JMS consumers first.

Without --execute, this is a dry run. A queue's own workers have the name of the queue.`,
		Example: `  flotilla topic reset-reader orders billing --to latest
  flotilla topic reset-reader orders billing --to time:-1h --execute`,
	}
	cmd.Flags().StringVar(&target, "to", "", "target: earliest, latest, or time:T (date, -1h or Unix ms)")
	cmd.Flags().BoolVar(&execute, "execute", false, "apply the reset; the default is a dry run")
	cli.CLIOnly(cmd, "execute", "to")
	parse := func() error {
		recordcmd.WarnAboutTime(a, "--to", target)
		keyword, _, _ := recordcmd.CutKeyword(target)
		start, err := recordcmd.ParseFrom(target)
		if err != nil || !slices.Contains([]string{"earliest", "latest", "time"}, keyword) {
			return cli.UsageErrorf("--to %q: use earliest, latest or time:T", target)
		}
		to = start
		return nil
	}
	return onReader(a, cmd, parse, func(ctx context.Context, admin *client.Admin, r client.ReaderRef) error {
		moves, err := admin.ResetReader(ctx, r, to.Position(), !execute)
		if err != nil {
			return err
		}
		return groupcmd.ResetReport{Resets: moves, Executed: execute, Sought: to.Time()}.Emit(ctx, a, admin)
	})
}

func pauseReaderCommand(a *cli.App) *cobra.Command {
	return onReader(a, &cobra.Command{
		Use:   "pause-reader TOPIC READER",
		Short: "Stop the deliveries to a queue's workers or a subscription",
		Long: `Stop the deliveries to a queue's workers, a subscription or a share group. Clients stay connected, and
can acknowledge the messages that they have. New messages are stored, and messages still expire.

A topic's Iceberg table has the name of the topic. While it is paused, retention waits for it.`,
		Example: "  flotilla topic pause-reader orders billing\n  flotilla topic pause-reader jobs jobs",
	}, nil, func(ctx context.Context, admin *client.Admin, r client.ReaderRef) error {
		return emitAltered(a, "paused", r, admin.PauseReader(ctx, r))
	})
}

func resumeReaderCommand(a *cli.App) *cobra.Command {
	return onReader(a, &cobra.Command{
		Use:     "resume-reader TOPIC READER",
		Short:   "Resume the deliveries to a paused reader",
		Example: "  flotilla topic resume-reader orders billing",
	}, nil, func(ctx context.Context, admin *client.Admin, r client.ReaderRef) error {
		return emitAltered(a, "resumed", r, admin.ResumeReader(ctx, r))
	})
}

func deleteReaderCommand(a *cli.App) *cobra.Command {
	cmd := &cobra.Command{
		Use:   "delete-reader TOPIC READER",
		Short: "Delete a reader with its position",
		Long: `Delete a subscription, a Kinesis consumer, an MQTT session, or a group's position in this topic. The
topic and its records stay. An MQTT session also loses its subscriptions to other topics. Confirm at
the prompt, or pass --yes.`,
		Example: "  flotilla topic delete-reader orders billing --yes",
	}
	yes := cmd.Flags().BoolP("yes", "y", false, "skip the confirmation prompt")
	cli.CLIOnly(cmd, "yes")
	return onReader(a, cmd, nil, func(ctx context.Context, admin *client.Admin, r client.ReaderRef) error {
		if err := a.Confirm(ctx, *yes, fmt.Sprintf("delete the %s %q of topic %q", r.Kind, r.Name, r.Topic)); err != nil {
			return err
		}
		return emitAltered(a, "deleted", r, admin.DeleteReader(ctx, r))
	})
}

// emitAltered reports an action, or returns its error.
func emitAltered(a *cli.App, did string, r client.ReaderRef, err error) error {
	if err != nil {
		return err
	}
	return a.Emit(struct {
		Topic  string `json:"topic"`
		Kind   string `json:"kind"`
		Name   string `json:"name"`
		Result string `json:"result"`
	}{r.Topic, r.Kind, r.Name, did}, func(w io.Writer) {
		cli.Printf(w, "%s the %s %s of topic %s\n", did, r.Kind, cli.ReaderName(r.Kind, r.Name), topicname.Shown(r.Topic))
	})
}
