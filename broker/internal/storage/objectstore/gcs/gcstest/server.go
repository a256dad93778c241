// Package gcstest runs an emulator of Google Cloud Storage (fake-gcs-server) and a mock token service on loopback.
package gcstest

import (
	"bytes"
	"context"
	"fmt"
	"net"
	"net/http"
	"net/http/httptest"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/flotilla-log/flotilla/scripts/ports"
)

const (
	// BinaryVariable is the environment variable with the path of the fake-gcs-server program.
	BinaryVariable = "FLOTILLA_FAKE_GCS"
	// Bucket exists in every Server.
	Bucket = "flotilla"
)

// Server is a running emulator.
type Server struct {
	Endpoint string
	// CredentialsFile is a service account key whose token service is on loopback.
	CredentialsFile string
}

// For starts a server that ends with the test, or skips the test if BinaryVariable is not set.
func For(t testing.TB) *Server {
	t.Helper()
	binary := os.Getenv(BinaryVariable)
	if binary == "" {
		t.Skipf("%s is not set: run make test-object-store", BinaryVariable)
	}
	front := newFront(startEmulator(t, binary))
	t.Cleanup(front.transport.CloseIdleConnections)
	server := httptest.NewServer(front)
	t.Cleanup(server.Close)
	s := &Server{Endpoint: server.URL, CredentialsFile: filepath.Join(t.TempDir(), "key.json")}
	WriteKey(t, s.CredentialsFile, "broker@example.test", server.URL+tokenPath)
	return s
}

// BrokerFlags configure a broker with a prefix in the bucket. endpoint is that of the server, or of a proxy.
func (s *Server) BrokerFlags(endpoint, prefix string) []string {
	return []string{"--object-store", "gs://" + Bucket + "/" + prefix, "--object-store-endpoint", endpoint,
		"--object-store-credentials", s.CredentialsFile}
}

// startEmulator returns the emulator's address once it has the bucket.
func startEmulator(t testing.TB, binary string) string {
	address := ports.For(t)
	host, port, _ := net.SplitHostPort(address)
	// The memory backend checks a precondition and writes in one step. The emulator connects to nothing unless its
	// flags or its environment configure Pub/Sub events, so it gets an empty environment.
	cmd := exec.Command(binary, "-scheme=http", "-host="+host, "-port="+port, "-backend=memory", "-log-level=error")
	var log bytes.Buffer
	cmd.Dir, cmd.Env, cmd.Stdout, cmd.Stderr = t.TempDir(), []string{}, &log, &log
	if err := cmd.Start(); err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() {
		_ = cmd.Process.Kill()
		_ = cmd.Wait()
		if t.Failed() {
			t.Logf("fake-gcs-server: %s", log.Bytes()[max(0, log.Len()-2000):])
		}
	})
	ctx, cancel := context.WithTimeout(t.Context(), time.Minute)
	defer cancel()
	for {
		err := createBucket(ctx, address)
		if err == nil {
			return address
		}
		select {
		case <-time.After(50 * time.Millisecond):
		case <-ctx.Done():
			t.Fatalf("starting fake-gcs-server: %v", err)
		}
	}
}

func createBucket(ctx context.Context, address string) error {
	req, err := http.NewRequestWithContext(ctx, http.MethodPost, "http://"+address+"/storage/v1/b",
		strings.NewReader(`{"name":"`+Bucket+`"}`))
	if err != nil {
		return err
	}
	resp, err := (&http.Transport{DisableKeepAlives: true}).RoundTrip(req)
	if err != nil {
		return err
	}
	defer resp.Body.Close()
	if resp.StatusCode != http.StatusOK {
		return fmt.Errorf("creating the bucket: %s", resp.Status)
	}
	return nil
}
