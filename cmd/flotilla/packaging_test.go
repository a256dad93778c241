package main

import (
	"os"
	"strings"
	"testing"

	"go.yaml.in/yaml/v3"
)

func readDeployFile(t *testing.T, name string) []byte {
	t.Helper()
	text, err := os.ReadFile("../../scripts/deploy/" + name)
	if err != nil {
		t.Fatal(err)
	}
	return text
}

func TestChartHasTheVersion(t *testing.T) {
	var chart map[string]any
	if err := yaml.Unmarshal(readDeployFile(t, "helm/flotilla/Chart.yaml"), &chart); err != nil {
		t.Fatal(err)
	}
	for _, key := range []string{"version", "appVersion"} {
		if want := strings.TrimSpace(sourceVersion); chart[key] != want {
			t.Errorf("Chart.yaml has %s %v, but cmd/flotilla/VERSION is %s", key, chart[key], want)
		}
	}
}

func TestDescriptionsNameAllClients(t *testing.T) {
	_, clients, found := strings.Cut(strings.TrimSuffix(introduction, "."), "the clients of\n")
	if !found {
		t.Fatal("the help no longer lists the clients")
	}
	for _, name := range []string{"helm/flotilla/Chart.yaml", "release/packages.go"} {
		if !strings.Contains(string(readDeployFile(t, name)), clients) {
			t.Errorf("the description in %s does not name %s", name, clients)
		}
	}
}
