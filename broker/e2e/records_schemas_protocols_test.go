package e2e

import (
	"crypto/tls"
	"encoding/base64"
	"fmt"
	"io"
	"net/http"
	"time"

	amqp "github.com/rabbitmq/amqp091-go"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/flotilla-log/flotilla/broker/api"
	"github.com/flotilla-log/flotilla/broker/brokertest"
	"github.com/flotilla-log/flotilla/broker/brokertest/testclient/awsjson"
	"github.com/flotilla-log/flotilla/client"
	"github.com/flotilla-log/flotilla/proto/record"
)

func encoded(s string) string { return base64.StdEncoding.EncodeToString([]byte(s)) }

func schemaKafka(u user) {
	u.topic("kafka", checkID)
	id, addr := u.register("kafka-value", "AVRO", avroOrder), u.c.Broker(2).KafkaAddr()
	conn := sure(tls.Dial("tcp", addr, u.tls))
	defer conn.Close()
	batch := schemaBatchOf(record.BuilderOptions{}, schemaValues(id, prefix(999), id)...)
	resp := sure(brokertest.TryKafkaOn(conn, &kmsg.ProduceRequest{Version: 9, Acks: -1,
		Topics: []kmsg.ProduceRequestTopic{
			{Topic: "kafka", Partitions: []kmsg.ProduceRequestTopicPartition{{Records: batch}}},
		}}))
	p := resp.(*kmsg.ProduceResponse).Topics[0].Partitions[0]
	if p.ErrorCode != kerr.InvalidRecord.Code || len(p.ErrorRecords) != 1 || p.ErrorRecords[0].RelativeOffset != 1 {
		u.Fatalf("%+v", p)
	}
	u.has(*p.ErrorRecords[0].ErrorMessage, `value: schema 999 is not registered under subject "kafka-value"`)

	cl := sure(kgo.NewClient(kgo.SeedBrokers(addr), kgo.DialTLSConfig(u.tls), kgo.DefaultProduceTopic("kafka"),
		kgo.TransactionalID("t"), kgo.MetadataMinAge(50*time.Millisecond)))
	defer cl.Close()
	u.ok(cl.BeginTransaction())
	u.ok(cl.ProduceSync(u.ctx, kgo.StringRecord(id)).FirstErr())
	u.ok(cl.EndTransaction(u.ctx, kgo.TryCommit))
	u.ok(cl.BeginTransaction())
	u.has(cl.ProduceSync(u.ctx, kgo.StringRecord("text")).FirstErr(), "INVALID_RECORD")
	u.stored("kafka", 2) // with the marker
}

func schemaNative(u user) {
	u.topic("dead", "queue=true "+checkID) // accepts no message of a client
	u.topic("jobs", "queue=true queue.dead.letter.topic="+u.tenant.Qualify("dead")+" "+checkID)
	id, jobs := []byte(u.register("jobs-value", "AVRO", avroOrder)), u.client.Queue("jobs")
	p := sure(u.client.NewProducer())
	u.has(p.Produce(u.ctx, &client.Record{Topic: "jobs", Value: []byte("text")}), "record 0: value: ", "magic byte")
	u.ok(p.Produce(u.ctx, &client.Record{Topic: "jobs", Value: id}))
	u.ok(p.Close(u.ctx))
	sent := sure(u.c.Broker(1).SendMessages(u.ctx, u.tenant.Qualify("jobs"), []api.Message{
		{Key: []byte("a"), Value: []byte("text")}, {Key: []byte("a"), Value: id}, {Key: []byte("b"), Value: id}}))
	u.has(sent[0].Err, "message 0: value: ")
	u.has(sent[1].Err, "an earlier message")
	u.ok(sent[2].Err)
	u.stored("jobs", 2)

	u.ok(sure(jobs.Receive(u.ctx, 1, time.Minute))[0].Reject(u.ctx, "test"))
	u.has(string(sure(u.client.Queue("dead").Receive(u.ctx, 1, time.Minute))[0].Value), string(id))
}

func schemaSQS(u user) {
	u.topic("work", "queue=true "+checkPayload)
	id := fmt.Sprintf(`"MessageAttributes":{"__value_schema_id":{"DataType":"Binary","BinaryValue":%q}}`,
		encoded(u.register("work-value", "JSON", jsonOrder)))
	body := fmt.Sprintf(`{"QueueUrl":"https://%s/000000000000/work","Entries":[{"Id":"bad","MessageBody":"{}",%s},
		{"Id":"good","MessageBody":"{\"item\":1}",%[2]s}]}`, u.c.Broker(1).SQSAddr(), id)
	sqs := awsjson.SQS.At("https://" + u.c.Broker(1).SQSAddr())
	sqs.HTTP = &http.Client{Transport: &http.Transport{TLSClientConfig: u.tls, DisableKeepAlives: true}}
	reply := sure(sqs.Open(u.ctx, "SendMessageBatch", body))
	defer reply.Close()
	u.has(string(sure(io.ReadAll(reply))), "InvalidParameterValue", "item", "MD5OfMessageBody")
	u.stored("work", 1)
}

func schemaRabbit(u user) {
	conn := sure(amqp.DialTLS_ExternalAuth("amqps://"+u.c.Broker(1).Addr("amqp"), u.tls.Clone()))
	defer conn.Close()
	ch := sure(conn.Channel())
	sure(ch.QueueDeclare("letters", true, false, false, false, nil))
	sure(ch.QueueDeclare("inbox", true, false, false, false,
		amqp.Table{"x-dead-letter-exchange": "", "x-dead-letter-routing-key": "letters"}))
	for _, name := range []string{"letters", "inbox"} {
		sure(u.c.Broker(1).AlterTopic(u.ctx, api.AlterTopicRequest{Name: u.tenant.Qualify(name), Set: validating(checkID)}))
	}
	u.sync()
	bodies := []string{u.register("inbox-value", "AVRO", avroOrder), "text", ""}
	u.ok(ch.Confirm(false))
	var confirms []*amqp.DeferredConfirmation
	for i := range 90 {
		confirms = append(confirms,
			sure(ch.PublishWithDeferredConfirm("", "inbox", false, false, amqp.Publishing{Body: []byte(bodies[i%3])})))
	}
	for i, c := range confirms {
		if acked := sure(c.WaitContext(u.ctx)); acked != (i%3 == 0) {
			u.Errorf("message %d: acked is %t", i, acked)
		}
	}
	u.stored("inbox", 30)
	next := func(queue string) amqp.Delivery {
		return <-sure(ch.ConsumeWithContext(u.ctx, queue, "", false, false, false, false, nil))
	}
	u.ok(next("inbox").Reject(false))
	u.has(string(next("letters").Body), bodies[0])

	ch = sure(conn.Channel())
	closed := ch.NotifyClose(make(chan *amqp.Error, 1))
	u.ok(ch.PublishWithContext(u.ctx, "", "inbox", false, false, amqp.Publishing{Body: []byte("text")}))
	u.has(<-closed, "406", "queue 'inbox'", "magic byte")
}

func schemaPubSub(u user) {
	call := func(method, path, format string, args ...any) string {
		return u.request("pubsub", method+" /v1/projects/p/"+path, fmt.Sprintf(format, args...))
	}
	u.has(call("POST", "schemas?schemaId=order", `{"type":"AVRO","definition":%q}`, avroOrder), "200 OK")
	u.has(call("PUT", "topics/news", `{"schemaSettings":{"schema":"projects/p/schemas/order","encoding":"BINARY"}}`),
		"200 OK")
	u.ok(u.client.Admin().CreateACLs(u.ctx,
		client.ACL{Resource: "topic", Name: "news", Principal: "User:bob", Host: "*", Operation: "write"}))
	u.sync()
	u.rejects(u.append("news", schemaValues(avroTea, "text")...), 1)
	admin := u
	u.tls = u.reader // publishing needs no ACL on the subject
	u.has(call("GET", "schemas/order", ""), "403 Forbidden")
	u.has(call("POST", "topics/news:publish", `{"messages":[{"data":%q},{"attributes":{"a":"b"}}]}`, encoded(avroTea)),
		"INVALID_ARGUMENT", "message 1: ")
	u.has(admin.request("console", "GET /records?topic=news&from=oldest", ""), "No records")
	u.has(call("POST", "topics/news:publish", `{"messages":[{"data":%q}]}`, encoded(avroTea)), "200 OK")
	u.has(admin.request("console", "GET /records?topic=news", ""), "decoded with AVRO schema order@00000001")
}
