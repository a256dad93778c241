// Package azuretest runs Azurite, the emulator of Azure Blob Storage, on loopback.
package azuretest

import (
	"context"
	"encoding/base64"
	"fmt"
	"net"
	"net/http"
	"os"
	"os/exec"
	"path/filepath"
	"testing"
	"time"

	"github.com/Azure/azure-sdk-for-go/sdk/azcore/policy"
	"github.com/Azure/azure-sdk-for-go/sdk/storage/azblob/container"

	"github.com/flotilla-log/flotilla/broker/internal/storage/objectstore/remote"
	"github.com/flotilla-log/flotilla/scripts/ports"
)

const (
	// BinaryVariable is the environment variable with the path of the azurite-blob program.
	BinaryVariable = "FLOTILLA_AZURITE"
	// Account and Container exist in every Server.
	Account, Container = "flotilla", "objects"
)

// Server is a running Azurite.
type Server struct {
	Endpoint        string
	CredentialsFile string
	// Client reaches the container without faults.
	Client *container.Client
}

// For starts a server that ends with the test, or skips the test if BinaryVariable is not set.
func For(t testing.TB) *Server {
	t.Helper()
	binary := os.Getenv(BinaryVariable)
	if binary == "" {
		t.Skipf("%s is not set: run make test-object-store", BinaryVariable)
	}
	check := func(err error) {
		t.Helper()
		if err != nil {
			t.Fatalf("starting Azurite: %v", err)
		}
	}
	dir, key := t.TempDir(), base64.StdEncoding.EncodeToString([]byte("a key for tests"))
	lease, err := ports.Reserve(1)
	check(err)
	t.Cleanup(func() { lease.Release() })
	s := &Server{Endpoint: "http://" + lease.Addrs[0], CredentialsFile: filepath.Join(dir, "credentials")}
	check(os.WriteFile(s.CredentialsFile, []byte(key), 0o600))
	log, err := os.Create(filepath.Join(dir, "log"))
	check(err)
	defer log.Close()

	// The SDK asks for a newer version of the API than this Azurite knows.
	_, port, _ := net.SplitHostPort(lease.Addrs[0])
	cmd := exec.Command(binary, "--blobHost", "127.0.0.1", "--blobPort", port, "--location", dir, "--silent",
		"--disableTelemetry", "--skipApiVersionCheck")
	cmd.Env = []string{"PATH=" + os.Getenv("PATH"), "HOME=" + dir, "AZURITE_ACCOUNTS=" + Account + ":" + key}
	cmd.Dir, cmd.Stdout, cmd.Stderr = dir, log, log
	check(cmd.Start())
	t.Cleanup(func() {
		_ = cmd.Process.Kill()
		_ = cmd.Wait()
	})
	transport := &http.Transport{DialContext: remote.DialLoopback}
	t.Cleanup(transport.CloseIdleConnections)
	if err := s.connect(t.Context(), key, transport); err != nil {
		text, _ := os.ReadFile(log.Name())
		check(fmt.Errorf("%w\n%s", err, text[max(0, len(text)-2000):]))
	}
	return s
}

// connect waits until the server has created the container.
func (s *Server) connect(ctx context.Context, key string, transport http.RoundTripper) error {
	credential, err := container.NewSharedKeyCredential(Account, key)
	if err != nil {
		return err
	}
	s.Client, err = container.NewClientWithSharedKeyCredential(s.Endpoint+"/"+Account+"/"+Container, credential,
		&container.ClientOptions{ClientOptions: policy.ClientOptions{Transport: &http.Client{Transport: transport},
			Retry: policy.RetryOptions{MaxRetries: -1}}})
	if err != nil {
		return err
	}
	ctx, cancel := context.WithTimeout(ctx, 2*time.Minute)
	defer cancel()
	for {
		_, err := s.Client.Create(ctx, nil)
		if err == nil {
			return nil
		}
		select {
		case <-time.After(200 * time.Millisecond):
		case <-ctx.Done():
			return err
		}
	}
}

// BrokerFlags configure a broker with a prefix in the container. endpoint is that of the server, or of a proxy.
func (s *Server) BrokerFlags(endpoint, prefix string) []string {
	return []string{"--object-store", "azblob://" + Account + "/" + Container + "/" + prefix,
		"--object-store-endpoint", endpoint, "--object-store-credentials", s.CredentialsFile}
}
