package console

import (
	"math"
	"regexp"
	"strconv"
	"testing"
)

// luminance is the relative luminance of WCAG 2 for a colour of three or six hexadecimal digits.
func luminance(t *testing.T, colour string) (sum float64) {
	digits := len(colour) / 3
	for i, weight := range []float64{0.2126, 0.7152, 0.0722} {
		n, err := strconv.ParseUint(colour[i*digits:(i+1)*digits], 16, 8)
		if err != nil {
			t.Fatalf("the colour %q: %v", colour, err)
		}
		channel := float64(n) / (math.Pow(16, float64(digits)) - 1)
		if channel <= 0.04045 {
			sum += weight * channel / 12.92
		} else {
			sum += weight * math.Pow((channel+0.055)/1.055, 2.4)
		}
	}
	return sum
}

// TestContrast holds both colour schemes to level AA of WCAG 2: 4.5 for text, and 3 for the borders of controls.
func TestContrast(t *testing.T) {
	css, err := static.ReadFile("static/console.css")
	if err != nil {
		t.Fatal(err)
	}
	colours := map[string][]string{} // the light value, and then the dark one
	for _, m := range regexp.MustCompile(`--(\w+): #([0-9a-f]+)`).FindAllStringSubmatch(string(css), -1) {
		colours[m[1]] = append(colours[m[1]], m[2])
	}
	surfaces := []string{"bg", "card", "wash", "badwash"}
	for _, c := range []struct {
		colour string
		on     []string
		least  float64
	}{
		{"text", surfaces, 4.5}, {"soft", surfaces, 4.5}, {"sea", surfaces, 4.5}, {"bad", surfaces, 4.5},
		{"good", surfaces, 4.5}, {"ontint", []string{"sea", "bad"}, 4.5}, {"strong", []string{"bg", "card"}, 3},
	} {
		for _, surface := range c.on {
			for i, scheme := range []string{"light", "dark"} {
				a, b := luminance(t, colours[c.colour][i])+0.05, luminance(t, colours[surface][i])+0.05
				if ratio := max(a, b) / min(a, b); ratio < c.least {
					t.Errorf("%s: %s on %s has a contrast of %.2f, want %.1f", scheme, c.colour, surface, ratio, c.least)
				}
			}
		}
	}
}
