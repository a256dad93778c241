package main

import (
	"bytes"
	"cmp"
	"crypto/tls"
	"encoding/binary"
	"fmt"
	"io"
	"net"
	"strings"
	"time"

	"google.golang.org/protobuf/encoding/protowire"
)

// Types of Pulsar's commands.
const (
	pulsarConnect, pulsarConnected        = 2, 3
	pulsarSubscribe, pulsarSuccess        = 4, 13
	pulsarProducer, pulsarProducerSuccess = 5, 17
	pulsarSend, pulsarReceipt             = 6, 7
	pulsarFlow, pulsarMessage             = 11, 9
	pulsarAck, pulsarAckResponse          = 10, 38
	pulsarPing, pulsarPong                = 18, 19
	pulsarLookup, pulsarLookupResponse    = 23, 24
)

// protoFields is a Protocol Buffers message. Each value is an int or a string.
type protoFields map[protowire.Number]any

func (f protoFields) encode() string {
	var b []byte
	for n, v := range f {
		if s, ok := v.(string); ok {
			b = protowire.AppendString(protowire.AppendTag(b, n, protowire.BytesType), s)
		} else {
			b = protowire.AppendVarint(protowire.AppendTag(b, n, protowire.VarintType), uint64(v.(int)))
		}
	}
	return string(b)
}

func (f protoFields) text(n protowire.Number) string {
	s, _ := f[n].(string)
	return s
}

func decodeFields(b []byte) protoFields {
	for f := (protoFields{}); ; {
		n, kind, size := protowire.ConsumeField(b)
		if size < 0 {
			return f
		}
		if value := b[protowire.SizeTag(n):]; kind == protowire.BytesType {
			f[n], _ = protowire.ConsumeString(value)
		} else {
			v, _ := protowire.ConsumeVarint(value)
			f[n] = int(v)
		}
		b = b[size:]
	}
}

func sized(s string) string { return string(binary.BigEndian.AppendUint32(nil, uint32(len(s)))) + s }

func readSized(r io.Reader) ([]byte, error) {
	var size uint32
	if err := binary.Read(r, binary.BigEndian, &size); err != nil {
		return nil, err
	}
	b := make([]byte, size)
	_, err := io.ReadFull(r, b)
	return b, err
}

// pulsarConn has one producer or consumer. After an error, its methods do nothing.
type pulsarConn struct {
	conn    net.Conn
	err     error
	content *bytes.Buffer // what follows the last command
}

func (w *workload) dialPulsar(addr string) *pulsarConn {
	c, dialer := new(pulsarConn), tls.Dialer{NetDialer: &net.Dialer{Timeout: attemptTimeout}, Config: w.serverTLS}
	c.conn, c.err = dialer.DialContext(w.ctx, "tcp", addr)
	c.send(pulsarConnect, protoFields{1: "soak", 3: appUser + ":" + w.password, 4: 20, 5: "basic"}, "")
	c.await(pulsarConnected)
	return c
}

// dialPulsarLeader looks a topic up through the load balancer.
func (w *workload) dialPulsarLeader(topic string) *pulsarConn {
	c := w.dialPulsar(w.pulsar.Addr())
	defer c.close()
	c.send(pulsarLookup, protoFields{1: topic, 2: 0}, "")
	found := c.await(pulsarLookupResponse)
	if addr, ok := strings.CutPrefix(found.text(2), "pulsar+ssl://"); ok {
		return w.dialPulsar(addr)
	}
	return &pulsarConn{err: cmp.Or(c.err, fmt.Errorf("lookup: %v", found))}
}

func (c *pulsarConn) close() {
	if c.conn != nil {
		_ = c.conn.Close()
	}
}

func (c *pulsarConn) send(kind int, command protoFields, content string) {
	if c.err == nil {
		_ = c.conn.SetDeadline(time.Now().Add(attemptTimeout))
		base := protoFields{1: kind, protowire.Number(kind): command.encode()}
		_, c.err = io.WriteString(c.conn, sized(sized(base.encode())+content))
	}
}

func (c *pulsarConn) await(want int) protoFields {
	for c.err == nil {
		frame, err := readSized(c.conn)
		c.content = bytes.NewBuffer(frame)
		b, _ := readSized(c.content)
		base := decodeFields(b)
		kind, _ := base[1].(int)
		switch command := decodeFields([]byte(base.text(protowire.Number(kind)))); {
		case err != nil:
			c.err = err
		case kind == want:
			return command
		case kind == pulsarPing:
			c.send(pulsarPong, nil, "")
		default:
			c.err = fmt.Errorf("command %d: %v", kind, command)
		}
	}
	return nil
}

// payload returns that of the last message.
func (c *pulsarConn) payload() string {
	c.content.Next(6) // the checksum
	_, c.err = readSized(c.content)
	return c.content.String()
}
