package main

import (
	"path/filepath"
	"strings"
	"testing"
)

func TestKafkaListenerWithTLSIsNotCalledPlaintext(t *testing.T) {
	dir := t.TempDir()
	d := startDev(t, dir, "--secure", "--log-level", "info")
	status := runCLI(t, "", "cluster", "status", "-o", "json", "--brokers", d.grpc, "--tls-dir",
		filepath.Join(dir, "clients"))
	d.stop(t)
	if !strings.Contains(status.stdout, `"PLAINTEXT"`) {
		t.Errorf("scripts no longer find the listener by its name: %+v", status)
	}
	first, _, _ := strings.Cut(d.kafka, ",")
	if log := d.stder.String(); strings.Contains(log, "PLAINTEXT") || !strings.Contains(log, "TLS://"+first) {
		t.Errorf("the log misnames the listener:\n%s", log)
	}
}
