package main

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"net/http"
	"os"
	"path/filepath"
	"strings"

	"github.com/flotilla-log/flotilla/scripts/ports"
)

// A feed is one connector with its topic and table. It has the name of its converter's format.
type feed string

const (
	jsonFeed feed = "json"
	avroFeed feed = "avro"
)

var feeds = []feed{jsonFeed, avroFeed}

func (f feed) topic() string { return string(f) + ".public.orders" }
func (f feed) table() string { return "orders_" + string(f) }

const workerSettings = `bootstrap.servers=%s
listeners=%s
group.id=connect
key.converter=org.apache.kafka.connect.json.JsonConverter
value.converter=org.apache.kafka.connect.json.JsonConverter
config.storage.topic=connect-configs
offset.storage.topic=connect-offsets
offset.storage.partitions=1
status.storage.topic=connect-status
status.storage.partitions=1
offset.flush.interval.ms=1000
scheduled.rebalance.max.delay.ms=0
plugin.discovery=service_load
producer.compression.type=lz4
producer.batch.size=262144
producer.linger.ms=50
`

// debezium is a worker of Kafka Connect.
type debezium struct {
	*process
	db   *database
	url  string
	port ports.Lease
}

// startDebezium starts a distributed worker, which keeps its own state in the cluster too.
func (t *trial) startDebezium(db *database) (*debezium, error) {
	d, err := t.startWorker("ConnectDistributed")
	if err != nil {
		return nil, err
	}
	d.db = db
	return d, nil
}

func (t *trial) startWorker(class string) (_ *debezium, err error) {
	d := &debezium{}
	d.port, err = ports.Reserve(1)
	if err != nil {
		return nil, err
	}
	d.url = "http://" + d.port.Addrs[0]
	file := filepath.Join(t.dir, "worker.properties")
	settings := fmt.Appendf(nil, workerSettings, strings.Join(t.cluster.KafkaAddrs(), ","), d.url)
	if class == "ConnectStandalone" { // A distributed worker would take this for a setting of its topic.
		settings = append(settings, "offset.storage.file.filename=connect-offsets\n"...)
	}
	err = os.WriteFile(file, settings, 0o600)
	if err == nil {
		d.process, err = startProcess("Connect", javaCommand(filepath.Join(t.java, "connect"), t.dir,
			"-Duser.timezone=UTC", "-Dfile.encoding=UTF-8", "-Dorg.slf4j.simpleLogger.defaultLogLevel=warn",
			"org.apache.kafka.connect.cli."+class, file))
	}
	if err != nil {
		d.port.Release()
		return nil, err
	}
	return d, nil
}

func (d *debezium) close() {
	d.stop(os.Kill)
	d.port.Release()
}

// follow starts a connector for each feed. They also follow the table ticks, for awaitDelivery.
func (d *debezium) follow(ctx context.Context, registry string) error {
	err := d.db.execute(ctx, `CREATE TABLE ticks (id serial PRIMARY KEY);
		CREATE PUBLICATION dbz_publication FOR TABLE orders, ticks`)
	if err != nil {
		return err
	}
	for _, f := range feeds {
		body, err := json.Marshal(d.settingsOf(f, registry))
		if err != nil {
			return err
		}
		url := fmt.Sprintf("%s/connectors/%s/config", d.url, f)
		if err := d.await(ctx, func() error { return call(ctx, http.MethodPut, url, body, new(any)) }); err != nil {
			return err
		}
	}
	return nil
}

func (d *debezium) settingsOf(f feed, registry string) map[string]string {
	settings := map[string]string{
		"connector.class":   "io.debezium.connector.postgresql.PostgresConnector",
		"plugin.name":       "pgoutput",
		"database.hostname": d.db.host,
		"database.port":     d.db.port,
		"database.user":     "postgres",
		"database.dbname":   "postgres",
		"slot.name":         string(f),
		"topic.prefix":      string(f),
	}
	if f == avroFeed {
		for _, converter := range []string{"key.converter", "value.converter"} {
			settings[converter] = "AvroConverter"
			settings[converter+".schema.registry.url"] = "http://" + registry
		}
	}
	return settings
}

// awaitDelivery returns once the topics have all changes so far, and no connector can send them again. A connector
// confirms a position only when it has delivered a later change, which the table ticks provides.
func (d *debezium) awaitDelivery(ctx context.Context) error {
	position, err := d.db.query(ctx, "SELECT pg_current_wal_insert_lsn()")
	if err != nil {
		return err
	}
	return d.await(ctx, func() error {
		confirmed, err := d.db.query(ctx, `INSERT INTO ticks DEFAULT VALUES;
			SELECT count(*) FROM pg_replication_slots WHERE confirmed_flush_lsn > '`+position+"'")
		if err == nil && confirmed != fmt.Sprint(len(feeds)) {
			return errors.New("a connector has not delivered all changes")
		}
		return err
	})
}
