package conformance

import (
	"encoding/json"
	"fmt"
	"net/http"
	"os"
	"reflect"
	"strings"
	"testing"

	"github.com/aws/aws-sdk-go-v2/service/kinesis"

	"github.com/flotilla-log/flotilla/broker/brokertest/testclient/awsjson"
	"github.com/flotilla-log/flotilla/scripts/procs/clienttest"
)

// misfit is JSON that no field of the API can have.
const misfit = "[[[]]]"

// Each field of the SDK's requests must be decoded, or be named among the differences in the manual. A broker that
// decodes a field refuses a value of the wrong type.
func TestEveryFieldIsReadOrListed(t *testing.T) {
	page, err := os.ReadFile("../../../docs/reference/kinesis.md")
	clienttest.Must(t, err)
	_, differences, _ := strings.Cut(string(page), "## Differences")
	differences, _, _ = strings.Cut(differences, "## Limits")
	addr, decoded := clienttest.Start(t, "kinesis").Balanced["kinesis"], 0
	for method := range reflect.TypeFor[*kinesis.Client]().Methods() {
		if method.Name == "Options" {
			continue
		}
		for body, field := range misfits(method.Type.In(2)) {
			switch exception := post(t, addr, method.Name, body); {
			case exception == "SerializationException":
				decoded++
			case exception != "UnknownOperationException" && !strings.Contains(differences, "`"+field+"`"):
				t.Errorf("%s ignores %s, and the manual does not say so", method.Name, body)
			}
		}
	}
	if decoded == 0 {
		t.Error("no request has reached an operation")
	}
}

// misfits returns a JSON value for each field of a type, at any depth, in which only that field is set, to misfit.
func misfits(typ reflect.Type) map[string]string {
	fields := map[string]string{}
	switch typ.Kind() {
	case reflect.Pointer:
		return misfits(typ.Elem())
	case reflect.Slice:
		for value, field := range misfits(typ.Elem()) {
			fields["["+value+"]"] = field
		}
	case reflect.Struct:
		for f := range typ.Fields() {
			if !f.IsExported() {
				continue
			}
			fields[fmt.Sprintf("{%q:%s}", f.Name, misfit)] = f.Name
			for value, field := range misfits(f.Type) {
				fields[fmt.Sprintf("{%q:%s}", f.Name, value)] = field
			}
		}
	}
	return fields
}

// post returns the exception that a request gets, or nothing.
func post(t *testing.T, addr, operation, body string) string {
	kinesis := awsjson.Client{Service: awsjson.Kinesis, URL: "http://" + addr, HTTP: http.DefaultClient}
	resp, err := kinesis.Do(t.Context(), operation, body)
	clienttest.Must(t, err)
	defer resp.Body.Close()
	var fault struct {
		Type string `json:"__type"`
	}
	if resp.StatusCode != http.StatusOK {
		clienttest.Must(t, json.NewDecoder(resp.Body).Decode(&fault))
	}
	return fault.Type
}
