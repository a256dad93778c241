package mosquitto

import (
	"context"
	"encoding/hex"
	"fmt"
	"maps"
	"net"
	"os/exec"
	"path/filepath"
	"slices"
	"strconv"
	"strings"

	"github.com/eclipse/paho.golang/packets"

	"github.com/flotilla-log/flotilla/scripts/conformance/differential/harness"
)

// optional returns the value of a numeric option, or nil.
func optional[T byte | uint16 | uint32 | int](step harness.Step, name string) *T {
	n, err := strconv.ParseInt(step.Option(name), 0, 64)
	if err != nil {
		return nil
	}
	return new(T(n))
}

func reasonOf(step harness.Step) byte {
	if code := optional[byte](step, "reason"); code != nil {
		return *code
	}
	return 0
}

// userProperties returns the values of the options with a name. Each has the form KEY:VALUE.
func userProperties(step harness.Step, name string) (users []packets.User) {
	for _, option := range step.Options() {
		if key, value, _ := strings.Cut(option[1], ":"); option[0] == name {
			users = append(users, packets.User{Key: key, Value: value})
		}
	}
	return users
}

// messageProperties reads the options format, expiry, type, response, correlation and user, each after a prefix.
func (s *session) messageProperties(step harness.Step, prefix string) *packets.Properties {
	return &packets.Properties{PayloadFormat: optional[byte](step, prefix+"format"),
		MessageExpiry: optional[uint32](step, prefix+"expiry"), ContentType: step.Option(prefix + "type"),
		ResponseTopic:   s.qualified(step.Option(prefix + "response")),
		CorrelationData: []byte(step.Option(prefix + "correlation")), User: userProperties(step, prefix+"user")}
}

// connect is the verb "connect NAME". An earlier connection with that name is called NAME' from then on.
//
//	version=3|4|5, level, protocol    the version, and what CONNECT says instead of its level and its name
//	id, id-size                       the client ID, which is NAME by default. @NAME is the one assigned to NAME
//	clean=false, session-expiry, keep-alive, username, password, receive-max, packet-max, alias-max, problems,
//	response-info, method, user       the fields and properties of CONNECT
//	will=TOPIC, will-payload, will-size, will-qos, will-retain, will-delay, and will- with each message property
//	broker=N, server=defaults         where to connect
//	login=USER                        connects to a server with ACLs; see addACL
//	websocket=true                    see dial
//	after=drop|disconnect             ends the earlier connection, and does not wait for the server to notice
//	ack=manual                        withholds the answers to deliveries until the step ack
//	respond=true                      answers each message that has a response topic
//	pool=NAME                         reports this connection together with the others of the pool
//	reasons=true, aged=SECONDS        see connection.properties and connection.expiry
func (s *session) connect(call harness.Call) []string {
	listener := "mqtt"
	if call.Option("server") == "defaults" {
		listener = "defaults"
	}
	s.locked(func() { s.retire(call.Arg(0), call.Option("after")) })
	socket, err := s.dial(call, listener)
	if err != nil {
		return []string{"cannot connect"}
	}
	c := &connection{session: s, name: call.Arg(0), options: call.Step, socket: socket,
		version: call.Int("version", 5), statistics: map[string]bool{}, unreleased: map[uint16]bool{}}
	s.locked(func() {
		p := s.connectPacket(call.Step, c.version)
		if name := call.Option("login"); name != "" {
			p.Username, p.Password = name, []byte(password)
			p.UsernameFlag, p.PasswordFlag = true, true
		}
		c.delivered = s.clientIDs[p.ClientID]
		if c.delivered == nil || p.CleanStart {
			c.delivered = map[uint16]string{}
		}
		if p.ClientID != "" {
			s.clientIDs[p.ClientID] = c.delivered
		}
		s.connections = append(s.connections, c)
		s.named[c.name] = c
		c.send(p)
	})
	s.readers.Go(c.read)
	s.await(call, func() bool { return c.accepted || c.closed })
	return nil
}

func (s *session) retire(name, how string) {
	c := s.named[name]
	if c == nil {
		return
	}
	c.name += "'"
	if how == "disconnect" {
		c.send(&packets.Disconnect{})
	}
	if how != "" {
		c.abandoned = true
		_ = c.socket.Close()
	}
}

func (s *session) clientID(step harness.Step) string {
	id, given := step.Lookup("id")
	if other := s.named[strings.TrimPrefix(id, "@")]; other != nil && strings.HasPrefix(id, "@") {
		return other.assigned
	}
	if !given {
		id = step.Arg(0)
	}
	if id == "" {
		return ""
	}
	return padded(s.namespace+id, step.Int("id-size", 0))
}

func padded(text string, size int) string { return text + strings.Repeat("x", max(size-len(text), 0)) }

func (s *session) connectPacket(step harness.Step, version int) *packets.Connect {
	p := &packets.Connect{ProtocolName: "MQTT", ProtocolVersion: byte(step.Int("level", version)),
		ClientID: s.clientID(step), CleanStart: step.Option("clean") != "false",
		KeepAlive: uint16(step.Int("keep-alive", 0)), Password: []byte(step.Option("password")),
		WillQOS: byte(step.Int("will-qos", 0)), WillRetain: step.Bool("will-retain"),
		Properties: &packets.Properties{SessionExpiryInterval: optional[uint32](step, "session-expiry"),
			ReceiveMaximum: optional[uint16](step, "receive-max"), MaximumPacketSize: optional[uint32](step, "packet-max"),
			TopicAliasMaximum: optional[uint16](step, "alias-max"), RequestProblemInfo: optional[byte](step, "problems"),
			RequestResponseInfo: optional[byte](step, "response-info"), AuthMethod: step.Option("method"),
			User: userProperties(step, "user")}}
	if name, ok := step.Lookup("protocol"); ok {
		p.ProtocolName = name
	} else if version == 3 {
		p.ProtocolName = "MQIsdp"
	}
	p.Username, p.UsernameFlag = step.Lookup("username")
	_, p.PasswordFlag = step.Lookup("password")
	p.WillTopic, p.WillFlag = step.Lookup("will")
	p.WillTopic = s.qualified(p.WillTopic)
	p.WillMessage = []byte(padded(step.Option("will-payload"), step.Int("will-size", 0)))
	p.WillProperties = s.messageProperties(step, "will-")
	p.WillProperties.WillDelayInterval = optional[uint32](step, "will-delay")
	if p.WillFlag && p.WillRetain {
		s.retained[p.WillTopic] = true
	}
	return p
}

// act runs the verbs whose first argument names an open connection.
//
//	publish NAME TOPIC PAYLOAD   qos, retain, dup, alias, sub-id, packet-id and the message properties. size pads the
//	                             payload, levels adds levels to the topic, count repeats the message with a number,
//	                             and release=false withholds PUBREL
//	release NAME packet-id=N     sends PUBREL
//	subscribe NAME FILTER...     qos, no-local, as-published, handling, sub-id, user, packet-id. size pads each filter
//	unsubscribe NAME FILTER...   user, packet-id
//	ack NAME                     sends the withheld answers. count limits them, skip passes over the first ones, and
//	                             reason is their reason code
//	disconnect NAME              reason, session-expiry, user
//	drop NAME                    ends the connection without DISCONNECT
//	raw NAME HEX                 sends bytes
func (s *session) act(call harness.Call) (problem []string) {
	var c *connection
	s.locked(func() {
		c = s.named[call.Arg(0)]
		if c == nil || c.closed {
			problem = []string{"not connected"}
		} else if err := s.send(c, call.Step); err != nil {
			problem = []string{err.Error()}
		}
	})
	if problem == nil && (call.Verb == "disconnect" || call.Verb == "drop") {
		s.await(call, func() bool { return c.closed })
	}
	s.awaitFences(call)
	return problem
}

func (s *session) send(c *connection, step harness.Step) error {
	users := &packets.Properties{User: userProperties(step, "user")}
	switch step.Verb {
	case "publish":
		s.publish(c, step)
	case "release":
		c.send(&packets.Pubrel{PacketID: uint16(step.Int("packet-id", 1))})
	case "subscribe":
		p := &packets.Subscribe{PacketID: s.nextID(step), Properties: users}
		p.Properties.SubscriptionIdentifier = optional[int](step, "sub-id")
		for _, filter := range s.filters(step) {
			s.watchesStatistics = s.watchesStatistics || isStatistic(filter)
			p.Subscriptions = append(p.Subscriptions, packets.SubOptions{Topic: filter, QoS: byte(step.Int("qos", 0)),
				NoLocal: step.Bool("no-local"), RetainAsPublished: step.Bool("as-published"),
				RetainHandling: byte(step.Int("handling", 0))})
		}
		c.send(p)
	case "unsubscribe":
		c.send(&packets.Unsubscribe{PacketID: s.nextID(step), Topics: s.filters(step), Properties: users})
	case "ack":
		c.acknowledge(step)
	case "disconnect":
		users.SessionExpiryInterval = optional[uint32](step, "session-expiry")
		c.send(&packets.Disconnect{ReasonCode: reasonOf(step), Properties: users})
	case "drop":
		closeWrite(c.socket)
	case "raw":
		b, err := hex.DecodeString(strings.Join(step.Args()[1:], ""))
		if err != nil {
			return err
		}
		_, _ = c.socket.Write(b) // the reader reports the end of the connection
	default:
		return fmt.Errorf("unknown verb %q", step.Verb)
	}
	return nil
}

func (s *session) nextID(step harness.Step) uint16 {
	if id := optional[uint16](step, "packet-id"); id != nil {
		return *id
	}
	s.packetID++
	return s.packetID
}

func (s *session) filters(step harness.Step) (filters []string) {
	for _, filter := range step.Args()[1:] {
		filters = append(filters, padded(s.qualified(filter), step.Int("size", 0)))
	}
	return filters
}

func (s *session) publish(c *connection, step harness.Step) {
	p := &packets.Publish{Topic: s.qualified(step.Arg(1)) + strings.Repeat("/l", step.Int("levels", 0)),
		QoS: byte(step.Int("qos", 0)), Retain: step.Bool("retain"), Duplicate: step.Bool("dup"),
		Properties: s.messageProperties(step, "")}
	p.Properties.TopicAlias = optional[uint16](step, "alias")
	p.Properties.SubscriptionIdentifier = optional[int](step, "sub-id")
	if p.Retain && p.Topic != "" {
		s.retained[p.Topic] = true
	}
	count := step.Int("count", 1)
	for i := range count {
		p.Payload = []byte(padded(step.Arg(2)+flagged(count > 1, strconv.Itoa(i+1)), step.Int("size", 0)))
		if p.QoS > 0 {
			p.PacketID = s.nextID(step)
			c.unreleased[p.PacketID] = step.Option("release") == "false"
		}
		c.send(p)
	}
	if p.QoS == 0 {
		c.fences++
		c.send(&packets.Unsubscribe{PacketID: fenceID, Topics: []string{s.qualified("fence")}})
	}
}

func (c *connection) acknowledge(step harness.Step) {
	first := min(step.Int("skip", 0), len(c.unanswered))
	end := min(first+step.Int("count", len(c.unanswered)), len(c.unanswered))
	for _, packet := range c.unanswered[first:end] {
		switch p := packet.(type) {
		case *packets.Puback:
			p.ReasonCode = reasonOf(step)
		case *packets.Pubrec:
			p.ReasonCode = reasonOf(step)
		}
		c.send(packet)
	}
	c.unanswered = slices.Delete(c.unanswered, first, end)
}

// statistics is the verb "statistics NAME [retained=true]". It lists the different messages below $SYS/broker/ that a
// connection has received. Other steps leave them out, because they arrive at any time.
func (s *session) statistics(call harness.Call) []string {
	return call.Settle(func() (lines []string) {
		s.locked(func() {
			if c := s.named[call.Arg(0)]; c != nil {
				lines = slices.Sorted(maps.Keys(c.statistics))
			}
		})
		return slices.DeleteFunc(lines, func(line string) bool {
			return call.Bool("retained") && !strings.HasSuffix(line, " retain")
		})
	})
}

// tally is the verb "tally POOL". It says how many messages the pool's members have received, in ascending order.
func (s *session) tally(call harness.Call) []string {
	var counts []int
	s.locked(func() {
		for _, c := range s.connections {
			if c.options.Option("pool") == call.Arg(0) {
				counts = append(counts, c.messages)
			}
		}
	})
	slices.Sort(counts)
	return []string{fmt.Sprint(counts)}
}

// runTool is the verb "tool pub|sub|rr ARGUMENT...". It runs one of Mosquitto's programs to its end.
func (s *session) runTool(call harness.Call) (lines []string) {
	if len(call.Words) == 0 {
		return []string{"no program"}
	}
	host, port, _ := net.SplitHostPort(s.server.Addr("mqtt", 1))
	args := []string{"-h", host, "-p", port}
	for _, arg := range call.Words[1:] {
		args = append(args, strings.ReplaceAll(arg, "%n", s.namespace))
	}
	program := filepath.Join(s.server.Facts["tools"], "mosquitto_"+call.Words[0])
	ctx, cancel := context.WithTimeout(call.Context, 3*call.Patience())
	defer cancel()
	out, err := exec.CommandContext(ctx, program, args...).CombinedOutput()
	for line := range strings.Lines(string(out)) {
		lines = append(lines, s.shown(strings.TrimSuffix(line, "\n")))
	}
	if err != nil {
		lines = append(lines, err.Error())
	}
	return lines
}
