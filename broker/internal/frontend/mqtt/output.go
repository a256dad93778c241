package mqtt

import (
	"cmp"
	"errors"
	"fmt"
	"os"
	"slices"
	"time"

	"github.com/flotilla-log/flotilla/broker/internal/frontend/mqtt/packet"
	"github.com/flotilla-log/flotilla/broker/internal/server"
)

// writeMax is how many bytes a client must read within writeTimeout.
const writeMax = 64 << 10

func (c *conn) send(p *packet.Packet) error {
	b := p.Append(nil, c.version)
	if !c.fits(len(b)) {
		return packet.PacketTooLarge.Errorf("%s exceeds the client's Maximum Packet Size", p.Type)
	}
	countPacket(&c.counters.Sent, p)
	c.write(b)
	return nil
}

// write sends whole packets, and reports whether it could. Only a stall ends the connection here. After any other
// failure the reader still handles what the client sent before it left, which may include DISCONNECT.
func (c *conn) write(parts ...[]byte) bool {
	c.writing.Lock()
	defer c.writing.Unlock()
	for _, part := range parts {
		for chunk := range slices.Chunk(part, writeMax) {
			if c.writeErr == nil {
				_ = c.nc.SetWriteDeadline(time.Now().Add(c.writeTimeout()))
				_, c.writeErr = c.stream.Write(chunk)
				c.counters.Sent.Bytes.Add(int64(len(chunk)))
			}
		}
	}
	if errors.Is(c.writeErr, os.ErrDeadlineExceeded) {
		c.Abort(fmt.Errorf("%w: %w", errLost, c.writeErr))
	}
	return c.writeErr == nil
}

// writeTimeout follows the keep-alive, because many clients do not read while they process a message.
func (c *conn) writeTimeout() time.Duration {
	if !server.Authenticated(c.nc.Conn) {
		return server.StallTimeout
	}
	return max(cmp.Or(c.Silence(), server.IdleTimeout), server.StallTimeout)
}
