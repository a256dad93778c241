package openwire

import (
	"bufio"
	"encoding/binary"
	"io"
	"time"

	"github.com/flotilla-log/flotilla/broker/internal/frontend/openwire/codec"
	"github.com/flotilla-log/flotilla/broker/internal/mq/jms"
	"github.com/flotilla-log/flotilla/broker/internal/server"
)

const (
	// loginFrameMax limits a frame before the client has logged in.
	loginFrameMax = 64 << 10
	// skippedFrameMax is the limit that the broker announces. Clients also apply it to the frames that they receive.
	skippedFrameMax = 256 << 20
	// initialDelay is how long a client may wait before it starts its heartbeats.
	initialDelay = inactivityMin
	// The client may choose the inactivity period between these bounds, or turn it off.
	inactivityMin, inactivityMax = 100 * time.Millisecond, server.IdleTimeout
)

// socket is the state that outlasts a JMS connection. Only the reader changes it.
type socket struct {
	*listener
	source io.Reader
	in     *bufio.Reader
	user   string // of the first login

	// These do not change after the negotiation.
	version                   int32
	inactivity                time.Duration
	software, softwareVersion string
}

func (s *socket) Read(b []byte) (int, error) { return s.source.Read(b) }

// readCommand passes the next command to handle. Each frame has its own buffer, since a message keeps referring to it.
func (c *conn) readCommand(handle func(codec.Command) error) error {
	var prefix [4]byte
	if _, err := io.ReadFull(c.socket.in, prefix[:]); err != nil {
		return err
	}
	size, limit := int(binary.BigEndian.Uint32(prefix[:])), loginFrameMax
	if c.open {
		limit = c.socket.frameMax()
	}
	if size > limit {
		return c.refuseFrame(size, limit)
	}
	if err := c.Hold(size); err != nil {
		return err
	}
	defer c.Release(size)
	frame := make([]byte, size)
	if _, err := io.ReadFull(c.socket.in, frame); err != nil {
		return err
	}
	cmd, err := codec.Decode(frame, c.socket.version)
	if err != nil {
		return jms.Errorf(jms.Invalid, "%v", err)
	}
	return handle(cmd)
}

// refuseFrame skips an oversized message and fails its send, which the failover transport would repeat forever if the
// connection were closed. Any other oversized frame ends the connection.
func (c *conn) refuseFrame(size, limit int) error {
	refusal := jms.Errorf(jms.TooLarge, "a frame of %d bytes exceeds the limit of %d", size, limit)
	if !c.open || size > skippedFrameMax {
		return refusal
	}
	head, _ := c.socket.in.Peek(c.socket.in.Size())
	cmd, _ := codec.Decode(head, c.socket.version)
	w, ok := cmd.(*codec.Message)
	if !ok || w.ID == (codec.MessageID{}) { // the ID follows the transaction
		return refusal
	}
	t, _ := c.transaction(w.Transaction)
	c.completion(w, t, size)(refusal)
	_, err := c.socket.in.Discard(size)
	return err
}

func (c *conn) encode(cmd codec.Command) []byte { return codec.Append(nil, c.socket.version, cmd) }

func (c *conn) write(cmd codec.Command) { c.Write(c.encode(cmd)) }

// offer sends the broker's wire format. Each side then uses the lower of two numbers, and the options that both offer.
func (c *conn) offer() {
	c.write(&codec.WireFormatInfo{Version: codec.MaxVersion, Options: codec.AppendMap(nil, map[string]any{
		"TightEncodingEnabled": false, "CacheEnabled": false, "StackTraceEnabled": false, "SizePrefixDisabled": false,
		"TcpNoDelayEnabled": true, "ProviderName": "Flotilla", "ProviderVersion": c.socket.release,
		"MaxFrameSize":                     int64(skippedFrameMax),
		"MaxInactivityDuration":            inactivityMax.Milliseconds(),
		"MaxInactivityDurationInitalDelay": initialDelay.Milliseconds(), // the protocol's spelling
	}, false)})
}

func (c *conn) negotiate(cmd codec.Command) error {
	info, ok := cmd.(*codec.WireFormatInfo)
	if !ok || info.Version < codec.MinVersion {
		return jms.Errorf(jms.Unsupported, "the client must first offer OpenWire version %d or later", codec.MinVersion)
	}
	options, err := codec.DecodeMap(info.Options)
	if err != nil {
		return jms.Errorf(jms.Invalid, "%v", err)
	}
	s := c.socket
	s.version = min(info.Version, codec.MaxVersion)
	s.software, _ = options["ProviderName"].(string)
	s.softwareVersion, _ = options["ProviderVersion"].(string)
	if ms, _ := options["MaxInactivityDuration"].(int64); ms > 0 {
		s.inactivity = max(time.Duration(min(ms, inactivityMax.Milliseconds()))*time.Millisecond, inactivityMin)
	}
	c.write(&codec.BrokerInfo{ID: s.name, Name: s.name})
	return nil
}
