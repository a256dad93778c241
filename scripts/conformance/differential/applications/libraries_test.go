package applications

import (
	"context"
	"fmt"
)

// library is a Go client library. Its methods are the requests of the drivers' protocol.
type library interface {
	write(ctx context.Context, codec, ending string, records []record) ([]int64, error)
	read(ctx context.Context, from int64, count int) ([]record, error)
	bounds(ctx context.Context) ([]int64, error)
	resume(ctx context.Context) ([]record, error)
	commit(ctx context.Context, offset int64, metadata string) error
	committed(ctx context.Context) (int64, string, error)
	configure(ctx context.Context, name, value string) error
	setting(ctx context.Context, name string) (string, error)
}

type target struct {
	brokers []string
	topic   string
}

var goLibraries = map[string]func(target) library{
	"franz-go": func(t target) library { return withFranz(t) },
	"sarama":   func(t target) library { return withSarama(t) },
	"kafka-go": func(t target) library { return withKafkaGo(t) },
}

func askGo(ctx context.Context, l library, verb string, args []string) []string {
	switch verb {
	case "write":
		records := make([]record, len(args)-2)
		for i, text := range args[2:] {
			records[i], _ = parseRecord(text)
		}
		return answer(l.write(ctx, args[0], args[1], records))
	case "read":
		return answer(l.read(ctx, number(args[0]), int(number(args[1]))))
	case "bounds":
		return answer(l.bounds(ctx))
	case "resume":
		return answer(l.resume(ctx))
	case "commit":
		return answer[any](nil, l.commit(ctx, number(args[0]), args[1]))
	case "committed":
		offset, metadata, err := l.committed(ctx)
		return answer([]any{offset, metadata}, err)
	case "configure":
		return answer[any](nil, l.configure(ctx, args[0], args[1]))
	case "setting":
		value, err := l.setting(ctx, args[0])
		return answer([]string{value}, err)
	}
	panic("the Go libraries have no verb " + verb)
}

func answer[T any](values []T, err error) []string {
	if err != nil {
		return []string{"error " + err.Error()}
	}
	return each(values, func(value T) string { return fmt.Sprint(value) })
}

func each[From, To any](values []From, convert func(From) To) []To {
	var converted []To
	for _, value := range values {
		converted = append(converted, convert(value))
	}
	return converted
}
