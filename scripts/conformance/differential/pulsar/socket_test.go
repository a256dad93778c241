package pulsar

import (
	"encoding/binary"
	"fmt"
	"io"
	"net"
	"net/http"
	"regexp"
	"strings"

	"github.com/flotilla-log/flotilla/scripts/conformance/differential/harness"
)

// write is "write SOCKET FRAME", for what the Go client cannot show: topic watchers, and the end of a connection. The
// first use of a socket connects it, with the option topic to that topic's broker. The frame "end" closes the sending
// side, "watch" has the option pattern, and "claim" has mode and epoch. Responses and the server's close are events.
// A socket that connects with notices=false does not report that the server has closed its producer.
func (s *session) write(call harness.Call) []string {
	label := call.Arg(0)
	if s.sockets[label] == nil {
		conn, err := net.DialTimeout("tcp", s.brokerOf(call), operationTimeout)
		if err != nil {
			return []string{outcome(err)}
		}
		s.sockets[label] = conn.(*net.TCPConn)
		s.reading.Go(func() { s.readFrames(label, conn, call.Option("notices") != "false") })
	}
	// The reader reports a closed connection.
	if call.Arg(1) == "end" {
		_ = s.sockets[label].CloseWrite()
	} else {
		all := frames(s.namespace, s.topic(call.Option("topic")), s.topic(call.Option("pattern")))
		all["claim"] = claim(s.topic(call.Option("topic")), label, call.Option("mode"), call.Int("epoch", -1))
		_, _ = s.sockets[label].Write(all[call.Arg(1)])
	}
	return nil
}

var brokerURL = regexp.MustCompile(`pulsar://([^"]+)`)

func (s *session) brokerOf(call harness.Call) string {
	if topic := call.Option("topic"); topic != "" {
		r := s.request(call.Context, 0, http.MethodGet, "/lookup/v2/topic/persistent/"+s.namespace+"/"+topic, "")
		if found := brokerURL.FindSubmatch(r.body); found != nil {
			return string(found[1])
		}
	}
	return s.server.Addr("pulsar", call.Int("broker", 0))
}

var responses = map[int]string{commandConnected: "connected", commandReceipt: "receipt", commandSuccess: "success",
	commandCloseProducer: "close-producer", commandCloseConsumer: "close-consumer", commandPong: "pong"}

func (s *session) readFrames(label string, conn net.Conn, notices bool) {
	defer s.note(label, event{text: "closed by the server"})
	for {
		var size struct{ Frame, Command uint32 }
		if err := binary.Read(conn, binary.BigEndian, &size); err != nil {
			return
		}
		frame := make([]byte, size.Frame-4)
		if _, err := io.ReadFull(conn, frame); err != nil {
			return
		}
		outer, bodies := decode(frame[:size.Command])
		if kind := outer[1]; kind == commandPing {
			_, _ = conn.Write(sized(command(commandPong)))
		} else if notices || kind != commandCloseProducer {
			s.noteResponse(label, kind, strings.Join(bodies[kind], ""))
		}
	}
}

func (s *session) noteResponse(label string, kind int, body string) {
	numbers, texts := decode([]byte(body))
	topics := func(change string, names []string) {
		for _, name := range names {
			if !ownTopic.MatchString(name) {
				s.note(label, event{name, change + " " + s.local(name)})
			}
		}
	}
	switch kind {
	case commandError:
		s.note(label, event{text: fmt.Sprint("error ", numbers[2])})
	case commandSendError:
		s.note(label, event{text: fmt.Sprint("send-error ", numbers[3])})
	case commandProducerReady:
		text := "producer-ready"
		if ready, set := numbers[6]; set && ready == 0 {
			text = "producer-queued"
		} else if epoch, set := numbers[5]; set {
			text += fmt.Sprint(" epoch=", epoch)
		}
		s.note(label, event{text: text})
	case commandWatching:
		s.note(label, event{text: "watching"})
		topics("found", texts[3])
	case commandWatchUpdate:
		topics("deleted", texts[3])
		topics("found", texts[2])
	default:
		s.note(label, event{text: responses[kind]})
	}
}
