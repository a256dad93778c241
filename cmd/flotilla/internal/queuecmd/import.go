package queuecmd

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"net/url"

	amqp "github.com/rabbitmq/amqp091-go"
	"github.com/spf13/cobra"

	"github.com/flotilla-log/flotilla/client"
	"github.com/flotilla-log/flotilla/cmd/flotilla/internal/cli"
	"github.com/flotilla-log/flotilla/cmd/flotilla/internal/queueimport"
)

const importLong = `Move the messages that are ready in queues of RabbitMQ to the queues of the same names and virtual
host, which must exist and be durable. Messages keep their order, exchange, routing key, properties
and headers. Each is acknowledged in RabbitMQ only after a quorum has it on disk, so an import loses
nothing and can be repeated. If a connection fails, the report says how many may be stored twice.

Messages that arrive later, or that other consumers hold, stay in RabbitMQ. The import stops at a
message that the queue refuses.

For amqps://, the URL takes the parameters cacertfile, certfile, keyfile, server_name_indication and
auth_mechanism.`

type importOptions struct{ to, vhost, passwordFile string }

type importedQueue struct {
	Queue string `json:"queue"`
	queueimport.Result
}

func queueImportCommand(a *cli.App) *cobra.Command {
	var o importOptions
	cmd := &cobra.Command{
		Use:   "import URL QUEUE...",
		Short: "Move the messages of RabbitMQ queues to Flotilla",
		Long:  importLong,
		Example: `  flotilla queue import amqp://ada@rabbit:5672/shop mails invoices --source-password-file secret
  flotilla queue import amqp://localhost mails --to mails.old`,
		Args: cli.AtLeastArgs("URL", "QUEUE"),
		RunE: func(cmd *cobra.Command, args []string) error {
			if err := cli.RefuseEmpty(cmd, "to", "vhost", "source-password-file"); err != nil {
				return err
			}
			source, vhost, err := sourceURL(args[0], o.passwordFile)
			if err != nil {
				return err
			}
			o.vhost = cmp.Or(o.vhost, vhost)
			return a.WithAdmin(func(admin *client.Admin) error {
				bar := a.NewProgress()
				report, err := importQueues(cmd.Context(), admin, source, args[1:], o, bar)
				bar.Stop()
				return errors.Join(err, a.Emit(report, func(w io.Writer) { writeImported(w, report) }))
			})
		},
	}
	fs := cmd.Flags()
	fs.StringVar(&o.to, "to", "", "queue that gets all messages; empty: the queue of the same name")
	fs.StringVar(&o.vhost, "vhost", "", "virtual host that gets the messages; empty: the one in the URL")
	fs.StringVar(&o.passwordFile, "source-password-file", "", "file whose first line is the password for RabbitMQ")
	for _, name := range []string{"to", "vhost", "source-password-file"} {
		cli.CLIOnly(cmd, name)
	}
	return cmd
}

// sourceURL checks a URL, and puts the password into it. Its errors do not quote the URL, which may hold a password.
func sourceURL(text, passwordFile string) (source, vhost string, _ error) {
	uri, err := amqp.ParseURI(text)
	u, parseErr := url.Parse(text)
	if err != nil || parseErr != nil {
		return "", "", cli.UsageErrorf("URL must be amqp://USER@HOST:PORT/VHOST or amqps://..., with reserved " +
			"characters percent-encoded")
	}
	if passwordFile == "" {
		return text, uri.Vhost, nil
	}
	password, err := cli.ReadPassword(passwordFile)
	if err != nil {
		return "", "", cli.UsageErrorf("--source-password-file: %v", err)
	}
	u.User = url.UserPassword(uri.Username, password)
	return u.String(), uri.Vhost, nil
}

func importQueues(
	ctx context.Context, admin *client.Admin, source string, queues []string, o importOptions, bar *cli.Progress,
) ([]importedQueue, error) {
	report := []importedQueue{}
	properties := amqp.NewConnectionProperties()
	properties.SetClientConnectionName("flotilla queue import")
	conn, err := amqp.DialConfig(source, amqp.Config{Properties: properties})
	if _, refused := errors.AsType[*amqp.Error](err); refused {
		return report, fmt.Errorf("connect to the source: %w", err)
	}
	if err != nil {
		return report, cli.WithCode(cli.ExitUnavailable, fmt.Errorf("connect to the source: %w", err))
	}
	defer conn.Close()
	for _, queue := range queues {
		store := func(ctx context.Context, messages []client.ImportedMessage) ([]bool, error) {
			return admin.ImportMessages(ctx, o.vhost, cmp.Or(o.to, queue), messages)
		}
		result, err := queueimport.Move(ctx, conn, queue, store, func(moved, total int) {
			bar.Set(cli.Step{Label: "moving " + queue, Noun: "message", Done: int64(moved), Total: int64(total)})
		})
		report = append(report, importedQueue{queue, result})
		if e, refused := errors.AsType[*amqp.Error](err); refused && e.Code == amqp.NotFound {
			err = cli.WithCode(cli.ExitNotFound, err)
		}
		if err != nil {
			return report, fmt.Errorf("queue %s: %w", queue, err)
		}
	}
	return report, nil
}

func writeImported(w io.Writer, report []importedQueue) {
	for _, q := range report {
		cli.Printf(w, "moved %s from %s", cli.Count(q.Moved, "message"), q.Queue)
		if q.Uncertain > 0 {
			cli.Printf(w, "; up to %d may be stored twice, now or by the next import", q.Uncertain)
		}
		fmt.Fprintln(w)
	}
}
