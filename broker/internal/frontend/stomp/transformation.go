package stomp

import (
	"cmp"
	"errors"
	"fmt"
	"maps"
	"strings"

	"github.com/flotilla-log/flotilla/broker/internal/frontend/stomp/xstream"
	"github.com/flotilla-log/flotilla/broker/internal/mq"
	"github.com/flotilla-log/flotilla/broker/internal/mq/jms"
)

// Both headers are also properties of the message. A body that cannot be converted stays as it is.
const (
	transformationHeader = "transformation"
	failureHeader        = "transformation-error"
)

var (
	transformations = map[string]xstream.Format{
		"jms-xml": xstream.XML, "jms-map-xml": xstream.XML, "jms-object-xml": xstream.XML,
		"jms-json": xstream.JSON, "jms-map-json": xstream.JSON, "jms-object-json": xstream.JSON,
	}
	errOnlyMaps = errors.New("only map messages are converted, with jms-map-xml or jms-map-json")
)

func noteFailure(m *jms.Message, err error) { m.Properties[failureHeader] = fmt.Sprintf("%.200v", err) }

// transformSent turns the text of a SEND into a map message, if the frame asks for that.
func transformSent(m *jms.Message, f *frame) {
	name := f.headers[transformationHeader]
	format, known := transformations[name]
	if !known || f.headers["content-length"] != "" {
		return
	}
	if !strings.HasPrefix(name, "jms-map-") {
		noteFailure(m, errOnlyMaps)
		return
	}
	entries, err := xstream.Decode(format, m.Body)
	if err != nil {
		noteFailure(m, err)
		return
	}
	m.BodyType, m.Body, m.Map = jms.MapBody, nil, entries
}

// transformed returns a message as a subscription gets it. wanted is the transformation of the SUBSCRIBE. Without one,
// a map message has that of its SEND.
func transformed(m *jms.Message, wanted string) *jms.Message {
	if sent, ok := m.Properties[transformationHeader].(string); ok && m.BodyType == jms.MapBody {
		wanted = cmp.Or(wanted, sent)
	}
	format, known := transformations[wanted]
	if !known || m.BodyType == jms.BytesBody {
		return m
	}
	out := *m
	out.Properties = make(mq.Table, len(m.Properties)+1)
	maps.Copy(out.Properties, m.Properties)
	out.Properties[transformationHeader] = wanted
	switch m.BodyType {
	case jms.ObjectBody:
		noteFailure(&out, errOnlyMaps)
	case jms.MapBody:
		text, err := xstream.Encode(format, m.Map)
		if err != nil {
			noteFailure(&out, err)
			break
		}
		out.BodyType, out.Body, out.Map = jms.TextBody, text, nil
		if wanted == "jms-xml" || wanted == "jms-json" {
			out.Properties[transformationHeader] = strings.Replace(wanted, "-", "-map-", 1)
		}
	}
	return &out
}
