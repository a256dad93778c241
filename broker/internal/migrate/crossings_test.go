package migrate_test

import (
	amqp "github.com/rabbitmq/amqp091-go"

	"github.com/flotilla-log/flotilla/client"
)

func sourceReader(topic string) client.ReaderRef {
	return client.ReaderRef{Topic: topic, Kind: "subscription", Name: topic + "-reader"}
}

// writeSourceQueue leaves a paused subscription that is a queue, with a transacted acknowledgement and one message.
func writeSourceQueue(s *session, name string) {
	reader := sourceReader(name)
	s.createTopic(name, nil)
	s.channel("/").declare(reader.Name, amqp.Table{"x-source-topic": name})
	s.produceValues(name, "acknowledged", "kept")
	send, expect := s.stomp("")
	send("SUBSCRIBE\nid:1\nack:client-individual\ndestination:/queue/%s\n\n", reader.Name)
	first, _ := expect("MESSAGE").Header("ack"), expect("MESSAGE")
	send("BEGIN\ntransaction:1\n\n")
	send("ACK\ntransaction:1\nid:%s\n\n", first)
	send("COMMIT\ntransaction:1\nreceipt:1\n\n")
	expect("RECEIPT")
	send("DISCONNECT\nreceipt:1\n\n")
	expect("RECEIPT")
	ok(s, s.admin.PauseReader(s.ctx, reader))
}

func checkSourceQueue(s *session, name string) {
	reader := sourceReader(name)
	var found []client.Reader
	s.eventually("the list of readers", func() bool {
		list, err := s.admin.ListReaders(s.ctx, name, reader.Name)
		found = list.Readers
		return err == nil && len(list.Unavailable) == 0 && len(found) == 1
	})
	equal(s, "pause and backlog", []any{found[0].Paused, found[0].Backlog}, []any{true, int64(1)})
	ok(s, s.admin.ResumeReader(s.ctx, reader))
	equal(s, "unacknowledged message", string(s.channel("/").get(reader.Name, true).Body), "kept")
}

// writeNamedSession leaves a session whose backlog is the second record of a plain topic.
func writeNamedSession(s *session, name string) {
	s.createTopic(name, nil)
	s.produceValues(name, "before")
	reader := s.mqttDevice(name, false).subscribe("$topic/"+name, 1)
	s.produceValues(name, "kept")
	equal(s, "the first delivery", string(reader.next().Payload), "kept")
}

func checkNamedSession(s *session, name string) {
	p := s.mqttDevice(name, true).next()
	equal(s, "delivery", []string{p.Topic, string(p.Payload)}, []string{"$topic/" + name, "kept"})
}
