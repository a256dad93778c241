package pulsar

import (
	"encoding/binary"
	"slices"
)

// Numbers of commands in Pulsar's protocol.
const (
	commandConnect       = 2
	commandConnected     = 3
	commandSubscribe     = 4
	commandProducer      = 5
	commandSend          = 6
	commandReceipt       = 7
	commandSendError     = 8
	commandFlow          = 11
	commandUnsubscribe   = 12
	commandSuccess       = 13
	commandError         = 14
	commandCloseProducer = 15
	commandCloseConsumer = 16
	commandProducerReady = 17
	commandPing          = 18
	commandPong          = 19
	commandWatch         = 64
	commandWatching      = 65
	commandWatchUpdate   = 66
)

// encode returns a Protobuf message whose fields are numbered from 1. A field is an int or a string, or nil if absent.
func encode(fields ...any) (b []byte) {
	for i, field := range fields {
		tag := uint64(i+1) << 3
		switch v := field.(type) {
		case int:
			b = binary.AppendUvarint(binary.AppendUvarint(b, tag), uint64(v))
		case string:
			b = append(binary.AppendUvarint(binary.AppendUvarint(b, tag|2), uint64(len(v))), v...)
		}
	}
	return b
}

// decode reads a Protobuf message that has only varints and strings.
func decode(b []byte) (numbers map[int]int, texts map[int][]string) {
	numbers, texts = map[int]int{}, map[int][]string{}
	next := func() int {
		value, size := binary.Uvarint(b)
		b = b[min(max(size, 1), len(b)):]
		return int(value)
	}
	for len(b) > 0 {
		tag := next()
		value := next()
		if tag&7 == 0 {
			numbers[tag>>3] = value
			continue
		}
		texts[tag>>3] = append(texts[tag>>3], string(b[:value]))
		b = b[value:]
	}
	return numbers, texts
}

func sized(parts ...[]byte) []byte {
	b := slices.Concat(parts...)
	return append(binary.BigEndian.AppendUint32(nil, uint32(len(b))), b...)
}

func command(kind int, fields ...any) []byte {
	outer := make([]any, kind)
	outer[0], outer[kind-1] = kind, string(encode(fields...))
	return sized(encode(outer...))
}

// claim returns a request for the producer 1 with an access mode. A negative epoch is left out.
func claim(topic, name, mode string, epoch int) []byte {
	fields := []any{topic, 1, 1, name, 9: slices.Index([]string{"shared", "exclusive", "wait", "fence"}, mode)}
	if epoch >= 0 {
		fields = append(fields, epoch)
	}
	return sized(command(commandProducer, fields...))
}

// frames returns the frames that the verb "write" can send. The producer, the consumer and the watcher have the ID 1.
func frames(namespace, topic, pattern string) map[string][]byte {
	content := append(sized(encode("raw", 0, 1)), "m1"...)
	return map[string][]byte{
		"connect":        sized(command(commandConnect, "raw", nil, nil, 20)),
		"ping":           sized(command(commandPing)),
		"producer":       sized(command(commandProducer, topic, 1, 1, "raw")),
		"send":           sized(command(commandSend, 1, 0), content),
		"corrupt-send":   sized(command(commandSend, 1, 0), []byte{0x0e, 0x01, 0, 0, 0, 0}, content),
		"close-producer": sized(command(commandCloseProducer, 1, 2)),
		"subscribe":      sized(command(commandSubscribe, topic, "raw", 0, 1, 3)),
		"flow":           sized(command(commandFlow, 1, 10)),
		"unsubscribe":    sized(command(commandUnsubscribe, 1, 4)),
		"close-consumer": sized(command(commandCloseConsumer, 1, 5)),
		"watch":          sized(command(commandWatch, 6, 1, namespace, pattern)),
		"unknown":        sized(command(99)),
		"malformed":      sized(sized([]byte{0xff})),
		"oversized":      {0x7f, 0, 0, 0, 0, 0, 0, 4},
	}
}
