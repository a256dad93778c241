package sqs

import (
	"errors"
	"os"
	"reflect"
	"strings"
	"testing"

	sdk "github.com/aws/aws-sdk-go-v2/service/sqs"
)

// unimplementedByAWS are the fields that SQS itself reserves for future use.
var unimplementedByAWS = map[string]bool{"StringListValues": true, "BinaryListValues": true}

// Each field of the SDK's requests must be decoded, or be named among the differences in the manual.
func TestEveryFieldIsReadOrListed(t *testing.T) {
	page, err := os.ReadFile("../../../../docs/reference/sqs.md")
	if err != nil {
		t.Fatal(err)
	}
	_, differences, _ := strings.Cut(string(page), "## Differences")
	differences, _, _ = strings.Cut(differences, "## Limits")
	for method := range reflect.TypeFor[*sdk.Client]().Methods() {
		if method.Name == "Options" {
			continue
		}
		a, ok := actions[method.Name]
		if !ok {
			t.Errorf("the action %s is missing", method.Name)
			continue
		}
		for _, field := range missingFields(method.Type.In(2), requestType(t, a)) {
			if !unimplementedByAWS[field] && !strings.Contains(differences, "`"+field+"`") {
				t.Errorf("%s ignores %s, and the manual does not say so", method.Name, field)
			}
		}
	}
}

func requestType(t *testing.T, a action) (found reflect.Type) {
	stop := errors.New("the type is known")
	_, err := a.run(t.Context(), nil, func(into any) error {
		found = reflect.TypeOf(into)
		return stop
	})
	if err != stop {
		t.Fatal(err)
	}
	return found
}

// missingFields returns the names of the fields of sent, at any depth, that decoded lacks.
func missingFields(sent, decoded reflect.Type) (names []string) {
	switch sent.Kind() {
	case reflect.Pointer, reflect.Slice, reflect.Map:
		return missingFields(sent.Elem(), decoded)
	case reflect.Struct:
		for decoded.Kind() != reflect.Struct {
			decoded = decoded.Elem()
		}
		for f := range sent.Fields() {
			own, ok := decoded.FieldByNameFunc(func(name string) bool { return strings.EqualFold(name, f.Name) })
			if ok {
				names = append(names, missingFields(f.Type, own.Type)...)
			} else if f.IsExported() {
				names = append(names, f.Name)
			}
		}
	}
	return names
}
