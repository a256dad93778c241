package access

import (
	"crypto/tls"
	"errors"
	"fmt"
	"slices"

	"github.com/flotilla-log/flotilla/broker/api"
	"github.com/flotilla-log/flotilla/broker/brokertest/testclient/mqttclient"
	"github.com/flotilla-log/flotilla/broker/internal/frontend/mqtt/packet"
	"github.com/flotilla-log/flotilla/broker/internal/mqtt"
)

var mqttWays = ways{listener: "mqtt", in: []path{
	{name: "PUBLISH", kinds: anMQTTTopic, open: publishedOverMQTT(false)},
	{name: "retained PUBLISH", kinds: anMQTTTopic, open: publishedOverMQTT(true)},
	{name: "will", kinds: anMQTTTopic, silent: true, open: func(t *trial) func() {
		var d *device
		return t.ahead(func(body string) { d = t.leaveWill(body, 0) }, func() {
			d.drop()
			t.endSession()
		})
	}},
	{name: "will at a takeover", kinds: anMQTTTopic, silent: true, open: func(t *trial) func() {
		return t.ahead(func(body string) { t.leaveWill(body, 0) }, t.endSession)
	}},
	{name: "delayed will of an offline session", kinds: anMQTTTopic, silent: true, open: func(t *trial) func() {
		return t.ahead(func(body string) { t.leaveWill(body, hour).drop() }, t.endSession)
	}},
	{name: "PUBLISH to $topic", kinds: aLog, open: func(t *trial) func() {
		t.useNamed()
		return publishedOverMQTT(false)(t)
	}},
	{name: "delayed will to $topic", kinds: aLog, silent: true, open: func(t *trial) func() {
		t.useNamed()
		return t.ahead(func(body string) { t.leaveWill(body, hour).drop() }, t.endSession)
	}},
	{name: "PUBLISH through amq.topic", kinds: aTopic, silent: true, open: func(t *trial) func() {
		t.allowAllMQTT()
		return publishedOverMQTT(false)(t)
	}},
	{name: "will through amq.topic", kinds: aTopic, silent: true, open: func(t *trial) func() {
		t.allowAllMQTT()
		return t.ahead(func(body string) { t.leaveWill(body, 0) }, t.endSession)
	}},
}, out: []path{
	{name: "SUBSCRIBE to $topic", kinds: aLog, open: func(t *trial) func() {
		t.useNamed()
		// After its first message, the witness is at the end of the log. It gets each later one together with the user.
		witness := t.dialMQTT(t.broker.root, packet.Login{ClientID: "watching-" + t.own}).subscribe(t.key)
		t.put("first")
		must(t.T, errorOf(witness.read()))
		d := t.device(packet.Login{CleanStart: true}).subscribe(t.key, t.own)
		return func() {
			must(t.T, errorOf(witness.read()))
			d.receiveBefore(t.own)
		}
	}},
	{name: "shared subscription to $topic", kinds: aLog, open: func(t *trial) func() {
		t.useNamed()
		d := t.device(packet.Login{CleanStart: true}).subscribe("$share/" + t.own + "/" + t.key)
		return func() {
			p, err := d.read()
			t.receive(string(p.Payload), err)
		}
	}},
	{name: "SUBSCRIBE", kinds: anMQTTTopic, open: func(t *trial) func() {
		d := t.device(packet.Login{CleanStart: true}).subscribe(t.name+"/#", t.own)
		return func() { d.receiveBefore(t.own) }
	}},
	{name: "retained message", kinds: anMQTTTopic, open: func(t *trial) func() {
		return func() {
			t.note(t.rootMQTT().publish(t.key, t.body, true))
			t.device(packet.Login{CleanStart: true}).subscribe(t.name+"/#", t.own).receiveBefore(t.own)
		}
	}},
	{name: "shared subscription", kinds: anMQTTTopic, open: func(t *trial) func() {
		d := t.device(packet.Login{CleanStart: true}).subscribe("$share/" + t.own + "/" + t.name + "/#")
		return func() { d.receiveBefore(t.name + "/other") }
	}},
	{name: "offline session", kinds: anMQTTTopic, open: func(t *trial) func() {
		t.device(packet.Login{}).subscribe(t.name+"/#", t.own).drop()
		return func() {
			d := t.device(packet.Login{})
			d.receiveBefore(t.own)
			d.drop()
		}
	}},
}}

const hour = 3600 // seconds

// device is a client of MQTT 5.
type device struct {
	t    *trial
	conn *mqttclient.Conn
}

func (t *trial) dialMQTT(config *tls.Config, login packet.Login) *device {
	d := &device{t, mqttclient.New(t.dial("mqtt", config), packet.V5)}
	login.Version = packet.V5
	if t.sendsPassword(config) {
		login.HasUser, login.User, login.HasPassword, login.Password = true, t.plain.user, true, t.plain.password
	}
	d.send(packet.Packet{Type: packet.Connect, Login: &login,
		Properties: packet.Properties{{ID: packet.SessionExpiry, Number: hour}}})
	t.note(errorOf(d.read()))
	return d
}

func (t *trial) dialRootMQTT() *device {
	return t.dialMQTT(t.broker.root, packet.Login{ClientID: "root-" + t.own})
}

// device connects to the user's session.
func (t *trial) device(login packet.Login) *device {
	login.ClientID = t.own
	return t.dialMQTT(t.certificate, login)
}

// allowAllMQTT grants what must not be enough for a destination outside MQTT.
func (t *trial) allowAllMQTT() {
	t.grant(t.acl(api.OpAll, api.ResourceMQTTTopic, "#"), t.acl(api.OpAll, api.ResourceMQTTTopic, "$topic/#"))
}

func (t *trial) useNamed() {
	t.key = "$topic/" + t.name
	t.allowAllMQTT()
}

func (t *trial) useMQTT(operation api.Operation) {
	t.put = func(body string) { must(t.T, t.rootMQTT().publish(t.key, body, false)) }
	if operation != api.OpWrite {
		return
	}
	watcher := t.dialMQTT(t.broker.root, packet.Login{ClientID: "watching-" + t.own}).subscribe(t.key)
	t.nextArrival = func() string {
		p, err := watcher.read()
		must(t.T, err)
		return string(p.Payload)
	}
}

func (d *device) send(p packet.Packet) { must(d.t.T, d.conn.Send(p)) }

// read returns the next packet, and its reason code as an error.
func (d *device) read() (p packet.Packet, err error) {
	p, err = d.conn.Next()
	must(d.t.T, err)
	switch {
	case p.Reason == packet.NotAuthorized || slices.Contains(p.Reasons, packet.NotAuthorized):
		err = errWithheld
	case p.Reason >= packet.UnspecifiedError:
		err = fmt.Errorf("%s with the reason %#x", p.Type, p.Reason)
	}
	return p, err
}

// drop closes the connection without a DISCONNECT.
func (d *device) drop() { _ = d.conn.Close() }

func (d *device) publish(topic, body string, retain bool) error {
	d.send(packet.Packet{Type: packet.Publish, QoS: 1, ID: 1, Topic: topic, Payload: []byte(body), Retain: retain})
	return errorOf(d.read())
}

func (d *device) subscribe(filters ...string) *device {
	p := packet.Packet{Type: packet.Subscribe, ID: 1}
	for _, filter := range filters {
		p.Filters = append(p.Filters, packet.Filter{Text: filter, QoS: 1})
	}
	d.send(p)
	d.t.note(errorOf(d.read()))
	return d
}

// receiveBefore publishes a later message to another topic. What has not arrived before that one is withheld.
func (d *device) receiveBefore(topic string) {
	t := d.t
	later := fmt.Sprint("later", t.moves)
	must(t.T, t.rootMQTT().publish(topic, later, false))
	t.receiveEventually(func() (any, error) {
		p, err := d.read()
		if string(p.Payload) == later {
			err = errWithheld
		}
		return string(p.Payload), err
	})
}

func publishedOverMQTT(retain bool) func(*trial) func() {
	return func(t *trial) func() {
		d := t.device(packet.Login{})
		return func() { t.note(d.publish(t.key, t.body, retain)) }
	}
}

func (t *trial) leaveWill(body string, delaySeconds uint32) *device {
	return t.device(packet.Login{CleanStart: true, Will: &packet.Packet{Topic: t.key, Payload: []byte(body), QoS: 1,
		Properties: packet.Properties{{ID: packet.WillDelay, Number: delaySeconds}}}})
}

// endSession makes the will due. The will is stored before any message of the next connection.
func (t *trial) endSession() {
	d := t.device(packet.Login{CleanStart: true})
	must(t.T, d.publish(t.own, "", false))
	d.drop()
}

// topicsBefore publishes a message to the user's own topic, and returns the topics of the messages that precede it.
func (d *device) topicsBefore() (topics []string) {
	t := d.t
	must(t.T, t.rootMQTT().publish(t.own, "", false))
	for {
		p, err := d.read()
		must(t.T, err)
		if p.Topic == t.own {
			return topics
		}
		topics = append(topics, p.Topic)
	}
}

// statisticsObeyACLs covers the topics below $SYS/, into which no message can be put.
func (t *trial) statisticsObeyACLs() {
	const uptime, version = "$SYS/broker/uptime", "$SYS/broker/version"
	must(t.T, t.broker.AlterBroker(t.ctx,
		api.AlterBrokerRequest{Broker: api.NoBroker, Set: map[string]string{mqtt.StatisticsIntervalSetting: "1000"}}))
	d := t.device(packet.Login{CleanStart: true}).subscribe("$SYS/#", t.own)
	if got := d.topicsBefore(); !errors.Is(t.failure, errWithheld) || len(got) > 0 {
		t.Fatalf("without a permission, the user got %v and %v", got, t.failure)
	}

	allowance := t.acl(api.OpRead, api.ResourceMQTTTopic, "$SYS/#")
	denial := t.acl(api.OpRead, api.ResourceMQTTTopic, version)
	denial.Permission = api.Deny
	t.grant(allowance, denial)
	if got := d.subscribe("$SYS/broker/+").topicsBefore(); !slices.Contains(got, uptime) || slices.Contains(got, version) {
		t.Fatalf("with a denial of %s, the user got %v", version, got)
	}

	t.revoke(allowance)
	d.topicsBefore()
	witness := t.dialMQTT(t.broker.root, packet.Login{ClientID: "watching-" + t.own}).subscribe(uptime)
	for range 3 { // the retained message, and two updates. The user's session has been offered the first of those.
		must(t.T, errorOf(witness.read()))
	}
	if got := d.topicsBefore(); len(got) > 0 {
		t.Fatalf("after the revocation, the user got %v", got)
	}
}
