package main

import (
	"context"
	"crypto/tls"
	"fmt"
	"os/exec"
	"path/filepath"
	"slices"
	"strconv"

	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/flotilla-log/flotilla/client"
)

// security is what brokers and clients need for TLS. The zero value means plain connections.
type security struct {
	wrap   func(broker int, argv []string) []string
	config *tls.Config
	kafka  []kgo.Opt
}

// newSecurity writes the certificates of a cluster to dir.
func newSecurity(ctx context.Context, binary, dir string) (security, error) {
	args := append([]string{"certs", "cluster", "--dir", dir}, slices.Repeat([]string{"127.0.0.1"}, brokers)...)
	if out, err := exec.CommandContext(ctx, binary, args...).CombinedOutput(); err != nil {
		return security{}, fmt.Errorf("certificates: %w: %s", err, out)
	}
	config, err := client.LoadTLS(filepath.Join(dir, "client-admin"))
	if err != nil {
		return security{}, err
	}
	wrap := func(broker int, argv []string) []string {
		return append(argv, "--tls-dir", filepath.Join(dir, "broker-"+strconv.Itoa(broker+1)))
	}
	return security{wrap, config, []kgo.Opt{kgo.DialTLSConfig(config)}}, nil
}
