package tail

import (
	"maps"
	"testing"
)

func TestPositionOfVersion1(t *testing.T) {
	t.Parallel()
	const sample = "1,:AQID~9f,eu:start,s1of2:01a2cf567ed50000-00000003-0"
	want := Position{"": "AQID~9f", "eu": "start", "s1of2": "01a2cf567ed50000-00000003-0"}
	if got := ParsePosition(sample); !maps.Equal(got, want) || want.String() != sample {
		t.Errorf("read %v, wrote %s", got, want)
	}
	for _, text := range []string{"", "now", "AQID", "1,eu", "1,eu:a,", "2,eu:a"} {
		if p := ParsePosition(text); p != nil {
			t.Errorf("%q is read as %v", text, p)
		}
	}
}
