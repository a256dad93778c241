package mosquitto

import (
	"bufio"
	"fmt"
	"net"
	"strings"

	"github.com/eclipse/paho.golang/packets"

	"github.com/flotilla-log/flotilla/scripts/conformance/differential/harness"
)

// fenceID is the packet ID of the UNSUBSCRIBE with which a step waits for a message with QoS 0 to be stored.
const fenceID = 65535

// rank orders a connection's lines within a step. MQTT fixes the order of packets only within each rank.
type rank int

const (
	rankAnswer  rank = iota // PUBACK, PUBREC
	rankDone                // PUBCOMP
	rankOrdered             // CONNACK, SUBACK, UNSUBACK, PUBLISH
	rankRelease             // PUBREL
	rankEnd                 // DISCONNECT, and the end of the connection
	ranks
)

// connection is one network connection. The session's lock guards it.
type connection struct {
	session  *session
	name     string
	options  harness.Step // of the step connect
	socket   net.Conn
	version  int
	assigned string
	// delivered has the payloads of the unfinished deliveries by packet ID. All connections of a client ID share it.
	delivered map[uint16]string

	accepted, closed bool
	abandoned        bool // the client has closed the socket without waiting for the server
	lines            [ranks][]string
	statistics       map[string]bool
	messages         int              // counts the received PUBLISH packets
	unanswered       []packets.Packet // the withheld answers, in order
	unreleased       map[uint16]bool  // the client's messages whose PUBREL waits for the step release
	fences           int              // counts the PINGREQ and UNSUBSCRIBE packets whose answers are not reported
}

func (c *connection) send(p packets.Packet) {
	b, err := encode(p, c.version)
	if err != nil {
		c.note(rankEnd, "cannot encode: %v", err)
		return
	}
	_, _ = c.socket.Write(b) // the reader reports the end of the connection
}

func (c *connection) note(r rank, format string, args ...any) {
	c.lines[r] = append(c.lines[r], strings.Join(strings.Fields(fmt.Sprintf(format, args...)), " "))
}

// read runs until the connection ends.
func (c *connection) read() {
	in := bufio.NewReader(c.socket)
	for {
		p, err := decode(in, c.version)
		if err != nil {
			c.session.locked(func() { c.end(err) })
			return
		}
		c.session.locked(func() { c.handle(p) })
	}
}

func (c *connection) end(err error) {
	c.closed = true
	switch {
	case c.abandoned:
	case closedByServer(err):
		c.note(rankEnd, "closed")
	default:
		c.note(rankEnd, "cannot decode: %v", err)
	}
}

func (c *connection) handle(packet packets.Packet) {
	switch p := packet.(type) {
	case *packets.Connack:
		c.accepted = p.ReasonCode == 0
		if p.Properties != nil && p.Properties.AssignedClientID != "" {
			c.assigned = p.Properties.AssignedClientID
			c.session.clientIDs[c.assigned] = c.delivered
		}
		c.note(rankOrdered, "connack %s %s", flagged(p.SessionPresent, "present"), c.outcome(p.ReasonCode, p.Properties))
	case *packets.Publish:
		c.receive(p)
	case *packets.Puback:
		c.note(rankAnswer, "puback %d %s", p.PacketID, c.outcome(p.ReasonCode, p.Properties))
	case *packets.Pubrec:
		c.note(rankAnswer, "pubrec %d %s", p.PacketID, c.outcome(p.ReasonCode, p.Properties))
		if p.ReasonCode < 0x80 && !c.unreleased[p.PacketID] {
			c.send(&packets.Pubrel{PacketID: p.PacketID})
		}
	case *packets.Pubrel:
		c.release(p)
	case *packets.Pubcomp:
		c.note(rankDone, "pubcomp %d %s", p.PacketID, c.outcome(p.ReasonCode, p.Properties))
	case *packets.Suback:
		c.note(rankOrdered, "suback %d [% x] %s", p.PacketID, p.Reasons, c.properties(p.Properties))
	case *packets.Unsuback:
		if p.PacketID == fenceID {
			c.fences--
			return
		}
		c.note(rankOrdered, "unsuback %d [% x] %s", p.PacketID, p.Reasons, c.properties(p.Properties))
	case *packets.Pingresp:
		if c.fences > 0 {
			c.fences--
			return
		}
		c.note(rankOrdered, "pingresp")
	case *packets.Disconnect:
		c.note(rankEnd, "disconnect %s", c.outcome(p.ReasonCode, p.Properties))
	default:
		c.note(rankOrdered, "%T", p)
	}
}

// receive notes a delivery. The server chooses packet IDs freely, so a line says only whether one is repeated.
func (c *connection) receive(p *packets.Publish) {
	payload := shownPayload(p.Payload)
	if isStatistic(p.Topic) {
		c.statistics[c.describe(p, shapeOf(p.Payload))] = true
		payload = statisticPayload
	} else {
		line := c.describe(p, payload)
		if earlier, ok := c.delivered[p.PacketID]; ok && p.Duplicate {
			line += " with the ID of " + earlier
		}
		c.note(rankOrdered, "%s", line)
		c.messages++
	}
	switch p.QoS {
	case 1:
		c.delivered[p.PacketID] = payload
		c.answer(&packets.Puback{PacketID: p.PacketID})
	case 2:
		c.delivered[p.PacketID] = payload
		c.answer(&packets.Pubrec{PacketID: p.PacketID})
	}
	if c.options.Bool("respond") && p.Properties.ResponseTopic != "" {
		c.send(&packets.Publish{Topic: p.Properties.ResponseTopic, Payload: append([]byte("re:"), p.Payload...),
			Properties: &packets.Properties{CorrelationData: p.Properties.CorrelationData}})
	}
}

// release notes a PUBREL, unless it is for a statistic. Those are due at any time, so a connection can end between the
// choice of a packet ID and its PUBLISH. The next connection then gets a PUBREL for an unknown ID.
func (c *connection) release(p *packets.Pubrel) {
	of, known := c.delivered[p.PacketID]
	if !known && c.session.watchesStatistics {
		of = statisticPayload
	}
	if of != statisticPayload {
		c.note(rankRelease, "pubrel %s %s", of, c.outcome(p.ReasonCode, p.Properties))
	}
	c.answer(&packets.Pubcomp{PacketID: p.PacketID})
}

func (c *connection) answer(p packets.Packet) {
	if c.options.Option("ack") == "manual" {
		c.unanswered = append(c.unanswered, p)
	} else {
		c.send(p)
	}
}
