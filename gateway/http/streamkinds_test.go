package http_test

import (
	"strings"
	"testing"

	"github.com/coder/websocket"

	"github.com/selvedge-db/selvedge/gateway/openapi"
	"github.com/selvedge-db/selvedge/internal/testnet"
)

func TestStreamOfTheOtherKindIsNotFound(t *testing.T) {
	testnet.Run(t, func(t *testing.T) {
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
	})
}

func TestStreamKindSelectsSubscriptions(t *testing.T) {
	testnet.Run(t, func(t *testing.T) {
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
	})
}

func TestStreamKindThatTheServerChose(t *testing.T) {
	testnet.Run(t, func(t *testing.T) {
		w := newWorld(t)
		w.good(200, "PUT", base+"/pipelines/p", `{"text":"CREATE STREAM news (sum DOUBLE); INSERT INTO sums SELECT sum FROM news;"}`)
		w.good(202, "POST", base+"/streams/c8locals.news/publish", `{"sum":1}`)
		w.good(200, "GET", base+"/streams/c8locals.sums/messages", "")
		w.bad(404, 1203, "DELETE", base+"/streams/c8locals.sums", "")
		w.good(200, "PUT", base+"/streams/news/subscriptions/s", `{"type":"shared","attempts":1,"deadLetter":"dead"}`)
		w.good(200, "GET", base+"/streams/c8locals.dead/messages", "")
		w.good(200, "GET", base+"/streams/c8globals.dead/messages", "")
	})
}

func TestStreamWithConsumersNeedsForce(t *testing.T) {
	testnet.Run(t, func(t *testing.T) {
		w := newWorld(t)
		w.openSocket(w.listen(), "consumer/persistent/demo/c8global._system/c8globals.y/s?")
		w.good(412, "DELETE", base+"/streams/y?force=false", "")
		w.good(202, "DELETE", base+"/streams/y?force=true", "")
	})
}

func TestStreamLevelDoesNotOpenTheOtherKind(t *testing.T) {
	testnet.Run(t, func(t *testing.T) {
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
	})
}

func TestStrictestSpellingOfAStreamLevelHolds(t *testing.T) {
	testnet.Run(t, func(t *testing.T) {
		w := newWorld(t)
		ann := w.createUser("ann")
		const levels = "/_api/user/ann/database/_system/stream/"
		w.good(202, "POST", base+"/streams/y", "")
		w.good(200, "PUT", levels+"y", `{"grant":"rw"}`)
		w.good(200, "PUT", levels+"c8globals.y", `{"grant":"ro"}`)
		w.bad(403, 11, "POST", base+"/streams/y/publish", "1", ann...)
	})
}

func TestLocalStreamBesideAGlobalOneIsNotMistakenForIt(t *testing.T) {
	testnet.Run(t, func(t *testing.T) {
		w := newWorld(t)
		for _, stream := range []string{"y", "dead", "dead?global=false"} {
			w.good(202, "POST", base+"/streams/"+stream, "")
		}
		w.openSocket(w.listen(), "consumer/persistent/demo/c8global._system/c8globals.y/s?maxRedeliverCount=1&deadLetterTopic=c8locals.dead&")
		if got := w.good(200, "PUT", base+"/streams/y/subscriptions/s", "{}").String(); !strings.Contains(got, `"c8locals.dead"`) {
			t.Errorf("the subscription is %s", got)
		}
	})
}

func TestLevelOnAPrefixedNameCoversOneStream(t *testing.T) {
	testnet.Run(t, func(t *testing.T) {
		w := newWorld(t)
		ann := w.createUser("ann")
		const levels = "/_api/user/ann/database/_system/stream/"
		expect := func(name, local, global string) {
			t.Helper()
			for topic, want := range map[string]string{"c8locals." + name: local, "c8globals." + name: global} {
				if want == "" {
					continue
				}
				got := w.call("POST", base+"/streams/"+topic+"/publish", "1", ann...)
				if shown := w.call("GET", levels+topic, "").body; (got.status == 202) != (want == "rw") || !strings.Contains(shown, `"`+want+`"`) {
					t.Errorf("%s gives %d and shows %s, want %s", topic, got.status, shown, want)
				}
			}
		}
		w.good(200, "PUT", levels+"c8locals.early", `{"grant":"none"}`)
		for _, stream := range []string{"early", "early?global=false", "x", "x?global=false", "y?global=false", "y?global=true"} {
			w.good(202, "POST", base+"/streams/"+stream, "")
		}
		expect("early", "none", "rw")
		w.good(200, "PUT", levels+"*", `{"grant":"ro"}`)
		for _, name := range []string{"x", "y"} {
			w.good(200, "PUT", levels+"c8locals."+name, `{"grant":"rw"}`)
			expect(name, "rw", "ro")
			w.good(200, "PUT", levels+"c8globals."+name, `{"grant":"none"}`)
			expect(name, "rw", "none")
			w.good(200, "PUT", levels+name, `{"grant":"ro"}`)
			expect(name, "ro", "none")
			w.sendAsRoot("DELETE", levels+name, "")
			w.sendAsRoot("DELETE", levels+"c8globals."+name, "")
			w.good(202, "DELETE", base+"/streams/c8locals."+name, "")
			expect(name, "", "ro")
		}
	})
}

func TestRightsToAStreamOutlastACollectionOfItsName(t *testing.T) {
	testnet.Run(t, func(t *testing.T) {
		w := newWorld(t)
		ann, bob := w.createUser("ann"), w.createUser("bob")
		w.good(202, "POST", base+"/streams/x", "")
		w.sendAsRoot("PUT", "/_api/user/ann/database/_system/collection/*", `{"grant":"none"}`)
		w.sendAsRoot("PUT", "/_api/user/ann/database/_system/stream/x", `{"grant":"rw"}`)
		w.sendAsRoot("PUT", "/_api/user/bob/database/_system/collection/x", `{"grant":"ro"}`)
		w.bad(403, 11, "POST", base+"/collection", `{"name":"x"}`, ann...)
		w.sendAsRoot("POST", base+"/collection", `{"name":"x"}`)
		for _, topic := range []string{"x", "c8globals.x"} {
			w.good(202, "POST", base+"/streams/"+topic+"/publish", "1", ann...)
			w.bad(403, 11, "POST", base+"/streams/"+topic+"/publish", "1", bob...)
		}
		w.bad(404, 1203, "POST", base+"/document/x", "{}", ann...)
	})
}

func TestRoleRulesOfAStreamHoldUnderBothNames(t *testing.T) {
	testnet.Run(t, func(t *testing.T) {
		w := newWorld(t)
		w.good(202, "POST", base+"/streams/x", "")
		w.good(202, "POST", base+"/streams/x/messages", `[{"key":"secret","value":{}}]`)
		users := map[string][]string{}
		for name, rules := range map[string]string{
			"closed": `{"collections":{"*":["read"],"c8globals.x":[]}}`,
			"byid":   `{"collections":{"x":["read"]},"rows":{"x":"d._id != 'x/secret'"}}`,
			"writer": `{"collections":{"x":["read"],"c8globals.x":["read","write"]},"rows":{"x":"d._key != 'secret'"}}`,
		} {
			users[name] = w.caller(name, rules)
		}
		for _, change := range [][3]string{{"POST", "/collection", `{"name":"x"}`}, {"DELETE", "/collection/x"}} {
			w.sendAsRoot(change[0], base+change[1], change[2])
			for name, user := range users {
				if got := w.call("GET", base+"/streams/x/messages?after=earliest", "", user...); strings.Contains(got.body, "secret") || (got.status == 200) == (name == "closed") {
					t.Errorf("after %s, %s gets %d %s", change[0], name, got.status, got.body)
				}
			}
		}
	})
}

func TestPlainNameDoesNotPassToTheOtherKind(t *testing.T) {
	testnet.Run(t, func(t *testing.T) {
		w := newWorld(t)
		for _, kind := range [][2]string{{"false", "c8locals.y"}, {"true", "c8globals.y"}} {
			w.good(202, "POST", base+"/streams/y?global="+kind[0], "")
			w.good(200, "PUT", base+"/streams/"+kind[1]+"/subscriptions/s", `{"type":"shared","attempts":1}`)
		}
		w.good(200, "GET", base+"/streams/y-s-DLQ", "")
		w.good(200, "GET", base+"/streams/y-global-s-DLQ", "")
		w.good(202, "DELETE", base+"/streams/c8locals.y", "")
		f, _ := w.server.Service().Planet().Fabric("demo", "_system")
		if coll, found := f.FindStream("y"); found {
			t.Errorf("a pipeline or function would get %s", coll.Name)
		}
	})
}

func TestSomeStreamsKeepTheirName(t *testing.T) {
	testnet.Run(t, func(t *testing.T) {
		w := newWorld(t)
		w.good(202, "POST", base+"/streams/x", "")
		w.good(200, "PUT", base+"/streams/x/subscriptions/s", `{"type":"shared","attempts":1,"deadLetter":"dead"}`)
		w.bad(409, 1207, "POST", base+"/collection", `{"name":"dead"}`)
	})
}

func TestLevelOnACollectionOpensNoStreamOfItsName(t *testing.T) {
	testnet.Run(t, func(t *testing.T) {
		w := newWorld(t)
		const levels = "/_api/user/ann/database/_system/"
		ann := w.createUser("ann")
		w.good(202, "POST", base+"/streams/first", "")
		for _, name := range []string{"first", "second"} {
			w.sendAsRoot("POST", base+"/collection", `{"name":"`+name+`"}`)
			w.good(200, "PUT", levels+"collection/"+name, `{"grant":"rw"}`)
		}
		w.good(202, "POST", base+"/streams/second", "")
		w.sendAsRoot("POST", base+"/collection", `{"name":"former"}`)
		w.good(200, "PUT", levels+"collection/former", `{"grant":"rw"}`)
		w.sendAsRoot("DELETE", base+"/collection/former", "")
		w.good(202, "POST", base+"/streams/former", "")
		w.good(202, "POST", base+"/streams/alone", "")
		w.good(200, "PUT", levels+"collection/alone", `{"grant":"rw"}`)
		w.bad(400, 10, "PUT", levels+"collection/c8globals.first", `{"grant":"rw"}`)
		for _, wildcard := range []string{"stream/*", "collection/*"} {
			w.good(200, "PUT", levels+wildcard, `{"grant":"none"}`)
			for _, name := range []string{"first", "second"} {
				w.bad(404, 1203, "GET", base+"/streams/"+name+"/messages", "", ann...)
				w.good(202, "POST", base+"/document/"+name, "{}", ann...)
			}
			w.bad(404, 1203, "GET", base+"/streams/former/messages", "", ann...)
			alone := `"rw"`
			if wildcard == "stream/*" { // a level on a collection only lowers that
				alone = `"none"`
				w.bad(404, 1203, "GET", base+"/streams/alone/messages", "", ann...)
			} else {
				w.good(202, "POST", base+"/streams/alone/publish", "1", ann...)
			}
			for name, want := range map[string]string{"first": `"none"`, "former": `"none"`, "alone": alone} {
				if shown := w.call("GET", levels+"stream/"+name, "").body; !strings.Contains(shown, want) {
					t.Errorf("with %s, %s shows %s, want %s", wildcard, name, shown, want)
				}
			}
			w.sendAsRoot("DELETE", levels+wildcard, "")
		}
		w.good(200, "PUT", levels+"stream/*", `{"grant":"none"}`)
		for _, name := range []string{"first", "second"} {
			w.good(200, "DELETE", base+"/collection/"+name, "", ann...)
			w.bad(404, 1203, "GET", base+"/streams/"+name+"/messages", "", ann...)
		}
	})
}

func TestLevelOnACollectionOpensItsChangeStream(t *testing.T) {
	testnet.Run(t, func(t *testing.T) {
		w := newWorld(t)
		ann := w.createUser("ann")
		w.sendAsRoot("POST", base+"/collection", `{"name":"x","events":true}`)
		w.good(200, "PUT", "/_api/user/ann/database/_system/collection/*", `{"grant":"none"}`)
		w.good(200, "PUT", "/_api/user/ann/database/_system/collection/x", `{"grant":"ro"}`)
		w.good(200, "GET", base+"/streams/x:events/messages", "", ann...)
	})
}

func TestEarlyLevelOpensTheOtherKindOnlyForAWorker(t *testing.T) {
	testnet.Run(t, func(t *testing.T) {
		w := newWorld(t)
		const levels = "/_api/user/ann/database/_system/stream/"
		ann := w.createUser("ann")
		w.good(200, "PUT", levels+"*", `{"grant":"ro"}`)
		for name, level := range map[string]string{"news": "rw", "plain": "rw", "sums": "none"} {
			w.good(200, "PUT", levels+"c8locals."+name, `{"grant":"`+level+`"}`)
		}
		w.good(200, "PUT", base+"/pipelines/p", `{"text":"CREATE STREAM news (sum DOUBLE); INSERT INTO sums SELECT sum FROM news;"}`)
		w.good(202, "POST", base+"/streams/plain", "")
		w.good(202, "POST", base+"/streams/c8locals.news/publish", `{"sum":1}`, ann...)
		w.bad(403, 11, "POST", base+"/streams/plain/publish", "1", ann...)
		if got := w.call("POST", base+"/streams/sums?global=false", "", ann...); got.status == 202 {
			t.Error("the user has created the stream that lifts her level")
		}
		w.bad(404, 1203, "GET", base+"/streams/sums/messages", "", ann...)
	})
}

func TestRestrictedUserCannotCreateTheStreamThatLiftsHerLevel(t *testing.T) {
	testnet.Run(t, func(t *testing.T) {
		w := newWorld(t)
		ann := w.createUser("ann")
		w.good(200, "PUT", "/_api/user/ann/database/_system/stream/c8locals.x", `{"grant":"ro"}`)
		w.good(202, "POST", base+"/streams/x", "")
		w.bad(403, 11, "POST", base+"/streams/x?global=false", "", ann...)
		w.bad(403, 11, "POST", base+"/streams/x/publish", "1", ann...)
	})
}

func TestOpenReaderKeepsItsRulesWhenACollectionTakesTheName(t *testing.T) {
	testnet.Run(t, func(t *testing.T) {
		w := newWorld(t)
		w.good(202, "POST", base+"/streams/x", "")
		ann := w.caller("ann", `{"collections":{"*":["read"]},"rows":{"c8globals.x":"d._key != 'secret'"}}`)
		password, _ := w.good(200, "POST", "/apid/otp", "", ann...).Get("otp")
		s, _, err := websocket.Dial(t.Context(), "ws://"+w.listen()+"/_ws/ws/v2/reader/persistent/demo/c8global._system/c8globals.x?messageId=earliest&otp="+password.Str(), nil)
		if err != nil {
			t.Fatal(err)
		}
		defer s.CloseNow()
		for _, key := range []string{"before", "after"} {
			w.good(202, "POST", base+"/streams/x/messages", `[{"key":"secret","value":{}},{"key":"`+key+`","value":{}}]`)
			if got, _ := receiveJSON(t, s).Get("key"); got.Str() != key {
				t.Fatalf("the reader gets %s, want %s", got, key)
			}
			w.call("POST", base+"/collection", `{"name":"x"}`)
		}
	})
}

func TestRepeatedDropSparesTheOthersOfTheName(t *testing.T) {
	testnet.Run(t, func(t *testing.T) {
		w := newWorld(t)
		w.sendAsRoot("POST", base+"/collection", `{"name":"x"}`)
		w.good(202, "POST", base+"/streams/c8locals.x", "")
		w.bad(409, 1207, "POST", base+"/streams/x", "")
		w.good(202, "POST", base+"/streams/c8globals.x", "")
		for _, path := range []string{"/collection/x", "/streams/x"} {
			w.sendAsRoot("DELETE", base+path, "")
			w.bad(404, 1203, "DELETE", base+path, "")
		}
		w.good(202, "DELETE", base+"/streams/c8globals.x", "")
		w.good(202, "POST", base+"/streams/x", "")
		w.good(200, "DELETE", base+"/collection/x", "") // this stream has never shared its name
	})
}
