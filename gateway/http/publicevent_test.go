package http_test

import (
	"testing"

	"github.com/selvedge-db/selvedge/internal/testnet"
	"github.com/selvedge-db/selvedge/value"
)

func TestPublicFunctionGetsTheWholeRequest(t *testing.T) {
	testnet.Run(t, func(t *testing.T) {
		w := newWorld(t)
		functionPath := field(t, w.deploy("echo", `export default (event) => event`, `,"public":true`), "path").Str()
		for _, c := range []struct{ target, body, want string }{
			{"", "", `{"path":"/","rawPath":"/","query":{},"queryAll":{},"rawQuery":"","headers.host":"localhost"}`},
			{"?z=100%&y=%zz%41", "", `{"query":{"z":"100%","y":"%zzA"},"rawQuery":"z=100%&y=%zz%41"}`},
			{"?a=1;b=2&c=x+y%2Bz=", "", `{"query":{"a":"1;b=2","c":"x y+z="}}`},
			{"?x=1&&flag&x=2&%78=", "", `{"query":{"x":"1","flag":""},"queryAll":{"x":["1","2",""],"flag":[""]}}`},
			{"?n=%FF&m=\xe9", "", `{"query":{"n":"\ufffd","m":"\ufffd"},"rawQuery":"n=%FF&m=%E9"}`},
			{"/a%2Fb//c+d/", "", `{"path":"/a/b/c+d","rawPath":"/a%2Fb//c+d/"}`},
			{"/100%2541/%C3%A9", "", `{"path":"/100%41/é","rawPath":"/100%2541/%C3%A9"}`},
			{"/1/2/3/4/5/6/7/8/9/_api/11", "", `{"path":"/1/2/3/4/5/6/7/8/9/_api/11"}`},
			{"", "\ufeff[1]", `{"value":[1],"text":"[1]","payload":"77u/WzFd"}`},
			{"", "\xff\xfe\x00\xd8", `{"payload":"//4A2A=="}`},
		} {
			rec := w.sendUnchecked("POST", functionPath+c.target, c.body, "Authorization", "")
			event, err := value.Parse(rec.Body.Bytes(), value.DefaultLimits)
			if err != nil || rec.Code != 200 {
				t.Fatalf("%q: %d %s", c.target, rec.Code, rec.Body)
			}
			want, err := value.Parse([]byte(c.want), value.DefaultLimits)
			if err != nil {
				t.Fatal(err)
			}
			for _, m := range want.Members() {
				if got := field(t, event, m.Name); !value.Equal(got, m.Value) {
					t.Errorf("%q with the body %q: %s is %s, want %s", c.target, c.body, m.Name, got, m.Value)
				}
			}
		}
	})
}
