package main

import (
	"context"
	"crypto/sha256"
	"fmt"
	"io"
	"net"
	"net/http"
	"net/url"
	"os"
	"os/exec"
	"path/filepath"
	"strings"

	"github.com/minio/minio-go/v7/pkg/credentials"
	"github.com/minio/minio-go/v7/pkg/signer"

	"github.com/flotilla-log/flotilla/broker/brokertest/s3test"
	"github.com/flotilla-log/flotilla/scripts/ports"
)

const (
	region = "us-east-1"
	// tableBucket is the one that SeaweedFS's catalog uses for routes without a prefix. The catalog announces none, and
	// DuckDB takes a prefix only from there.
	tableBucket = "warehouse"
)

// lake is SeaweedFS as an object store and a REST catalog.
type lake struct {
	store *s3test.Server
	keys  credentials.Value
	// catalog has no faults. The brokers use proxy instead.
	catalog *url.URL
	proxy   *proxy
	port    ports.Lease
}

func startLake(ctx context.Context, weed, dir string) (_ *lake, err error) {
	l := &lake{}
	defer func() {
		if err != nil {
			l.close()
		}
	}()
	l.port, err = ports.Reserve(1)
	if err != nil {
		return nil, err
	}
	l.catalog = &url.URL{Scheme: "http", Host: l.port.Addrs[0]}
	launcher, err := writeLauncher(weed, dir, l.catalog.Port())
	if err != nil {
		return nil, err
	}
	l.store, err = s3test.Start(ctx, launcher, dir)
	if err != nil {
		return nil, err
	}
	l.keys, err = l.store.Client.GetCreds()
	if err != nil {
		return nil, err
	}
	if err := eventually(ctx, func() error { return l.createTableBucket(ctx) }); err != nil {
		return nil, err
	}
	if err := eventually(ctx, func() error { return l.reachCatalog(ctx) }); err != nil {
		return nil, err
	}
	l.proxy = startProxy(l.catalog)
	return l, nil
}

// writeLauncher returns a script that runs SeaweedFS with its catalog on a port. s3test turns the catalog off, and the
// later flag counts.
func writeLauncher(weed, dir, port string) (string, error) {
	weed, err := exec.LookPath(weed)
	if err != nil {
		return "", err
	}
	weed, err = filepath.Abs(weed)
	if err != nil {
		return "", err
	}
	if err := os.Symlink(weed, filepath.Join(dir, "weed")); err != nil {
		return "", err
	}
	script := filepath.Join(dir, "launcher")
	return script, os.WriteFile(script, []byte("#!/bin/sh\nexec ./weed \"$@\" -s3.port.iceberg="+port+"\n"), 0o700)
}

func (l *lake) createTableBucket(ctx context.Context) error {
	const body = `{"name":"` + tableBucket + `"}`
	req, err := http.NewRequestWithContext(ctx, http.MethodPut, l.store.Endpoint+"/buckets", strings.NewReader(body))
	if err != nil {
		return err
	}
	req.Header.Set("Content-Type", "application/json")
	req.Header.Set("X-Amz-Content-Sha256", fmt.Sprintf("%x", sha256.Sum256([]byte(body))))
	resp, err := http.DefaultClient.Do(
		signer.SignV4WithServiceType(*req, l.keys.AccessKeyID, l.keys.SecretAccessKey, "", region, "s3tables"))
	if err != nil {
		return err
	}
	defer func() { _ = resp.Body.Close() }()
	answer, err := io.ReadAll(resp.Body)
	if resp.StatusCode != http.StatusOK {
		return fmt.Errorf("creating the table bucket: %s: %s", resp.Status, answer)
	}
	return err
}

func (l *lake) reachCatalog(ctx context.Context) error {
	conn, err := new(net.Dialer).DialContext(ctx, "tcp", l.catalog.Host)
	if err != nil {
		return fmt.Errorf("SeaweedFS's catalog: %w", err)
	}
	return conn.Close()
}

// brokerFlags put the cluster's own objects into an ordinary bucket, because a table bucket refuses them.
func (l *lake) brokerFlags() []string {
	return append(l.store.BrokerFlags(l.store.Endpoint, "cluster"), "--object-store-region", region,
		"--iceberg-catalog", l.proxy.URL+"?prefix="+tableBucket, "--iceberg-catalog-auth", "sigv4",
		"--iceberg-catalog-region", region, "--iceberg-catalog-credentials", l.store.CredentialsFile)
}

func (l *lake) close() {
	if l.proxy != nil {
		l.proxy.Close()
	}
	if l.store != nil {
		l.store.Close()
	}
	l.port.Release()
}
