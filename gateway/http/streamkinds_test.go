package http

import (
	"strings"
	"testing"

	"github.com/selvedge-db/selvedge/gateway/openapi"
)

func TestStreamOfTheOtherKindIsNotFound(t *testing.T) {
	t.Parallel()
	w := newWorld(t)
	w.good(202, "POST", base+"/streams/y", "")
	w.good(202, "POST", base+"/streams/x?global=false", "")
	w.bad(404, 1203, "DELETE", base+"/streams/c8locals.y", "")
	for _, o := range openapi.All() {
		if o.Tag != "streams" || !strings.Contains(o.Path, "{collection}") || o.ID == "createStream" {
			continue
		}
		for _, named := range []string{"c8locals.y", "c8globals.x", "y?global=false", "y?local=true", "x?global=True", "x?local=0"} {
			name, parameter, _ := strings.Cut(named, "?")
			path := strings.NewReplacer("{collection}", name, "{subscription}", "s", "{room}", "r", "{tenant}", "demo", "{namespace}", "c8global._system").Replace(o.Path)
			w.bad(404, 1203, o.Method, path+"?"+parameter, samples[o.ID].body)
		}
	}
	// jsC8 sends global=true with a name that has the prefix c8locals.
	for _, path := range []string{"x/backlog", "y/backlog", "c8locals.x/backlog?global=true", "c8globals.y/backlog", "x/backlog?global=false"} {
		w.good(200, "GET", base+"/streams/"+path, "")
	}
}

func TestStreamKindSelectsSubscriptions(t *testing.T) {
	t.Parallel()
	w := newWorld(t)
	for name, global := range map[string]string{"x": "false", "y": "true"} {
		w.good(202, "POST", base+"/streams/"+name+"?global="+global, "")
		w.good(200, "PUT", base+"/streams/"+name+"/subscriptions/s", "{}")
		w.good(202, "POST", base+"/streams/"+name+"/publish", "1")
	}
	w.sendAsRoot("POST", base+"/streams/clearbacklog?global=false", "")
	w.sendAsRoot("DELETE", base+"/streams/subscription/s?global=false", "")
	if x, y := w.call("GET", base+"/streams/x/backlog", "").body, w.call("GET", base+"/streams/y/backlog", "").body; !strings.Contains(x, `[]`) || !strings.Contains(y, `"backlog":1`) {
		t.Errorf("the local stream has %s, the global one %s", x, y)
	}
}

func TestStreamKindThatTheServerChose(t *testing.T) {
	t.Parallel()
	w := newWorld(t)
	w.good(200, "PUT", base+"/pipelines/p", `{"text":"CREATE STREAM news (sum DOUBLE); INSERT INTO sums SELECT sum FROM news;"}`)
	w.good(202, "POST", base+"/streams/c8locals.news/publish", `{"sum":1}`)
	w.good(200, "GET", base+"/streams/c8locals.sums/messages", "")
	w.bad(404, 1203, "DELETE", base+"/streams/c8locals.sums", "")
	w.good(200, "PUT", base+"/streams/news/subscriptions/s", `{"type":"shared","attempts":1,"deadLetter":"dead"}`)
	w.good(200, "GET", base+"/streams/c8locals.dead/messages", "")
	w.good(200, "GET", base+"/streams/c8globals.dead/messages", "")
}

func TestStreamWithConsumersNeedsForce(t *testing.T) {
	t.Parallel()
	w := newWorld(t)
	w.openSocket(w.listen(), "consumer/persistent/demo/c8global._system/c8globals.y/s?")
	w.good(412, "DELETE", base+"/streams/y?force=false", "")
	w.good(202, "DELETE", base+"/streams/y?force=true", "")
}

func TestStreamLevelDoesNotOpenTheOtherKind(t *testing.T) {
	t.Parallel()
	w := newWorld(t)
	ann := w.createUser("ann")
	const levels = "/_api/user/ann/database/_system/stream/"
	w.good(202, "POST", base+"/streams/y", "")
	w.good(200, "PUT", levels+"*", `{"grant":"ro"}`)
	w.bad(404, 1203, "PUT", levels+"c8locals.y", `{"grant":"rw"}`)
	w.bad(403, 11, "POST", base+"/streams/y/publish", "1", ann...)
	w.good(200, "PUT", levels+"c8globals.y", `{"grant":"rw"}`)
	w.good(200, "PUT", levels+"c8locals.y", `{"grant":"rw"}`)
	w.good(202, "POST", base+"/streams/y/publish", "1", ann...)
}

func TestStrictestSpellingOfAStreamLevelHolds(t *testing.T) {
	t.Parallel()
	w := newWorld(t)
	ann := w.createUser("ann")
	const levels = "/_api/user/ann/database/_system/stream/"
	w.good(202, "POST", base+"/streams/y", "")
	w.good(200, "PUT", levels+"y", `{"grant":"rw"}`)
	w.good(200, "PUT", levels+"c8globals.y", `{"grant":"ro"}`)
	w.bad(403, 11, "POST", base+"/streams/y/publish", "1", ann...)
}

func TestLocalStreamBesideAGlobalOneIsNotMistakenForIt(t *testing.T) {
	t.Parallel()
	w := newWorld(t)
	w.createUser("ann")
	for _, stream := range []string{"y", "dead", "dead?global=false"} {
		w.good(202, "POST", base+"/streams/"+stream, "")
	}
	w.good(200, "PUT", "/_api/user/ann/database/_system/stream/*", `{"grant":"ro"}`)
	w.bad(400, 10, "PUT", "/_api/user/ann/database/_system/stream/c8locals.dead", `{"grant":"rw"}`)
	w.openSocket(w.listen(), "consumer/persistent/demo/c8global._system/c8globals.y/s?maxRedeliverCount=1&deadLetterTopic=c8locals.dead&")
	if got := w.good(200, "PUT", base+"/streams/y/subscriptions/s", "{}").String(); !strings.Contains(got, `"c8locals.dead"`) {
		t.Errorf("the subscription is %s", got)
	}
}
