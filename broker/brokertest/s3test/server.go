// Package s3test runs a real S3 server (SeaweedFS or MinIO) on loopback, and a proxy that injects faults.
package s3test

import (
	"context"
	"encoding/base64"
	"errors"
	"fmt"
	"net"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/minio/minio-go/v7"
	"github.com/minio/minio-go/v7/pkg/credentials"

	"github.com/flotilla-log/flotilla/scripts/ports"
)

const (
	// BinaryVariable is the environment variable with the path of the weed program.
	BinaryVariable = "FLOTILLA_SEAWEEDFS"
	// MinIOVariable is the environment variable with the path of the minio program.
	MinIOVariable = "FLOTILLA_MINIO"
	// MinIOKey is a KMS key that exists in every MinIO.
	MinIOKey = "flotilla-key"
	// Bucket exists in every Server.
	Bucket = "flotilla"

	accessKey, secretKey = "test", "testtest"
)

// Server is a running SeaweedFS or MinIO.
type Server struct {
	Endpoint        string
	CredentialsFile string
	// Client reaches the server without faults.
	Client *minio.Core

	cmd   *exec.Cmd
	ports ports.Lease
}

// For starts SeaweedFS for a test, or skips the test if BinaryVariable is not set.
func For(t testing.TB) *Server {
	t.Helper()
	return forTest(t, BinaryVariable, (*Server).seaweedFS)
}

// MinIOFor starts MinIO for a test, or skips the test if MinIOVariable is not set.
func MinIOFor(t testing.TB) *Server {
	t.Helper()
	return forTest(t, MinIOVariable, (*Server).minIO)
}

// command returns the arguments and the environment of a server that listens on its first port.
type command func(s *Server, dir string) (args, env []string)

func forTest(t testing.TB, variable string, c command) *Server {
	t.Helper()
	binary := os.Getenv(variable)
	if binary == "" {
		t.Skipf("%s is not set: run make test-object-store", variable)
	}
	s, err := start(t.Context(), binary, t.TempDir(), c)
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(s.Close)
	return s
}

// Start runs SeaweedFS in an empty directory, and waits until it stores objects.
func Start(ctx context.Context, binary, dir string) (*Server, error) {
	return start(ctx, binary, dir, (*Server).seaweedFS)
}

func keyVariables() []string {
	return []string{"AWS_ACCESS_KEY_ID=" + accessKey, "AWS_SECRET_ACCESS_KEY=" + secretKey}
}

func (s *Server) seaweedFS(dir string) (args, env []string) {
	args = []string{"server", "-dir=" + dir, "-ip=127.0.0.1", "-ip.bind=127.0.0.1", "-master.telemetry=false",
		"-master.volumeSizeLimitMB=256", "-volume.max=100", "-s3", "-s3.port.iceberg=0"}
	for i, part := range []string{"s3", "master", "volume", "filer"} {
		args = append(args, "-"+part+".port="+s.port(2*i), "-"+part+".port.grpc="+s.port(2*i+1))
	}
	return args, keyVariables()
}

func (s *Server) minIO(dir string) (args, env []string) {
	return []string{"server", "--quiet", "--address", s.ports.Addrs[0], filepath.Join(dir, "data")},
		[]string{"MINIO_ROOT_USER=" + accessKey, "MINIO_ROOT_PASSWORD=" + secretKey, "MINIO_UPDATE=off",
			"MINIO_CALLHOME_ENABLE=off", "MINIO_BROWSER=off", "MINIO_CI_CD=on",
			"MINIO_KMS_SECRET_KEY=" + MinIOKey + ":" + base64.StdEncoding.EncodeToString(make([]byte, 32))}
}

func start(ctx context.Context, binary, dir string, c command) (*Server, error) {
	s := &Server{CredentialsFile: filepath.Join(dir, "credentials")}
	if err := os.WriteFile(s.CredentialsFile, []byte(strings.Join(keyVariables(), "\n")), 0o600); err != nil {
		return nil, err
	}
	log, err := os.Create(filepath.Join(dir, "log"))
	if err != nil {
		return nil, err
	}
	defer log.Close()
	if s.ports, err = ports.Reserve(8); err != nil {
		return nil, err
	}
	args, env := c(s, dir)
	s.cmd = exec.Command(binary, args...)
	s.cmd.Dir, s.cmd.Env, s.cmd.Stdout, s.cmd.Stderr = dir, append(env, "HOME="+dir), log, log
	if err := s.cmd.Start(); err != nil {
		s.ports.Release()
		return nil, err
	}
	if err := s.connect(ctx); err != nil {
		s.Close()
		text, _ := os.ReadFile(log.Name())
		return nil, fmt.Errorf("starting %s: %w\n%s", binary, err, text[max(0, len(text)-2000):])
	}
	return s, nil
}

func (s *Server) port(i int) string {
	_, port, _ := net.SplitHostPort(s.ports.Addrs[i])
	return port
}

func (s *Server) connect(ctx context.Context) (err error) {
	s.Endpoint = "http://" + s.ports.Addrs[0]
	s.Client, err = minio.NewCore(s.ports.Addrs[0],
		&minio.Options{Creds: credentials.NewStaticV4(accessKey, secretKey, ""), Region: "us-east-1", MaxRetries: 1})
	if err != nil {
		return err
	}
	ctx, cancel := context.WithTimeout(ctx, 2*time.Minute)
	defer cancel()
	for {
		made := s.Client.MakeBucket(ctx, Bucket, minio.MakeBucketOptions{})
		_, err := s.Client.Client.PutObject(ctx, Bucket, "ready", strings.NewReader("x"), 1, minio.PutObjectOptions{})
		if err == nil {
			return nil
		}
		select {
		case <-time.After(200 * time.Millisecond):
		case <-ctx.Done():
			return errors.Join(made, err)
		}
	}
}

// BrokerFlags configure a broker with a prefix in the bucket. endpoint is that of the server, or of a Proxy.
func (s *Server) BrokerFlags(endpoint, prefix string) []string {
	return []string{"--object-store", "s3://" + Bucket + "/" + prefix, "--object-store-endpoint", endpoint,
		"--object-store-credentials", s.CredentialsFile}
}

// PID identifies the server's process.
func (s *Server) PID() int { return s.cmd.Process.Pid }

// Close kills the server.
func (s *Server) Close() {
	_ = s.cmd.Process.Kill()
	_ = s.cmd.Wait()
	s.ports.Release()
}
