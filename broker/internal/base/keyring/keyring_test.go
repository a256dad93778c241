package keyring

import (
	"bytes"
	"errors"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"
)

const (
	keyA = "AAECAwQFBgcICQoLDA0ODxAREhMUFRYXGBkaGxwdHh8="
	keyB = "++++////++++////++++////++++////++++////+/8="
)

func parse(t *testing.T, text string) Ring {
	t.Helper()
	r, err := Parse([]byte(text))
	if err != nil {
		t.Fatalf("%q: %v", text, err)
	}
	return r
}

func TestSealedSecretNeedsItsKeyAndContext(t *testing.T) {
	r, secret, context := parse(t, keyA+"\n"+keyB), []byte("a password"), []byte("mirror dr")
	sealed, err := r.Seal(r.IDs()[1], secret, context)
	if err != nil || bytes.Contains(sealed, secret) || KeyOf(sealed) != r.IDs()[1] {
		t.Fatalf("sealed as %x: %v", sealed, err)
	}
	if again, _ := r.Seal(r.IDs()[1], secret, context); bytes.Equal(again, sealed) {
		t.Error("a nonce was used twice")
	}
	if got, err := parse(t, keyB).Open(sealed, context); err != nil || !bytes.Equal(got, secret) {
		t.Errorf("opened as %q: %v", got, err)
	}
	if _, err := parse(t, keyA).Open(sealed, context); !errors.Is(err, ErrNoKey) {
		t.Errorf("without the key: %v", err)
	}
	if _, err := r.Open(sealed, []byte("mirror other")); !errors.Is(err, ErrCorrupt) {
		t.Errorf("in another context: %v", err)
	}
	for i := range sealed {
		flipped := slices.Clone(sealed)
		flipped[i] ^= 1
		for _, altered := range [][]byte{flipped, sealed[:i]} {
			if _, err := r.Open(altered, context); err == nil {
				t.Errorf("%x was opened", altered)
			}
		}
	}
}

var spellings = []string{
	keyA + "\n" + keyB,
	byteOrderMark + keyA + "\r\n" + keyB + "\r\n",
	keyA + "\r" + keyB + "\r",
	"# the keys\n\n \t" + keyA + " # new\n" + keyB + "\u00a0\n" + keyA,
	strings.NewReplacer("=", "", "+", "-", "/", "_").Replace(keyA + "\n" + keyB),
}

func TestSpellingsGiveTheSameKeys(t *testing.T) {
	want := append(parse(t, keyA).IDs(), parse(t, keyB).IDs()...)
	for _, text := range spellings {
		if got := parse(t, text).IDs(); !slices.Equal(got, want) {
			t.Errorf("%q has the keys %v, want %v", text, got, want)
		}
	}
}

func TestErrorsNameTheCauseAndNoKey(t *testing.T) {
	for text, want := range map[string]string{
		"# nothing":                         "no key",
		keyA + "\n" + keyA[:40]:             "line 2",
		keyA + " " + keyB:                   "line 1",
		strings.Repeat("0f", keyBytes):      "base64",
		"\xff\xfeA\x00A\x00":                "UTF-16",
		strings.Repeat("#", fileBytesMax+1): "at most",
	} {
		_, err := Parse([]byte(text))
		if err == nil || !strings.Contains(err.Error(), want) || strings.Contains(err.Error(), keyA[:8]) {
			t.Errorf("%.60q: got %v, want %q", text, err, want)
		}
	}
}

func TestFileKeepsItsKeysWhileItIsInvalid(t *testing.T) {
	path := filepath.Join(t.TempDir(), "keys")
	rotated, id, err := Prepend([]byte(byteOrderMark + keyA))
	if err != nil {
		t.Fatal(err)
	}
	var f File
	a := parse(t, keyA).IDs()[0]
	for i, step := range []struct {
		text           string
		changed, fails bool
		ids            []string
	}{
		{keyA, true, false, []string{a}},
		{"", false, true, []string{a}},
		{string(rotated), true, false, []string{id, a}},
	} {
		if err := os.WriteFile(path, []byte(step.text), 0o600); err != nil {
			t.Fatal(err)
		}
		changed, err := f.Load(path)
		if changed != step.changed || (f.Err() != nil) != step.fails || !slices.Equal(f.IDs(), step.ids) {
			t.Errorf("step %d: changed %t, keys %v, error %v", i, changed, f.IDs(), err)
		}
	}
}

func FuzzParse(f *testing.F) {
	for _, text := range spellings {
		f.Add([]byte(text))
	}
	f.Fuzz(func(t *testing.T, data []byte) {
		r, err := Parse(data)
		if err != nil {
			return
		}
		if n := len(r.IDs()); n == 0 || n > keysMax {
			t.Fatalf("%d keys", n)
		}
		for _, id := range r.IDs() {
			sealed, sealErr := r.Seal(id, data, nil)
			got, openErr := r.Open(sealed, nil)
			if err := errors.Join(sealErr, openErr); err != nil || !bytes.Equal(got, data) {
				t.Fatalf("key %s: %v", id, err)
			}
		}
	})
}
