package node_test

import (
	"strings"
	"testing"
)

func TestStreamsShareANameWithCollectionsAndEachOther(t *testing.T) {
	t.Parallel()
	fra, lon := startWorkerSites(t)
	fra.expect(2, "POST", "/collection", `{"name":"x"}`)
	fra.expect(2, "POST", "/streams/x?global=true", "", `"stream-id":"c8globals.x"`)
	fra.expect(2, "POST", "/streams/y?global=true", "")
	fra.expect(2, "POST", "/streams/y?global=false", "", `"stream-id":"c8locals.y"`)
	for _, path := range []string{"x", "c8globals.x", "y", "c8locals.y"} {
		fra.expect(4, "POST", "/streams/"+path, "")
		fra.expect(2, "POST", "/streams/"+path+"/messages", `[{"value":"to `+path+`"}]`)
	}
	fra.expect(2, "POST", "/document/x", `{"_key":"a"}`)
	fra.expect(2, "GET", "/streams/x/messages?after=earliest", "", "to x", "to c8globals.x")
	fra.expect(4, "GET", "/streams/c8locals.x/messages?after=earliest", "")
	for path, want := range map[string]string{"y/messages?": "to y", "c8globals.y/messages?": "to y", "y/messages?global=false&": "to c8locals.y"} {
		if text := fra.expect(2, "GET", "/streams/"+path+"after=earliest", "", want); strings.Count(text, `"to `) != 1 {
			t.Errorf("%s has %s", path, text)
		}
	}

	// A level on a name covers the stream that is stored under its prefixed name.
	fra.expect(2, "POST", "/user", `{"user":"ada","passwd":"a long password"}`)
	fra.expect(2, "PUT", "/user/ada/database/_system", `{"grant":"rw"}`)
	fra.expect(2, "PUT", "/user/ada/database/_system/stream/x", `{"grant":"none"}`)
	const ada = "Basic YWRhOmEgbG9uZyBwYXNzd29yZA=="
	for path, want := range map[string]int{"/streams/x/messages": 4, "/streams/c8globals.x/messages": 4, "/streams/c8locals.y/messages": 2, "/document/x/a": 2} {
		if status, text := sendRequest(t, fra.node, ada, "GET", "/_api"+path, ""); status/100 != want {
			t.Errorf("%s gives %d %s", path, status, text)
		}
	}

	// Each location adds the rows of its local stream to the global table, once.
	const worker = `@App:name('p') @App:qlVersion('2') CREATE STREAM LOCAL x (v INT); CREATE STORE t WITH (collection = 'x') (_key STRING, v INT); ` +
		`INSERT INTO t SELECT context:getVar('region') AS _key, v / 2 AS v FROM x;`
	fra.expect(2, "POST", "/streamapps/validate", `{"definition":"`+worker+`"}`)
	fra.expect(2, "POST", "/streamapps", `{"definition":"`+worker+`"}`, `"definition":"`+worker+`"`)
	lon.await("GET", "/streamapps/p", "", `"name":"p"`)
	fra.expect(2, "POST", "/streams/c8locals.x/messages", `[{"value":{"v":7}}]`)
	lon.expect(2, "POST", "/streams/c8locals.x/messages", `[{"value":{"v":9}}]`)
	for _, site := range []workerSite{fra, lon} {
		site.awaitRows("FOR d IN x FILTER d.v SORT d._key RETURN CONCAT(d._key, d.v)", `["fra3","lon4"]`)
	}

	fra.expect(2, "DELETE", "/streams/c8locals.y", "")
	fra.expect(2, "GET", "/streams/y/messages?after=earliest", "", "to y")
}
