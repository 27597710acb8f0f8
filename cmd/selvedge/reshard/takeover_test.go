package reshard

import (
	"fmt"
	"slices"
	"testing"
)

// TestStalledCommandIsFenced holds back each kind of write until another command has finished the copy, and the application has used it.
func TestStalledCommandIsFenced(t *testing.T) {
	t.Parallel()
	cases := map[string]func(location){}
	for name, c := range map[string]struct {
		request string
		resumes bool
	}{
		"first": {`"unfinishedCopy"`, false}, "takeover": {`"unfinishedCopy"`, true}, "checkpoint": {`"exported":true`, false},
		"insert": {"POST /document/", false}, "remove": {"DELETE /document/", true}, "properties": {`"schema":null`, false},
		"index": {"POST /index", false}, "read-only": {setsReadOnly, false}, "last": {`{"team"`, false},
	} {
		cases[name] = func(l location) {
			o := options("stall-"+name, "_key")
			l.send(fmt.Sprintf(`POST /collection {"name":%q,"schema":{"rule":{"type":"object"}}}`, o.Source), `POST /document/`+o.Source+` [{"_key":"a"},{"_key":"b"}]`,
				`POST /index?collection=`+o.Source+` {"type":"persistent","fields":["n"],"name":"n"}`, `PUT /collection/`+o.Source+`/metadata {"team":1}`)
			if c.resumes {
				l.start(o)
				l.send(`PATCH /document/` + o.Source + `/b {"n":1}`)
			}
			var want []string
			l.before(c.request, func() {
				l.finish(o)
				l.send(`DELETE /document/`+o.Target+`/a`, `DELETE /index/`+o.Target+`/n`, `PUT /collection/`+o.Target+`/metadata {"team":2}`,
					`PUT /collection/`+o.Source+`/properties {"readOnly":false}`)
				want = l.dump(o.Target)
			}).refused(o, "taken over")
			if got := l.dump(o.Target); !slices.Equal(got, want) {
				l.Errorf("got %s, want %s", got, want)
			}
			l.send(`POST /document/` + o.Source + ` {}`)
		}
	}
	runAll(t, cases)
}

func fencesOtherLocation(fra, lon location) {
	lon.send(`POST /collection {"name":"far"}`, `POST /document/far [{"_key":"a"},{"_key":"b"},{"_key":"c"},{"_key":"d"}]`)
	o := options("far", "_key")
	lon.before("POST /document/far2", func() { fra.send(`PUT /collection/far/truncate`); fra.finish(o) }).refused(o, "taken over")
	lon.expect(`POST /document/far2?copyRun=far2/old {"_key":"e"}`, "taken over")
	lon.expect(`PUT /collection/far2/truncate?copyRun=far2/old`, "no effect")
	lon.expect(`GET /collection/far2/count`, `"count":0`)
}
