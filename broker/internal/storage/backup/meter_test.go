package backup

import (
	"io"
	"strings"
	"testing"
)

func TestMeterCountsARetriedReadOnce(t *testing.T) {
	var m meter
	m.begin(phaseVerifying, 10)
	read := m.counting(func(r io.Reader) error {
		_, err := io.ReadFull(r, make([]byte, 10))
		return err
	})
	if err := read(strings.NewReader("short")); err == nil || m.read().DoneBytes != 0 {
		t.Errorf("after a failure: %+v, %v", m.read(), err)
	}
	if err := read(strings.NewReader("0123456789")); err != nil || m.read().DoneBytes != 10 {
		t.Errorf("after the retry: %+v, %v", m.read(), err)
	}
}
