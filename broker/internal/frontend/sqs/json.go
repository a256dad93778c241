package sqs

import (
	"encoding/json"
	"maps"
	"net/http"
	"net/url"
	"slices"
)

// targetPrefix is what comes before the action in the header X-Amz-Target.
const targetPrefix = "AmazonSQS."

// jsonProtocol is AWS JSON 1.0: the action is in a header, and the body is an object.
type jsonProtocol struct{ body []byte }

func (p jsonProtocol) decode(into any) error {
	if len(p.body) == 0 {
		return nil
	}
	if n := commas(p.body); n >= formFieldsMax {
		return malformed.errorf("The request has %d parameters: %d are allowed.", n+1, formFieldsMax)
	}
	if err := json.Unmarshal(p.body, into); err != nil {
		return malformed.errorf("The request cannot be read: %.200v", err)
	}
	return nil
}

// commas counts the commas outside of strings. That bounds the elements of lists and objects, each of which may take a
// hundred times more memory than text.
func commas(text []byte) (n int) {
	inString := false
	for i := 0; i < len(text); i++ {
		switch c := text[i]; {
		case c == '\\':
			i++
		case c == '"':
			inString = !inString
		case c == ',' && !inString:
			n++
		}
	}
	return n
}

func (jsonProtocol) encode(_, _ string, result any) (contentType string, body []byte, err error) {
	body, err = json.Marshal(result)
	return "application/x-amz-json-1.0", body, err
}

// fail also writes the header by which SDKs find the code that older releases of them had.
func (p jsonProtocol) fail(h http.Header, id string, f *fault) (contentType string, body []byte, err error) {
	h.Set("x-amzn-query-error", f.code+";"+f.blame())
	return p.encode("", id, struct {
		Type    string `json:"__type"`
		Message string `json:"message"`
	}{"com.amazonaws.sqs#" + f.shape, f.message})
}

// queryInJSON is the Query protocol for a client that accepts only JSON. Answers have the same envelope as in XML.
// SQS does not document them: their shape is taken from LocalStack's tests, which show only a part of it.
type queryInJSON struct{ queryProtocol }

// queryAnswering returns the Query protocol, with the kind of answers that a request accepts.
func queryAnswering(r *http.Request, form url.Values) protocol {
	if r.Header.Get("Accept") == "application/json" {
		return queryInJSON{queryProtocol{form}}
	}
	return queryProtocol{form}
}

func (queryInJSON) encode(action, id string, result any) (contentType string, body []byte, err error) {
	var fields map[string]any
	if body, err = json.Marshal(result); err == nil {
		err = json.Unmarshal(body, &fields)
	}
	if err == nil {
		body, err = json.Marshal(map[string]any{action + "Response": map[string]any{
			action + "Result": asInQuery(fields), "ResponseMetadata": struct{ RequestId string }{id},
		}})
	}
	return "application/json", body, err
}

// asInQuery changes a result of the JSON protocol: maps become lists of pairs, and two lists have other names.
func asInQuery(fields map[string]any) map[string]any {
	for name, key := range map[string]string{"Attributes": "Name", "MessageAttributes": "Name", "Tags": "Key"} {
		if m, ok := fields[name].(map[string]any); ok {
			var list []map[string]any
			for _, k := range slices.Sorted(maps.Keys(m)) {
				list = append(list, map[string]any{key: k, "Value": m[k]})
			}
			fields[name] = list
		}
	}
	for name, instead := range map[string]string{"Messages": "messages", "QueueUrls": "queueUrls"} {
		if list, ok := fields[name].([]any); ok {
			for _, element := range list {
				if m, ok := element.(map[string]any); ok {
					asInQuery(m)
				}
			}
			delete(fields, name)
			fields[instead] = list
		}
	}
	return fields
}

func (p queryInJSON) fail(h http.Header, id string, f *fault) (contentType string, body []byte, err error) {
	if f.kind == noAction {
		return p.queryProtocol.fail(h, id, f)
	}
	body, err = json.Marshal(map[string]any{
		"Error": map[string]string{"Type": f.blame(), "Code": f.code, "Message": f.message}, "RequestId": id,
	})
	return "application/json", body, err
}
