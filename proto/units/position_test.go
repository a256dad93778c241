package units

import (
	"fmt"
	"testing"
)

func TestParsePosition(t *testing.T) {
	for _, text := range []string{"3@1207", "3:1207", " 3 @ 1207 ", "03@01207"} {
		if partition, offset, err := ParsePosition(text); partition != 3 || offset != 1207 || err != nil {
			t.Errorf("%q: %d@%d, %v", text, partition, offset, err)
		}
	}
	for _, text := range []string{"", "3", "3@", "@1", "-1@0", "0@-1", "1:2@3", "2147483648@0", "0@9223372036854775808"} {
		if _, _, err := ParsePosition(text); err == nil {
			t.Errorf("%q is accepted", text)
		}
	}
}

func FuzzParsePosition(f *testing.F) {
	f.Add("3@1207")
	f.Add("2147483647:9223372036854775807")
	f.Fuzz(func(t *testing.T, text string) {
		partition, offset, err := ParsePosition(text)
		if err != nil {
			return
		}
		p, o, err := ParsePosition(fmt.Sprintf("%d@%d", partition, offset))
		if p != partition || o != offset || err != nil {
			t.Errorf("%q is %d@%d, which is read as %d@%d, %v", text, partition, offset, p, o, err)
		}
	})
}
