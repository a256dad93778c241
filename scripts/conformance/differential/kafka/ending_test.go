package kafka

import (
	"encoding/binary"
	"errors"
	"fmt"
	"io"
	"net"
	"os"
	"slices"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"
)

// disconnect GROUP MEMBER TOPIC/PARTITION closes the connection of a share session without ending the session.
func (s *session) dropShareSession() []string {
	r := s.stepShare()
	s.disconnect(r.link)
	delete(r.sessionEpochs, r.link)
	return nil
}

// pipeline TOPIC FRAME... [then=shutdown|close] writes frames at once to a new connection with the topic's leader, and
// may then close it for writing, or entirely. The answer says which frames got a response, and whether the broker
// closed the connection.
func (s *session) pipeline() []string {
	topic := s.name(s.step.Arg(0))
	defer s.disconnect("pipeline")
	conn, err := s.connect(link{"pipeline", s.leader(topic, 0)()})
	if err != nil {
		return []string{err.Error()}
	}
	var frames []byte
	for i, kind := range s.argsFrom(1) {
		frames = append(frames, s.frame(kind, topic, int32(i+1))...)
	}
	_, err = conn.Write(frames)
	if err == nil && s.step.Option("then") == "shutdown" {
		err = conn.(*net.TCPConn).CloseWrite()
	}
	switch {
	case err != nil:
		return []string{err.Error()}
	case s.step.Option("then") == "close":
		return nil
	}
	return s.readToEnd(conn)
}

func (s *session) readToEnd(conn net.Conn) (lines []string) {
	const stillOpen = "the connection stays open"
	for {
		wait := 2 * s.step.Quiet()
		if want, ok := s.step.Expected(); ok && slices.Index(want, stillOpen) != len(lines) {
			wait = s.step.Patience()
		}
		var header struct{ Size, Correlation int32 }
		err := errors.Join(conn.SetReadDeadline(time.Now().Add(wait)), binary.Read(conn, binary.BigEndian, &header))
		if err == nil {
			_, err = io.CopyN(io.Discard, conn, int64(header.Size)-4)
		}
		switch {
		case errors.Is(err, os.ErrDeadlineExceeded):
			return append(lines, stillOpen)
		case err != nil:
			return append(lines, errClosed.Error())
		}
		lines = append(lines, fmt.Sprint("response ", header.Correlation))
	}
}

// frame returns a request of a kind. The malformed kinds are made from a Metadata request.
func (s *session) frame(kind, topic string, correlation int32) []byte {
	const keyAt, versionAt = 4, 6
	var req kmsg.Request = &kmsg.MetadataRequest{Version: 4, Topics: []kmsg.MetadataRequestTopic{{Topic: &topic}}}
	switch kind {
	case "produce", "unacknowledged":
		req = &kmsg.ProduceRequest{Version: 7, Acks: map[string]int16{"produce": -1}[kind], TimeoutMillis: longTimeout,
			Topics: []kmsg.ProduceRequestTopic{{Topic: topic,
				Partitions: []kmsg.ProduceRequestTopicPartition{{Records: s.encode(s.newBatch([]string{"v"}))}}}}}
	case "newer-versions":
		req = &kmsg.ApiVersionsRequest{Version: 99}
	case "handshake":
		req = &kmsg.SASLHandshakeRequest{Version: 1, Mechanism: "OTHER"}
	}
	frame := formatter.AppendRequest(nil, req, correlation)
	switch kind {
	case "unknown-key":
		binary.BigEndian.PutUint16(frame[keyAt:], 999)
	case "unknown-version":
		binary.BigEndian.PutUint16(frame[versionAt:], 99)
	case "negative-size":
		return binary.BigEndian.AppendUint32(nil, 1<<31)
	case "oversized":
		binary.BigEndian.PutUint32(frame, 1<<30)
	case "empty":
		return make([]byte, keyAt)
	case "incomplete":
		return frame[:len(frame)-3]
	case "truncated":
		frame = frame[:len(frame)-3]
		binary.BigEndian.PutUint32(frame, uint32(len(frame)-keyAt))
	case "padded":
		frame = append(frame, 0, 0)
		binary.BigEndian.PutUint32(frame, uint32(len(frame)-keyAt))
	}
	return frame
}
