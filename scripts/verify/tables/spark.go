package main

import (
	"bufio"
	"context"
	"encoding/json"
	"fmt"
	"io"
	"os"
	"path/filepath"
	"strings"
)

// spark is java/SparkSql.java. It is slow to start, so all trials share one. Its methods are for one goroutine.
type spark struct {
	*process
	statements io.Writer
	answers    *bufio.Reader
	catalogs   int
}

func startSpark(java, dir string) (*spark, error) {
	args := []string{"-Dio.netty.tryReflectionSetAccessible=true", "--sun-misc-unsafe-memory-access=allow"}
	for _, name := range []string{"java.lang.invoke", "java.nio", "sun.nio.ch", "sun.util.calendar"} {
		args = append(args, "--add-opens=java.base/"+name+"=ALL-UNNAMED")
	}
	cmd := javaCommand(filepath.Join(java, "spark"), dir, append(args, "SparkSql")...)
	cmd.Env = append(cmd.Env, "SPARK_LOCAL_IP=127.0.0.1", "SPARK_LOCAL_HOSTNAME=localhost")
	statements, err := cmd.StdinPipe()
	if err != nil {
		return nil, err
	}
	answers, err := cmd.StdoutPipe()
	if err != nil {
		return nil, err
	}
	p, err := startProcess("Spark", cmd)
	if err != nil {
		return nil, err
	}
	return &spark{process: p, statements: statements, answers: bufio.NewReader(answers)}, nil
}

func (s *spark) close() { s.stop(os.Kill) }

// query runs a statement, and returns its rows as a JSON array. The end of ctx ends Spark.
func (s *spark) query(ctx context.Context, format string, args ...any) (string, error) {
	stop := context.AfterFunc(ctx, s.close)
	defer stop()
	statement := fmt.Sprintf(format, args...)
	if _, err := fmt.Fprintln(s.statements, statement); err != nil {
		return "", s.withLog(err)
	}
	answer, err := s.answers.ReadString('\n')
	if err != nil {
		return "", s.withLog(err)
	}
	if !strings.HasPrefix(answer, "[") {
		return "", fmt.Errorf("in Spark, %s: %.2000s", statement, answer)
	}
	return answer, nil
}

// numbers runs a statement whose result is one row of integers.
func (s *spark) numbers(ctx context.Context, format string, args ...any) (map[string]int64, error) {
	answer, err := s.query(ctx, format, args...)
	if err != nil {
		return nil, err
	}
	var rows [1]map[string]int64
	err = json.Unmarshal([]byte(answer), &rows)
	return rows[0], err
}

// attach makes the REST catalog at url the current one. Spark configures a catalog only once, so each gets a new name.
func (s *spark) attach(ctx context.Context, url string) error {
	s.catalogs++
	settings := map[string]string{
		"": "org.apache.iceberg.spark.SparkCatalog", ".type": "rest", ".uri": url, ".cache-enabled": "false"}
	for key, value := range settings {
		if _, err := s.query(ctx, "SET `spark.sql.catalog.lake%d%s`=%s", s.catalogs, key, value); err != nil {
			return err
		}
	}
	_, err := s.query(ctx, "USE lake%d", s.catalogs)
	return err
}
