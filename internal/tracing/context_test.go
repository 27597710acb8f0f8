package tracing

import (
	"strings"
	"testing"
)

func TestTraceparent(t *testing.T) {
	t.Parallel()
	const trace, span = "0af7651916cd43dd8448eb211c80319c", "b7ad6b7169203331"
	const ids = "-" + trace + "-" + span + "-"
	const valid = "00" + ids + "01"
	for text, want := range map[string]bool{valid: true, "00" + ids + "03": true, "00" + ids + "02": false, "01" + ids + "01-later": true} {
		if c, sampled := parseTraceparent(text); c == "" || c.Traceparent() != valid || sampled != want {
			t.Errorf("%s gives %x, %v", text, c, sampled)
		}
	}
	for _, text := range []string{"", valid[:54], valid + "-more", "01" + ids + "011", "ff" + ids + "01", "00" + ids + "0g", strings.ToUpper(valid), strings.ReplaceAll(valid, "-", "_"),
		strings.Replace(valid, trace, strings.Repeat("0", 32), 1), strings.Replace(valid, span, strings.Repeat("0", 16), 1)} {
		if c, sampled := parseTraceparent(text); c != "" || sampled {
			t.Errorf("%q is accepted", text)
		}
	}
}
