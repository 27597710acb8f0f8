package text

import (
	"strings"
	"testing"
)

func TestPunctuationInTerms(t *testing.T) {
	t.Parallel()
	texts := map[string]string{
		"dog": "our dog is outside", "rd": "R&D budget", "io": "disk I/O", "shirt": "a T-shirt", "spaced": "t shirt", "wifi": "Wi-Fi",
		"time": "lunch at 10:30", "straight": "O'Brien", "curly": "O’Brien", "number": "10,000 items",
	}
	for _, c := range []struct {
		query     string
		minLength int
		want      string
	}{
		{"prefix:R&D", 2, "rd"},
		{"prefix:I/O", 2, "io"},
		{"prefix:budget R&D", 2, "rd"},
		{"prefix:T-s", 2, "shirt spaced"},
		{"prefix:T-sh", 2, "shirt spaced"},
		{"prefix:Wi-F", 3, "wifi"},
		{"dog,|budget,-prefix:R&D", 2, "dog"},
		{"10:30", 2, "time"},
		{"lunch at 10:30", 2, "time"},
		{"prefix:10:3", 2, "time"},
		{"O'Brien", 2, "curly straight"},
		{"O’Brien", 2, "curly straight"},
		{"prefix:O'B", 2, "curly straight"},
		{"10,000", 2, ""},
		{"10\uff0c000", 2, "number"},
	} {
		t.Run(c.query, func(t *testing.T) {
			t.Parallel()
			if got := strings.Join(found(t, texts, c.query, c.minLength), " "); got != c.want {
				t.Errorf("found %q, want %q", got, c.want)
			}
		})
	}
	if _, err := Parse("quick prefix:b", 2); err == nil {
		t.Error("a missing comma before prefix: is accepted")
	}
}
