package evolution

import (
	"encoding/base64"
	"fmt"
	"math/big"
	"strings"
	"testing"
)

// The schemas are those of Debezium after ALTER COLUMN c TYPE numeric(p, s).
func TestDecimalsChangeTheirScale(t *testing.T) {
	avro := func(precision, scale int) source {
		return inAvro(fmt.Sprintf(`{"type":"bytes","logicalType":"decimal","precision":%d,"scale":%d,
			"connect.name":"%sDecimal","connect.parameters":{"scale":"%[2]d","connect.decimal.precision":"%[1]d"}}`,
			precision, scale, connect))
	}
	json := func(precision, scale int) source {
		return jsonDecimal(fmt.Sprintf(`"scale":"%d","connect.decimal.precision":"%d"`, scale, precision))
	}
	variable := inAvro(`{"type":"record","name":"V","connect.name":"io.debezium.data.VariableScaleDecimal",
		"fields":[{"name":"scale","type":"int"},{"name":"value","type":"bytes"}]}`)
	const minus200 = `"\u00ff8"`
	for _, c := range []struct {
		first, second source
		value, want   string
	}{
		{avro(3, 2), avro(9, 4), minus200, "c=-0.02"},
		{avro(3, 2), avro(9, 5), minus200, "!cannot hold -0.00200"},
		{avro(3, 2), avro(3, 0), minus200, "c=-200.00"},
		{avro(38, 37), avro(38, 0), minus200, "!cannot hold -200"},
		{avro(3, 2), variable, `{"scale":0,"value":` + minus200 + `}`, "c=-200.00"},
		{variable, avro(3, 2), minus200, "c=-2.00"},
		{json(3, 2), json(9, 4), "12345.6700", "c=12345.67"},
		{json(3, 2), json(9, 4), "1.2345", "!cannot hold 1.2345"},
	} {
		tb := newTable(t)
		tb.write(c.first.parse(t), true)
		tb.expect(c.second, true, `{"c":`+c.value+`}`, c.want)
	}
}

// Debezium gives numeric(5,-2) the scale 2046.
func TestNegativeScaleOfPostgreSQL(t *testing.T) {
	const parameters = `"scale":"2046","connect.decimal.precision":"5"`
	avro := inAvro(`{"type":"bytes","logicalType":"decimal","precision":5,"scale":2046,"connect.name":"` + connect +
		`Decimal","connect.parameters":{` + parameters + `}}`)
	for _, s := range []source{avro, jsonDecimal(parameters)} {
		for _, whole := range []string{"0", "1234500"} {
			n, _ := new(big.Int).SetString(whole+strings.Repeat("0", 2046), 10)
			value := `{"c":"` + base64.StdEncoding.EncodeToString(n.FillBytes(make([]byte, n.BitLen()/8+1))) + `"}`
			fresh, released := newTable(t), newTable(t)
			released.write(inAvro(`"string"`).parse(t), true)
			for column, tb := range map[string]*table{"decimal(7, 0)": fresh, "string": released} {
				tb.plainJSON = true
				tb.expect(s, true, value, "c="+whole)
				if got, _ := tb.schema.FindTypeByName("c"); got.String() != column {
					t.Errorf("%s has the column %s, want %s", s.text, got, column)
				}
			}
		}
	}
}
