package http_test

import (
	"testing"

	"github.com/selvedge-db/selvedge/internal/testnet"
)

func TestMisspeltCollectionMembersAreNamed(t *testing.T) {
	testnet.Run(t, func(t *testing.T) {
		w := newWorld(t)
		const properties = base + "/collection/c/properties"
		w.good(200, "POST", base+"/collection", `{"name":"c"}`)
		for _, test := range []struct{ method, path, body, want string }{
			{"POST", base + "/collection", `{"name":"b","strng":true}`, `["\"strng\" is unknown and has no effect; did you mean \"strong\"?"]`},
			{"PUT", properties, `{"invariant":{"unique":[["a"]]}}`, `["\"invariant\" is unknown and has no effect; did you mean \"invariants\"?"]`},
			{"PUT", properties, `{"Strong":true}`, `["\"Strong\" is unknown and has no effect; did you mean \"strong\"?"]`},
			{"PUT", properties, `{"unique":[["a"]]}`, `["\"unique\" has no effect here; put it into \"invariants\""]`},
			{"POST", base + "/collection", `{"name":"d","numberOfShards":3,"replicationFactor":1,"shardKeys":["_key"],"stream":false}`, "null"},
			{"PUT", properties, w.good(200, "GET", properties, "").String(), "null"},
		} {
			if got, _ := w.good(200, test.method, test.path, test.body).Get("warnings"); got.String() != test.want {
				t.Errorf("%s %s: warnings %s, want %s", test.method, test.body, got, test.want)
			}
		}
	})
}
