package http_test

import (
	"strings"
	"testing"

	"github.com/selvedge-db/selvedge/internal/testnet"
	"github.com/selvedge-db/selvedge/value"
)

func TestHTTPSourceTakesEvents(t *testing.T) {
	testnet.Run(t, func(t *testing.T) {
		w := newWorld(t)
		w.deployPipeline("p", `CREATE SOURCE a WITH (type = 'http', stream = 'in') (v LONG); CREATE SOURCE b WITH (type = 'http', map.type = 'csv') (v LONG);
CREATE STREAM c (v LONG); INSERT INTO o SELECT v FROM a; INSERT INTO o SELECT v FROM b; INSERT INTO o SELECT v FROM c;`)
		const route = base + "/streamapps/http/"
		w.good(202, "POST", route+"p/a", `[{"event":{"v":1}},{"v":2}]`)
		w.good(202, "POST", route+"p/b", "\uFEFFv\r\n3\r\n")
		w.bad(400, 10, "POST", route+"p/a", `[{"v":4},5]`)
		w.bad(404, 1203, "POST", route+"p/c", `{"v":4}`)
		for stream, want := range map[string]string{"in": `{"v":1}{"v":2}`, "b": `{"v":3}`, "c": ""} {
			result, _ := w.good(200, "GET", base+"/streams/"+stream+"/messages?after=earliest", "").Get("result")
			got := ""
			for _, m := range result.Items() {
				v, _ := m.Get("value")
				got += v.String()
			}
			if got != want {
				t.Errorf("%s has %s, want %s", stream, got, want)
			}
		}

		device := w.caller("device", `{"collections":{"in":["write"]}}`)
		w.good(202, "POST", route+"p/a", `{"v":6}`, device...)
		for _, path := range []string{"p/b", "p/absent", "absent/a"} {
			w.bad(403, 11, "POST", route+path, "7", device...)
		}
	})
}

func TestTTLOfAllStreams(t *testing.T) {
	testnet.Run(t, func(t *testing.T) {
		w := newWorld(t)
		want := func(path, part string) {
			t.Helper()
			if got := w.good(200, "GET", base+"/streams/"+path, "").String(); !strings.Contains(got, part) {
				t.Errorf("%s gives %s, want %s", path, got, part)
			}
		}
		want("ttl", `"result":259200`)
		w.good(202, "POST", base+"/streams/old?retention=9d", "")
		w.good(202, "POST", base+"/streams/near?global=false", "")
		w.deployPipeline("p", "CREATE STREAM s (v LONG); INSERT INTO o SELECT v FROM s;")
		w.deployPipeline("changes", "CREATE SOURCE docs WITH (type = 'database') (v LONG); INSERT INTO o SELECT v FROM docs;")
		if got := w.good(200, "POST", base+"/streams/ttl/3600?global=True", "").String(); !strings.Contains(got, "p-faults") || !strings.Contains(got, "docs:events") {
			t.Errorf("the reply %s does not name the stream that is left out", got)
		}
		w.good(202, "POST", base+"/streams/new", "")
		w.good(202, "POST", base+"/streams/own?retention=2d", "")
		w.deployPipeline("q", "CREATE STREAM t (v LONG); INSERT INTO u SELECT v FROM t;")
		for name, retention := range map[string]string{"old": "1h", "s": "1h", "new": "1h", "u": "1h", "own": "2d", "near": "3d", "p-faults": "3d", "q-faults": "3d"} {
			want(name, `"retention":"`+retention+`"`)
		}
		w.good(200, "POST", base+"/streams/ttl/7200?global=false", "")
		want("near", `"retention":"2h"`)
		want("ttl?global=false", `"result":7200`)
		want("ttl", `"result":3600`)
		for _, seconds := range []string{"0", "1h", "999999999999"} {
			w.bad(400, 10, "POST", base+"/streams/ttl/"+seconds, "")
		}
	})
}

func TestValidationRefusesWhatADeploymentWould(t *testing.T) {
	testnet.Run(t, func(t *testing.T) {
		w := newWorld(t)
		w.good(200, "PUT", base+"/streamapps/first", `{"definition":"@App:name('first') CREATE STREAM s (v LONG); CREATE TABLE t (v LONG); INSERT INTO t SELECT v FROM s;"}`)
		w.good(202, "POST", base+"/streams/c8locals.near", "")
		for _, program := range []string{
			"CREATE STREAM near (v LONG); INSERT INTO o SELECT v FROM near;",
			"CREATE SOURCE r WITH (type = 'sse', receiver.url = 'https://feed.example', authorization.secret = 'absent') (v LONG); INSERT INTO o SELECT v FROM r;",
			"CREATE STREAM s (v LONG); CREATE SINK o WITH (type = 'http', publisher.url = 'https://a.example', headers = 'Host: b') (v LONG); INSERT INTO o SELECT v FROM s;",
			"CREATE STREAM s (v LONG); CREATE TABLE LOCAL t (v LONG); INSERT INTO t SELECT v FROM s;",
			"CREATE STREAM s (v LONG); CREATE TABLE _users (v LONG); INSERT INTO _users SELECT v FROM s;",
		} {
			body := `{"isActive":true,"definition":` + value.String("@App:name('p') "+program).String() + "}"
			if checked, deployed := w.call("POST", base+"/streamapps/validate", body), w.call("POST", base+"/streamapps", body); checked.status < 400 || checked.status != deployed.status {
				t.Errorf("%s: the validation gives %d %s, and the deployment %d %s", program, checked.status, checked.body, deployed.status, deployed.body)
			}
		}
	})
}
