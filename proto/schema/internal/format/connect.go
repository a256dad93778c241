package format

import (
	"encoding/json"
	"fmt"
)

// AmbiguousDecimal returns the error for a string of Kafka Connect that has two readings.
func AmbiguousDecimal(text string) error {
	return fmt.Errorf("%.60q may be a number or base64: set decimal.handling.mode=precise in the connector, and "+
		"decimal.format=NUMERIC in its converter", text)
}

// ConnectParameters reads the value of "connect.parameters", where Kafka Connect's converters put the parameters of a
// schema.
func ConnectParameters(attribute any) map[string]string {
	o, ok := attribute.(*Object)
	if !ok {
		return nil
	}
	parameters := map[string]string{}
	for _, key := range o.Keys[:min(len(o.Keys), maxParameters)] {
		switch value := o.Values[key].(type) {
		case string:
			parameters[key] = value
		case json.Number:
			parameters[key] = string(value)
		}
	}
	return parameters
}

// maxParameters limits the parameters that are kept for each use of a type.
const maxParameters = 16
