package format

import "strings"

// JSONMemory estimates the bytes of a parsed JSON document with its text, if a value takes valueBytes. It also counts
// punctuation within strings, so it errs on the high side.
func JSONMemory(text string, valueBytes int) int {
	const mapBytes = 336 // of the smallest map that has an entry
	values := strings.Count(text, ",") + strings.Count(text, "[")
	return 2*len(text) + valueBytes*values + mapBytes*strings.Count(text, "{")
}
