package main

import (
	"io"
	"time"

	"github.com/spf13/cobra"

	"github.com/flotilla-log/flotilla/client"
)

func (a *app) txnCommand() *cobra.Command {
	return groupOf(&cobra.Command{
		Use:     "txn",
		Short:   "Inspect and abort transactions",
		Example: "  flotilla txn list\n  flotilla txn abort copier-1",
	}, a.txnListCommand(), a.txnDescribeCommand(), a.txnAbortCommand())
}

func (a *app) txnListCommand() *cobra.Command {
	return &cobra.Command{
		Use:     "list",
		Short:   "List transactional IDs and their transactions",
		Example: "  flotilla txn list\n  flotilla txn list -o json | jq '.[] | select(.state == \"Ongoing\")'",
		Args:    noArgs,
		RunE: func(cmd *cobra.Command, _ []string) error {
			return a.withAdmin(func(admin *client.Admin) error {
				list, err := admin.ListTransactions(cmd.Context())
				if err != nil {
					return err
				}
				views := make([]transactionJSON, len(list))
				for i := range list {
					views[i] = transactionToJSON(&list[i])
				}
				return a.emit(views, func(w io.Writer) { writeTransactions(w, views) })
			})
		},
	}
}

func (a *app) txnDescribeCommand() *cobra.Command {
	return &cobra.Command{
		Use:     "describe TRANSACTIONAL-ID",
		Short:   "Show the state and partitions of a transaction",
		Example: "  flotilla txn describe copier-1",
		Args:    exactArgs("TRANSACTIONAL-ID"),
		RunE: func(cmd *cobra.Command, args []string) error {
			return a.withAdmin(func(admin *client.Admin) error {
				d, err := admin.DescribeTransaction(cmd.Context(), args[0])
				if err != nil {
					return err
				}
				view := transactionToJSON(&d)
				return a.emit(view, func(w io.Writer) { writeTransaction(w, &view) })
			})
		},
	}
}

func (a *app) txnAbortCommand() *cobra.Command {
	var yes bool
	cmd := &cobra.Command{
		Use:   "abort TRANSACTIONAL-ID",
		Short: "Abort a running transaction and fence its producer",
		Long: `Abort an open transaction and fence its producer. This is rarely needed, because transactions are
aborted when they time out. Confirm at the prompt, or pass --yes.`,
		Example: "  flotilla txn abort copier-1 --yes",
		Args:    exactArgs("TRANSACTIONAL-ID"),
		RunE: func(cmd *cobra.Command, args []string) error {
			if err := a.confirm(cmd.Context(), yes, "abort the transaction of "+args[0]); err != nil {
				return err
			}
			return a.withAdmin(func(admin *client.Admin) error {
				if err := admin.AbortTransaction(cmd.Context(), args[0]); err != nil {
					return err
				}
				return a.emit(struct {
					Aborted string `json:"aborted"`
				}{args[0]}, func(w io.Writer) { printf(w, "aborted the transaction of %s\n", args[0]) })
			})
		},
	}
	cmd.Flags().BoolVarP(&yes, "yes", "y", false, "skip the confirmation prompt")
	cliOnly(cmd, "yes")
	return cmd
}

// transactionJSON is the JSON of the txn commands. BeganMs is -1 without a transaction.
type transactionJSON struct {
	TransactionalID string               `json:"transactionalId"`
	State           string               `json:"state"`
	Coordinator     int32                `json:"coordinator"`
	ProducerID      int64                `json:"producerId"`
	ProducerEpoch   int32                `json:"producerEpoch"`
	TimeoutMs       int64                `json:"timeoutMs"`
	BeganMs         int64                `json:"beganMs"`
	Partitions      []topicPartitionJSON `json:"partitions"`
}

func transactionToJSON(d *client.TransactionDescription) transactionJSON {
	view := transactionJSON{
		TransactionalID: d.TransactionalID, State: d.State, Coordinator: d.Coordinator, ProducerID: d.ProducerID,
		ProducerEpoch: d.ProducerEpoch,
		TimeoutMs:     d.Timeout.Milliseconds(), BeganMs: millisOf(d.Began), Partitions: []topicPartitionJSON{},
	}
	for _, tp := range d.Partitions {
		view.Partitions = append(view.Partitions, topicPartitionJSON{Topic: tp.Topic, Partition: tp.Partition})
	}
	return view
}

// since shows when something happened, in UTC.
func since(ms int64) string {
	if ms < 0 {
		return "-"
	}
	return time.UnixMilli(ms).UTC().Format(time.RFC3339)
}

func writeTransactions(w io.Writer, list []transactionJSON) {
	t := newTable("TRANSACTIONAL ID", "STATE", "BEGAN", "COORDINATOR")
	for _, d := range list {
		t.row(d.TransactionalID, d.State, since(d.BeganMs), brokerName(d.Coordinator))
	}
	t.write(w)
}

func writeTransaction(w io.Writer, d *transactionJSON) {
	printf(w, "transactional ID %s, %s, producer %d with epoch %d, coordinator %s\n", d.TransactionalID, d.State,
		d.ProducerID, d.ProducerEpoch, brokerName(d.Coordinator))
	printf(w, "transaction timeout %s; current transaction started: %s\n", time.Duration(d.TimeoutMs)*time.Millisecond,
		since(d.BeganMs))
	printf(w, "partitions: %s\n", compactPartitions(d.Partitions))
}
