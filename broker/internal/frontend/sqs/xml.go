package sqs

import (
	"bytes"
	"encoding/base64"
	"encoding/xml"
	"maps"
	"net/http"
	"slices"
)

const xmlNamespace = "http://queue.amazonaws.com/doc/2012-11-05/"

// encode writes <ActionResponse> with <ActionResult> in it. Actions without a result have an empty one.
func (queryProtocol) encode(action, id string, result any) (contentType string, body []byte, err error) {
	var b bytes.Buffer
	b.WriteString(xml.Header)
	e := xml.NewEncoder(&b)
	response := xml.StartElement{Name: xml.Name{Local: action + "Response"},
		Attr: []xml.Attr{{Name: xml.Name{Local: "xmlns"}, Value: xmlNamespace}}}
	err = e.EncodeToken(response)
	if err == nil {
		err = e.EncodeElement(result, xml.StartElement{Name: xml.Name{Local: action + "Result"}})
	}
	if err == nil {
		err = e.EncodeElement(struct{ RequestId string }{id}, xml.StartElement{Name: xml.Name{Local: "ResponseMetadata"}})
	}
	if err == nil {
		err = e.EncodeToken(response.End())
	}
	if err == nil {
		err = e.Flush()
	}
	// SQS writes empty elements in one piece, and there are clients that look for that.
	element := action + "Result"
	whole := bytes.Replace(b.Bytes(), []byte("<"+element+"></"+element+">"), []byte("<"+element+"/>"), 1)
	return "text/xml", whole, err
}

func (queryProtocol) fail(_ http.Header, id string, f *fault) (contentType string, body []byte, err error) {
	if f.kind == noAction {
		return "text/xml", []byte("<UnknownOperationException/>\n"), nil
	}
	type xmlError struct{ Type, Code, Message, Detail string }
	if f.kind == queueDoesNotExist {
		// old SDKs look for this text
		f = queueDoesNotExist.errorf("The specified queue does not exist for this wsdl version.")
	}
	body, err = xml.Marshal(struct {
		XMLName   xml.Name `xml:"ErrorResponse"`
		Namespace string   `xml:"xmlns,attr"`
		Error     xmlError
		RequestId string
	}{Namespace: xmlNamespace, Error: xmlError{Type: f.blame(), Code: f.code, Message: f.message}, RequestId: id})
	return "text/xml", append([]byte(xml.Header), body...), err
}

// base64Bytes are base64 in both protocols.
type base64Bytes []byte

// MarshalText implements encoding.TextMarshaler.
func (b base64Bytes) MarshalText() ([]byte, error) {
	return []byte(base64.StdEncoding.EncodeToString(b)), nil
}

// UnmarshalText implements encoding.TextUnmarshaler.
func (b *base64Bytes) UnmarshalText(text []byte) (err error) {
	*b, err = base64.StdEncoding.DecodeString(string(text))
	return err
}

// Maps are objects in JSON, and lists of pairs in XML.
type (
	attributes map[string]string
	tags       map[string]string
	values     map[string]value
)

// MarshalXML implements xml.Marshaler.
func (m attributes) MarshalXML(e *xml.Encoder, start xml.StartElement) error {
	return pairs(e, start, "Name", m)
}

// MarshalXML implements xml.Marshaler.
func (m tags) MarshalXML(e *xml.Encoder, start xml.StartElement) error {
	return pairs(e, start, "Key", m)
}

// MarshalXML implements xml.Marshaler.
func (m values) MarshalXML(e *xml.Encoder, start xml.StartElement) error {
	return pairs(e, start, "Name", m)
}

func pairs[V any](e *xml.Encoder, start xml.StartElement, name string, m map[string]V) error {
	for _, key := range slices.Sorted(maps.Keys(m)) {
		if err := e.EncodeToken(start); err != nil {
			return err
		}
		if err := e.EncodeElement(key, xml.StartElement{Name: xml.Name{Local: name}}); err != nil {
			return err
		}
		if err := e.EncodeElement(m[key], xml.StartElement{Name: xml.Name{Local: "Value"}}); err != nil {
			return err
		}
		if err := e.EncodeToken(start.End()); err != nil {
			return err
		}
	}
	return nil
}
