package main

import (
	"os"
	"regexp"
	"strconv"
	"strings"
	"testing"

	"github.com/flotilla-log/flotilla/broker/api"
)

// documentedCode matches a value of ErrorCode with its comment: the meaning, the gRPC status and the number.
var documentedCode = regexp.MustCompile(`((?: +// .*\n)* +// .+) \[([A-Z_]+)\]\n +ERROR_CODE_\w+ = (\d+);`)

// errorsPage takes the meaning of each code from its comment in the gRPC schema.
func errorsPage(t *testing.T) string {
	t.Helper()
	schema, err := os.ReadFile("../../proto/flotilla/v1/common.proto")
	if err != nil {
		t.Fatal(err)
	}
	type comment struct{ meaning, status string }
	comments := map[string]comment{}
	for _, match := range documentedCode.FindAllStringSubmatch(string(schema), -1) {
		words := strings.Fields(strings.ReplaceAll(match[1], "// ", ""))
		comments[match[3]] = comment{strings.Join(words, " "), match[2]}
	}
	var m markdown
	m.block("# Error codes")
	m.block("These codes appear in the CLI, the Go client, the gRPC and HTTP APIs, the audit log and the metric\n" +
		"`flotilla_operation_errors_total`. The other [protocols](../README.md#protocols) translate them into their own\n" +
		"errors. If a client cannot connect at all, see [Troubleshooting](../operating/troubleshooting.md).")
	m.block("A retriable request may succeed later or at another broker. Programs should match on the code, because the\n" +
		"text of a message can change between releases.")
	m.table("Code", "Number", "Retriable", "gRPC status", "Meaning")
	for _, code := range api.Codes() {
		number := strconv.Itoa(int(code))
		c, ok := comments[number]
		if !ok {
			t.Errorf("%s needs a comment in common.proto, of the form: Meaning. [GRPC_STATUS]", code)
		}
		retriable := "No"
		if code.Retriable() {
			retriable = "Yes"
		}
		m.row(codeSpan(code.String()), number, retriable, codeSpan(c.status), escapeMarkdown(c.meaning))
	}
	return m.String()
}
