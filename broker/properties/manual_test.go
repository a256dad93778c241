package properties

import (
	"fmt"
	"os"
	"strings"
	"testing"
)

func TestManualHasTheTables(t *testing.T) {
	page, err := os.ReadFile("../../docs/reference/messages.md")
	if err != nil {
		t.Fatal(err)
	}
	properties := "| Property | Text header | Also stored in |\n|---|---|---|\n"
	for p := range count {
		stored := ""
		if len(table[p].stored) > 0 {
			stored = "`" + strings.Join(table[p].stored, "`, `") + "` "
		}
		properties += fmt.Sprintf("| %s | `%s` | %s|\n", p, p.Header(), stored)
	}
	headers := "| Header | Internal | Escaped by |\n|---|---|---|\n"
	for _, r := range reserved {
		name, internal := r.name, "No"
		if r.prefix {
			name += "*"
		}
		if r.internal {
			internal = "Yes"
		}
		var escapedBy []string
		for i, protocol := range []string{"AMQP", "MQTT", "Pulsar"} {
			if r.escapedBy&(1<<i) != 0 {
				escapedBy = append(escapedBy, protocol)
			}
		}
		headers += fmt.Sprintf("| `%s` | %s | %s |\n", name, internal, strings.Join(escapedBy, ", "))
	}
	for _, want := range []string{properties, headers} {
		if !strings.Contains(string(page), want+"\n") {
			t.Errorf("docs/reference/messages.md must have this table:\n%s", want)
		}
	}
}
