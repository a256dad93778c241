// Package linetest is the smallest complete front end. It is an example and a test: no release registers it.
//
// A client sends "LOGIN user password" or "PUT topic value" on a line. It gets "OK", or "ERR" and an error code.
package linetest

import (
	"bufio"
	"context"
	"fmt"
	"strings"
	"time"

	"github.com/spf13/pflag"

	"github.com/flotilla-log/flotilla/broker/api"
	"github.com/flotilla-log/flotilla/broker/internal/server"
	"github.com/flotilla-log/flotilla/proto/record"
)

// Protocol is the entry for the registry.
var Protocol = &server.Protocol{
	Name: "line", Title: "line", Listener: "LINE",
	Flags: func(fs *pflag.FlagSet) { fs.Int("line-max-bytes", 64<<10, "maximum length of a line") },
	Start: func(s *server.Server, h server.Host) error {
		maxBytes, err := h.Flags.GetInt("line-max-bytes")
		s.HandleTCP(func(c *server.Client) { serve(c, maxBytes) })
		return err
	},
}

func serve(c *server.Client, maxBytes int) {
	lines := bufio.NewReaderSize(c, maxBytes)
	for {
		line, err := lines.ReadSlice('\n')
		if err != nil {
			return
		}
		reply := "OK"
		if err := handle(c, string(line[:len(line)-1])); err != nil {
			reply = "ERR " + api.CodeOf(err).String()
		}
		if _, err := fmt.Fprintln(c, reply); err != nil {
			return
		}
	}
}

func handle(c *server.Client, line string) error {
	verb, rest, _ := strings.Cut(line, " ")
	name, value, _ := strings.Cut(rest, " ")
	switch verb {
	case "LOGIN":
		return c.LogIn(name, value)
	case "PUT":
		return c.Do("PUT", api.UsesProduce, len(line), func(ctx context.Context, b api.Broker) error {
			return put(ctx, b, name, value)
		})
	}
	return api.Errorf(api.CodeInvalidRequest, "unknown command")
}

func put(ctx context.Context, b api.Broker, topic, value string) error {
	builder := record.NewBuilder(record.BuilderOptions{ProducerID: -1, ProducerEpoch: -1, BaseSequence: -1})
	if err := builder.Append(record.Record{Value: []byte(value), Timestamp: time.Now().UnixMilli()}); err != nil {
		return err
	}
	batch, err := builder.Build()
	if err == nil {
		_, err = b.Append(ctx, api.AppendRequest{TopicPartition: api.TopicPartition{Topic: topic}, Batch: batch})
	}
	return err
}
