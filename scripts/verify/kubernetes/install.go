package main

import (
	"context"
	"fmt"
	"os"
	"path/filepath"
	"strconv"

	"github.com/flotilla-log/flotilla/client"
)

// The namespace enforces the strictest Pod Security Standard.
const namespaceManifest = `apiVersion: v1
kind: Namespace
metadata:
  name: ` + namespace + `
  labels: {pod-security.kubernetes.io/enforce: restricted}
`

// A local volume belongs to root until the kubelet applies the pod's fsGroup, as a cloud disk does.
const volumeManifest = `---
apiVersion: v1
kind: PersistentVolume
metadata: {name: volume-%d}
spec:
  capacity: {storage: 100Gi}
  accessModes: [ReadWriteOnce]
  local: {path: %q}
  nodeAffinity:
    required:
      nodeSelectorTerms: [{matchExpressions: [{key: kubernetes.io/hostname, operator: Exists}]}]
`

// values are the changes to the chart's defaults that one small node needs.
const values = "image.repository=localhost/flotilla,image.tag=test,image.pullPolicy=Never," +
	"tls.existingSecret=flotilla-tls,spread.nodes=preferred," +
	"resources.requests.cpu=50m,resources.requests.memory=128Mi,resources.limits.memory=512Mi"

// install installs the chart with TLS and starts the load.
func (s *scenario) install(ctx context.Context) error {
	dir, err := os.MkdirTemp(os.Getenv("HOME"), "test") // ./isolate removes HOME
	if err != nil {
		return err
	}
	manifest, err := writeManifest(dir)
	if err != nil {
		return err
	}
	certs := filepath.Join(dir, "certs")
	for _, args := range [][]string{
		{"kubectl", "create", "-f", manifest},
		{"kubectl", "label", "nodes", "--all", "topology.kubernetes.io/zone=" + zone},
		{s.flotilla, "certs", "--dir", certs, "broker", "0", "*.flotilla.internal",
			"*." + serviceHost("flotilla-headless", namespace), serviceHost("flotilla", namespace)},
		{s.flotilla, "certs", "--dir", certs, "client", "admin"},
		{"kubectl", "-n", namespace, "create", "secret", "generic", "flotilla-tls", "--from-file", certs + "/broker-0"},
		{"helm", "-n", namespace, "install", "flotilla", s.chart, "--wait", "--set", values},
	} {
		if _, err := command(ctx, args[0], args[1:]...); err != nil {
			return err
		}
	}
	if _, err := cli(ctx, "topic", "create", topic, "--partitions", strconv.Itoa(partitions)); err != nil {
		return err
	}
	config, err := client.LoadTLS(filepath.Join(certs, "client-admin"))
	if err != nil {
		return err
	}
	return s.load.start(config)
}

// writeManifest creates the directories of five volumes, and returns a file that defines them and the namespace.
func writeManifest(dir string) (string, error) {
	manifest := []byte(namespaceManifest)
	for i := range 5 {
		path := filepath.Join(dir, fmt.Sprint("volume-", i))
		if err := os.Mkdir(path, 0o755); err != nil {
			return "", err
		}
		manifest = fmt.Appendf(manifest, volumeManifest, i, path)
	}
	file := filepath.Join(dir, "manifest.yaml")
	return file, os.WriteFile(file, manifest, 0o644)
}
