package value

import (
	"slices"
	"testing"
)

func TestNextSpecialAgreesWithByteLoop(t *testing.T) {
	t.Parallel()
	for pair := range 1 << 16 {
		for _, at := range []int{0, 3, 7, 15} {
			text := []byte("abcdefghijklmnopqr")
			text[at], text[at+1] = byte(pair), byte(pair>>8)
			want := slices.IndexFunc(text, func(c byte) bool { return c < ' ' || c == '"' || c == '\\' })
			if want < 0 {
				want = len(text)
			}
			if got := nextSpecial(string(text), 0); got != want {
				t.Fatalf("%q: offset %d, want %d", string(text), got, want)
			}
		}
	}
}
