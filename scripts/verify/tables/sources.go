package main

import (
	"context"
	"fmt"
	"hash/crc32"
	"strconv"
)

// A source is a database server in which each connector follows the schema that has the connector's name.
type source interface {
	query(ctx context.Context, statements string) (string, error)
	execute(ctx context.Context, statements string) error
	// connection returns the settings that lead a connector to its schema.
	connection(name string) map[string]string
	// position returns the end of the server's log, in the unit of a connector's offset.
	position(ctx context.Context) (int64, error)
}

func (d *database) connection(name string) map[string]string {
	return map[string]string{
		"connector.class":             "io.debezium.connector.postgresql.PostgresConnector",
		"plugin.name":                 "pgoutput",
		"database.hostname":           d.host,
		"database.port":               d.port,
		"database.user":               "postgres",
		"database.dbname":             "postgres",
		"table.include.list":          name + `\..*`,
		"slot.name":                   name,
		"slot.drop.on.stop":           "true",
		"publication.name":            name,
		"publication.autocreate.mode": "filtered",
	}
}

func (d *database) position(ctx context.Context) (int64, error) {
	answer, err := d.query(ctx, "SELECT pg_current_wal_insert_lsn() - '0/0'")
	if err != nil {
		return 0, err
	}
	return strconv.ParseInt(answer, 10, 64)
}

func (m *mysql) connection(name string) map[string]string {
	return map[string]string{
		"connector.class":         "io.debezium.connector.mysql.MySqlConnector",
		"database.hostname":       m.host,
		"database.port":           m.port,
		"database.user":           "root",
		"database.ssl.mode":       "disabled",
		"database.server.id":      fmt.Sprint(crc32.ChecksumIEEE([]byte(name))),
		"database.include.list":   name,
		"include.schema.changes":  "false",
		"snapshot.locking.mode":   "none",
		"schema.history.internal": "io.debezium.relational.history.MemorySchemaHistory",

		"schema.history.internal.store.only.captured.databases.ddl": "true",
		"schema.history.internal.store.only.captured.tables.ddl":    "true",
	}
}

// position ignores the file, because a trial does not fill the first one.
func (m *mysql) position(ctx context.Context) (size int64, _ error) {
	answer, err := m.query(ctx, "SHOW BINARY LOG STATUS")
	if err != nil {
		return 0, err
	}
	_, err = fmt.Sscan(answer, new(string), &size)
	return size, err
}
