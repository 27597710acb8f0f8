package unicode15_test

import (
	"fmt"
	"testing"

	"github.com/selvedge-db/selvedge/internal/unicode15"
)

// U+1FAE9 is an emoji of Unicode 16, and U+A7CB a letter.
func TestLaterCharactersStayEscaped(t *testing.T) {
	t.Parallel()
	const text, want = "é東🍕\U0001FAE9\uA7CB\"\xff", `"é東🍕\U0001fae9\ua7cb\"\xff"`
	if got := unicode15.Quote(text); got != want {
		t.Errorf("Quote gives %s", got)
	}
	got := unicode15.Sprintf("%q %s %03d %x %v", []string{text}, text, 7, []byte("a"), nil)
	if got != fmt.Sprintf("[%s] %s 007 61 <nil>", want, text) {
		t.Errorf("Sprintf gives %s", got)
	}
}
