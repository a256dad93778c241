package store

import "testing"

func TestReceiptsAreBounded(t *testing.T) {
	var s state
	r := receipt{nonce: "nonce", reply: "reply"}
	kept := maxReceiptBytes / r.bytes()
	for range 5 * kept {
		s.remember(r)
	}
	if len(s.receipts) != kept || cap(s.receipts) > 2*kept {
		t.Errorf("the state has %d receipts and room for %d, want %d", len(s.receipts), cap(s.receipts), kept)
	}
}
