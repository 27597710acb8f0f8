package textinput

import (
	"errors"
	"io"
	"strings"
	"testing"
	"testing/iotest"
)

// Input is converted to UTF-8, and a leading byte order mark is removed.
func TestTextIsUTF8WithoutMark(t *testing.T) {
	t.Parallel()
	long := strings.Repeat("x", 100_000) + "y"
	for in, want := range map[string]string{
		"":                                   "",
		"\ufeff":                             "",
		"\ufeffRETURN 1":                     "RETURN 1",
		"\ufeff\ufeffx":                      "\ufeffx",
		"\xef\xbb":                           "\xef\xbb",
		"\xff":                               "\xff",
		"a\ufeffb\xff":                       "a\ufeffb\xff",
		"\xff\xfe{\x00\xeb\x00=\xd8\x00\xde": "{ë😀",
		"\xfe\xff\x00{\x00\xeb\xd8=\xde\x00": "{ë😀",
		"\ufeff" + long:                      long,
		long:                                 long,
	} {
		if got := string(UTF8([]byte(in))); got != want {
			t.Errorf("%.40q gives %.40q, want %.40q", in, got, want)
		}
		for _, r := range []io.Reader{strings.NewReader(in), iotest.OneByteReader(strings.NewReader(in))} {
			if got, err := io.ReadAll(NewReader(r)); string(got) != want || err != nil {
				t.Errorf("%.40q is read as %.40q, %v, want %.40q", in, got, err, want)
			}
		}
	}
	if _, err := io.ReadAll(NewReader(iotest.ErrReader(io.ErrClosedPipe))); !errors.Is(err, io.ErrClosedPipe) {
		t.Errorf("a broken input: %v", err)
	}
}
