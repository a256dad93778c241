package main

import "testing"

func TestEveryEditFindsItsText(t *testing.T) {
	if _, err := overlay("../../../..", t.TempDir()); err != nil {
		t.Fatal(err)
	}
}
