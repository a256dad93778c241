package main

import (
	"bytes"
	"encoding/base64"
	"errors"
	"fmt"
	"io"
	"os"
	"os/exec"
	"path/filepath"
	"strconv"
	"strings"
	"testing"

	"go.yaml.in/yaml/v3"
)

// manifest is a part of a rendered Kubernetes object.
type manifest struct{ value any }

// at follows a path of keys and indexes, separated by spaces. A missing element has the value nil.
func (m manifest) at(path string) manifest {
	for key := range strings.FieldsSeq(path) {
		if i, err := strconv.Atoi(key); err == nil && i < len(m.list()) {
			m = m.list()[i]
		} else {
			m = manifest{m.fields()[key]}
		}
	}
	return m
}

func (m manifest) fields() map[string]any {
	fields, _ := m.value.(map[string]any)
	return fields
}

func (m manifest) list() (out []manifest) {
	values, _ := m.value.([]any)
	for _, v := range values {
		out = append(out, manifest{v})
	}
	return out
}

func (m manifest) text(path string) string {
	if v := m.at(path).value; v != nil {
		return fmt.Sprint(v)
	}
	return ""
}

func (m manifest) expect(t *testing.T, values map[string]string) {
	t.Helper()
	for path, want := range values {
		if got := m.text(path); got != want {
			t.Errorf("%s is %q, want %q", path, got, want)
		}
	}
}

// helmTemplate renders the release flotilla in the namespace prod. It contacts no cluster.
func helmTemplate(t *testing.T, args ...string) ([]byte, error) {
	t.Helper()
	if os.Getenv("HELM") == "" {
		t.Skip("needs helm: run 'make test-chart'")
	}
	cmd := exec.CommandContext(t.Context(), os.Getenv("HELM"), append([]string{"template", "flotilla",
		"../../scripts/deploy/helm/flotilla", "--namespace=prod", "--kube-version=1.34.0"}, args...)...)
	var stderr bytes.Buffer
	cmd.Stderr = &stderr
	out, err := cmd.Output()
	if err != nil {
		return nil, fmt.Errorf("%w: %s", err, &stderr)
	}
	return out, nil
}

// renderChart returns the objects, by Kind/name, for a cluster with cert-manager.
func renderChart(t *testing.T, values ...string) manifest {
	t.Helper()
	args := []string{"--api-versions=cert-manager.io/v1"}
	for _, v := range values {
		args = append(args, "--set", v)
	}
	out, err := helmTemplate(t, args...)
	if err != nil {
		t.Fatal(err)
	}
	objects := map[string]any{}
	for decoder := yaml.NewDecoder(bytes.NewReader(out)); ; {
		var m manifest
		if err := decoder.Decode(&m.value); errors.Is(err, io.EOF) {
			return manifest{objects}
		} else if err != nil {
			t.Fatal(err)
		}
		name := m.text("kind") + "/" + m.text("metadata name")
		if objects[name] != nil {
			t.Fatalf("%s is rendered twice", name)
		}
		objects[name] = m.value
	}
}

// fakePod prepares volumes, variables and arguments as the kubelet does. Each volume is a directory below dir.
type fakePod struct {
	chart, spec manifest
	name, dir   string
}

// newFakePod fills the volumes. A secret that the chart does not render gets its files from certs.
func newFakePod(t *testing.T, chart manifest, owner, name, certs string) fakePod {
	p := fakePod{chart, chart.at(owner + " spec template spec"), name, t.TempDir()}
	for _, volume := range p.spec.at("volumes").list() {
		dir := filepath.Join(p.dir, volume.text("name"))
		if err := os.Mkdir(dir, 0o700); err != nil {
			t.Fatal(err)
		}
		for key, value := range chart.at("ConfigMap/" + volume.text("configMap name") + " data").fields() {
			write(t, filepath.Join(dir, key), value.(string))
		}
		for _, source := range volume.at("projected sources").list() {
			data := chart.at("Secret/" + source.text("secret name") + " data")
			for _, item := range source.at("secret items").list() {
				content, err := base64.StdEncoding.DecodeString(data.text(item.text("key")))
				if data.value == nil {
					content, err = os.ReadFile(filepath.Join(certs, item.text("key")))
				}
				if err != nil {
					t.Fatal(err)
				}
				write(t, filepath.Join(dir, item.text("path")), string(content))
			}
		}
	}
	return p
}

// enter sets a container's variables until the test ends, and returns its arguments.
func (p fakePod) enter(t *testing.T, container manifest) (args []string) {
	var pairs []string
	for _, mount := range container.at("volumeMounts").list() {
		pairs = append(pairs, mount.text("mountPath"), filepath.Join(p.dir, mount.text("name")))
	}
	fields := map[string]string{"metadata.name": p.name, "spec.nodeName": "zoned",
		"metadata.labels['topology.kubernetes.io/zone']": "pod-zone"}
	for _, v := range container.at("env").list() {
		value := strings.NewReplacer(pairs...).Replace(v.text("value")) + fields[v.text("valueFrom fieldRef fieldPath")]
		if ref := v.at("valueFrom configMapKeyRef"); ref.value != nil {
			value = p.chart.text("ConfigMap/" + ref.text("name") + " data " + ref.text("key"))
		}
		if value == "" {
			t.Fatalf("%s has no value", v.text("name"))
		}
		t.Setenv(v.text("name"), value)
		pairs = append(pairs, "$("+v.text("name")+")", value)
	}
	for _, arg := range container.at("args").list() {
		args = append(args, strings.NewReplacer(pairs...).Replace(arg.text("")))
	}
	return args
}
