package recordcmd

import (
	"context"
	"encoding/base64"
	"errors"
	"fmt"

	"github.com/spf13/cobra"

	"github.com/flotilla-log/flotilla/client"
	"github.com/flotilla-log/flotilla/cmd/flotilla/internal/cli"
	"github.com/flotilla-log/flotilla/proto/replay"
)

type getOptions struct {
	history, base64 bool
	partition       int32
	from            int64
	count           int
	print           ConsumeOptions // only the format and the decoding
}

const getLong = `Print the latest record of a key, or with --history all its records in order. The topic needs
key.index=true. Records of open and aborted transactions are left out. A tombstone is printed as a
record with a null value. The exit code is 3 if there is no record to print.

The output formats and the placeholders of --format are those of 'flotilla consume'.`

const getExample = `  flotilla get accounts ada
  flotilla get accounts ada --format '%o\n'
  flotilla get accounts ada --history --from-offset 1000 -o json`

func GetCommand(a *cli.App) *cobra.Command {
	var o getOptions
	var from *cli.PositionFlag
	cmd := &cobra.Command{
		Use:         "get TOPIC KEY",
		Short:       "Print the latest record or the history of a key",
		Long:        getLong,
		Example:     getExample,
		Args:        cli.ExactArgs("TOPIC", "KEY"),
		Annotations: map[string]string{cli.AnnotationFormats: cli.OutputRaw},
		RunE: func(cmd *cobra.Command, args []string) error {
			if err := from.Apply(&o.partition); err != nil {
				return err
			}
			o.print.decodeSet = cmd.Flags().Changed("decode")
			return runGet(cmd.Context(), a, args[0], args[1], o)
		},
	}
	fs := cmd.Flags()
	fs.BoolVar(&o.history, "history", false, "print all records of the key, oldest first")
	fs.Int64Var(&o.from, "from-offset", 0, "with --history: skip the records below this offset")
	from = cli.AcceptPosition(fs, "from-offset")
	fs.IntVarP(&o.count, "count", "n", 0, "with --history: stop after this many records")
	fs.Int32VarP(&o.partition, "partition", "p", -1, "the key's partition; -1: by the topic's key.index.partitioner")
	fs.BoolVar(&o.base64, "key-base64", false, "KEY is in base64")
	fs.StringVarP(&o.print.format, "format", "f", "", "format string for each record")
	fs.BoolVar(&o.print.decode, "decode", false,
		"print keys and values that have a schema ID as JSON; the default for plain output to a terminal")
	return cmd
}

// parse checks the options, and returns the key.
func (o *getOptions) parse(key string) ([]byte, error) {
	switch {
	case o.from < 0 || o.count < 0:
		return nil, cli.UsageErrorf("--from-offset and --count must not be negative")
	case !o.history && (o.from > 0 || o.count > 0):
		return nil, cli.UsageErrorf("--from-offset and --count need --history")
	case o.partition < -1:
		return nil, cli.UsageErrorf("--partition is %d: use 0 or more, or -1", o.partition)
	case !o.base64:
		return []byte(key), nil
	}
	decoded, err := base64.StdEncoding.DecodeString(key)
	if err != nil {
		return nil, cli.UsageErrorf("--key-base64: %w", err)
	}
	return decoded, nil
}

func runGet(ctx context.Context, a *cli.App, topic, name string, o getOptions) error {
	key, err := o.parse(name)
	if err != nil {
		return err
	}
	out, err := NewRecordWriter(a, o.print.format)
	if err != nil {
		return err
	}
	err = a.WithClient(func(c *client.Client) error {
		n, err := cli.RequireTopic(ctx, c, topic)
		if err == nil && o.partition >= 0 {
			_, err = ChoosePartitions(topic, n, []int32{o.partition})
		}
		if err != nil {
			return err
		}
		decodeWith(ctx, a, c.Admin(), out, o.print)
		keys := keysOf(c, topic, o.partition)
		if o.history {
			return printHistory(ctx, a, keys, key, o, out)
		}
		r, err := keys.Latest(ctx, key)
		if err != nil {
			return err
		}
		return out.Write([]*client.Record{r})
	}, a.ExplainWaits())
	if errors.Is(err, client.ErrKeyNotFound) {
		return cli.WithCode(cli.ExitNotFound, fmt.Errorf("no record of key %.200q found in topic %s", key, topic))
	}
	return err
}

func keysOf(c *client.Client, topic string, partition int32) *client.Keys {
	if partition >= 0 {
		return c.Keys(topic).InPartition(partition)
	}
	return c.Keys(topic)
}

func printHistory(
	ctx context.Context, a *cli.App, keys *client.Keys, key []byte, o getOptions, out *RecordWriter,
) (err error) {
	page, printed := client.KeyPage{More: true, Next: o.from}, 0
	for ; page.More && (o.count == 0 || printed < o.count); printed += len(page.Records) {
		if page, err = keys.Read(ctx, key, page.Next, max(o.count-printed, 0)); err != nil {
			return err
		}
		if err := out.Write(page.Records); err != nil {
			return err
		}
	}
	if page.LogStartOffset > o.from {
		cli.Printf(a.Stderr, "warning: the history may be incomplete: %s\n", replay.Deleted(page.LogStartOffset))
	}
	if page.Pending {
		cli.Printf(a.Stderr, "warning: the history ends before offset %d, which is in an open transaction\n", page.Next)
	}
	if printed == 0 {
		return client.ErrKeyNotFound
	}
	return nil
}
