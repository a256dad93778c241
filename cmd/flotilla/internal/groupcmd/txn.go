package groupcmd

import (
	"io"
	"time"

	"github.com/spf13/cobra"

	"github.com/flotilla-log/flotilla/client"
	"github.com/flotilla-log/flotilla/cmd/flotilla/internal/cli"
)

func TxnCommand(a *cli.App) *cobra.Command {
	return cli.GroupOf(&cobra.Command{
		Use:     "txn",
		Short:   "Inspect and abort transactions",
		Example: "  flotilla txn list\n  flotilla txn abort copier-1",
	}, txnListCommand(a), txnDescribeCommand(a), txnAbortCommand(a))
}

func txnListCommand(a *cli.App) *cobra.Command {
	return &cobra.Command{
		Use:     "list",
		Short:   "List transactional IDs and their transactions",
		Example: "  flotilla txn list\n  flotilla txn list -o json | jq '.[] | select(.state == \"Ongoing\")'",
		Args:    cli.NoArgs,
		RunE: func(cmd *cobra.Command, _ []string) error {
			return a.WithAdmin(func(admin *client.Admin) error {
				list, err := admin.ListTransactions(cmd.Context())
				if err != nil {
					return err
				}
				views := make([]TransactionJSON, len(list))
				for i := range list {
					views[i] = TransactionToJSON(&list[i])
				}
				return a.Emit(views, func(w io.Writer) { WriteTransactions(w, views) })
			})
		},
	}
}

func txnDescribeCommand(a *cli.App) *cobra.Command {
	return &cobra.Command{
		Use:     "describe TRANSACTIONAL-ID",
		Short:   "Show the state and partitions of a transaction",
		Example: "  flotilla txn describe copier-1",
		Args:    cli.ExactArgs("TRANSACTIONAL-ID"),
		RunE: func(cmd *cobra.Command, args []string) error {
			return a.WithAdmin(func(admin *client.Admin) error {
				d, err := admin.DescribeTransaction(cmd.Context(), args[0])
				if err != nil {
					return err
				}
				view := TransactionToJSON(&d)
				return a.Emit(view, func(w io.Writer) { WriteTransaction(w, &view) })
			})
		},
	}
}

func txnAbortCommand(a *cli.App) *cobra.Command {
	var yes bool
	cmd := &cobra.Command{
		Use:   "abort TRANSACTIONAL-ID",
		Short: "Abort a running transaction and fence its producer",
		Long: `Abort an open transaction and fence its producer. This is rarely needed, because transactions are
aborted when they time out. Confirm at the prompt, or pass --yes.`,
		Example: "  flotilla txn abort copier-1 --yes",
		Args:    cli.ExactArgs("TRANSACTIONAL-ID"),
		RunE: func(cmd *cobra.Command, args []string) error {
			if err := a.Confirm(cmd.Context(), yes, "abort the transaction of "+args[0]); err != nil {
				return err
			}
			return a.WithAdmin(func(admin *client.Admin) error {
				if err := admin.AbortTransaction(cmd.Context(), args[0]); err != nil {
					return err
				}
				return a.Emit(struct {
					Aborted string `json:"aborted"`
				}{args[0]}, func(w io.Writer) { cli.Printf(w, "aborted the transaction of %s\n", args[0]) })
			})
		},
	}
	cmd.Flags().BoolVarP(&yes, "yes", "y", false, "skip the confirmation prompt")
	cli.CLIOnly(cmd, "yes")
	return cmd
}

// TransactionJSON is the JSON of the txn commands. BeganMs is -1 without a transaction.
type TransactionJSON struct {
	TransactionalID string               `json:"transactionalId"`
	State           string               `json:"state"`
	Coordinator     int32                `json:"coordinator"`
	ProducerID      int64                `json:"producerId"`
	ProducerEpoch   int32                `json:"producerEpoch"`
	TimeoutMs       int64                `json:"timeoutMs"`
	BeganMs         int64                `json:"beganMs"`
	Partitions      []topicPartitionJSON `json:"partitions"`
}

func TransactionToJSON(d *client.TransactionDescription) TransactionJSON {
	view := TransactionJSON{
		TransactionalID: d.TransactionalID, State: d.State, Coordinator: d.Coordinator, ProducerID: d.ProducerID,
		ProducerEpoch: d.ProducerEpoch,
		TimeoutMs:     d.Timeout.Milliseconds(), BeganMs: cli.MillisOf(d.Began), Partitions: []topicPartitionJSON{},
	}
	for _, tp := range d.Partitions {
		view.Partitions = append(view.Partitions, topicPartitionJSON{Topic: tp.Topic, Partition: tp.Partition})
	}
	return view
}

func WriteTransactions(w io.Writer, list []TransactionJSON) {
	t := cli.NewTable("TRANSACTIONAL ID", "STATE", "BEGAN", "COORDINATOR")
	for _, d := range list {
		t.Row(d.TransactionalID, d.State, cli.Since(d.BeganMs), cli.BrokerName(d.Coordinator))
	}
	t.Write(w)
}

func WriteTransaction(w io.Writer, d *TransactionJSON) {
	cli.Printf(w, "transactional ID %s, %s, producer %d with epoch %d, coordinator %s\n", d.TransactionalID, d.State,
		d.ProducerID, d.ProducerEpoch, cli.BrokerName(d.Coordinator))
	cli.Printf(w, "transaction timeout %s; current transaction started: %s\n", time.Duration(d.TimeoutMs)*time.Millisecond,
		cli.Since(d.BeganMs))
	cli.Printf(w, "partitions: %s\n", compactPartitions(d.Partitions))
}
