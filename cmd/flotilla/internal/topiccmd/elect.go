package topiccmd

import (
	"errors"
	"fmt"
	"io"

	"github.com/spf13/cobra"

	"github.com/flotilla-log/flotilla/client"
	"github.com/flotilla-log/flotilla/cmd/flotilla/internal/cli"
)

func ElectCommand(a *cli.App) *cobra.Command {
	return &cobra.Command{
		Use:   "elect-leaders [TOPIC/PARTITION]...",
		Short: "Transfer leadership to preferred leaders",
		Long: `Transfer leadership of the given partitions, or of all partitions, to the preferred leader (the
first replica) now. With --auto-balance-leaders, the cluster also does this gradually after a broker
returns.`,
		Example: "  flotilla cluster elect-leaders\n  flotilla cluster elect-leaders orders/0 orders/3",
		RunE: func(cmd *cobra.Command, args []string) error {
			var partitions []client.TopicPartition
			for _, arg := range args {
				tp, err := parsePartition(arg)
				if err != nil {
					return err
				}
				partitions = append(partitions, tp)
			}
			return a.WithAdmin(func(admin *client.Admin) error {
				list, err := admin.ElectLeaders(cmd.Context(), partitions...)
				if err != nil {
					return err
				}
				given := []partitionName{}
				var errs []error
				for _, e := range list {
					if e.Err == nil {
						given = append(given, partitionName{e.Topic, e.Partition})
					}
					errs = append(errs, e.Err)
				}
				return errors.Join(append(errs, a.Emit(struct {
					Elected []partitionName `json:"elected"`
				}{given}, func(w io.Writer) { writeElected(w, given, len(list)) }))...)
			})
		},
	}
}

type partitionName struct {
	Topic     string `json:"topic"`
	Partition int32  `json:"partition"`
}

func writeElected(w io.Writer, given []partitionName, tried int) {
	if tried == 0 {
		fmt.Fprintln(w, "All partitions are led by their preferred leader: nothing to do.")
		return
	}
	for _, p := range given {
		fmt.Fprintf(w, "%s/%d\n", p.Topic, p.Partition)
	}
	fmt.Fprintf(w, "%s went back to the preferred leader\n", cli.Count(len(given), "partition"))
}
