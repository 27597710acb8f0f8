package datepattern_test

import (
	"testing"
	"time"

	"github.com/selvedge-db/selvedge/compute/pipeline/datepattern"
)

func TestPatterns(t *testing.T) {
	t.Parallel()
	ms := time.Date(2026, 3, 5, 0, 7, 9, 0, time.UTC).UnixMilli()
	for pattern, text := range map[string]string{
		"yyyy-MM-dd'T'HH:mm:ss.SSSXXX":        "2026-03-05T00:07:09.000Z",
		"yyMMddHHmmss":                        "260305000709",
		"EEEE, d MMMM y h 'o''clock' m s a z": "Thursday, 5 March 2026 12 o'clock 7 9 AM UTC",
		"E dd/MMM/yyyy:HH:mm:ss Z":            "Thu 05/Mar/2026:00:07:09 +0000",
	} {
		p, _ := datepattern.Compile(pattern)
		if got, ok := p.Parse(text); !ok || got != ms || p.Format(ms) != text {
			t.Errorf("%s reads %d, %v and writes %s", pattern, got, ok, p.Format(ms))
		}
	}
	p, _ := datepattern.Compile("d.M.yy h:m a X")
	if got, ok := p.Parse("4.3.26 6:37 pm -05:30"); !ok || got != ms-9000 {
		t.Errorf("a time with an offset gives %d, %v", got, ok)
	}
	for _, text := range []string{"", "30.2.26 1:00 AM Z", "1.13.26 1:00 AM Z", "1.1.26 1:60 AM Z", "1.1.26 1:00 AM PST"} {
		if _, ok := p.Parse(text); ok {
			t.Errorf("%q is accepted", text)
		}
	}
}

func FuzzPattern(f *testing.F) {
	f.Add("yyyyMMdd 'at' h:mm a Z", "20260305 at 1:02 PM +01")
	f.Fuzz(func(t *testing.T, pattern, text string) {
		p, _ := datepattern.Compile(pattern)
		if ms, ok := p.Parse(text); ok && len(p) > 0 && p.Format(ms) == "" {
			t.Errorf("%q reads %q and writes nothing", pattern, text)
		}
	})
}
