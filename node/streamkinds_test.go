package node_test

import (
	"fmt"
	"strings"
	"testing"

	"github.com/selvedge-db/selvedge/compute/function"
	"github.com/selvedge-db/selvedge/internal/testnet"
	"github.com/selvedge-db/selvedge/stream"
	"github.com/selvedge-db/selvedge/stream/delivery"
)

// A plain name that fra deploys means a local stream at lon. If lon creates the global stream too, the name means nothing at fra.
func TestDeploymentsKeepTheirGlobalStreamsAfterACut(t *testing.T) {
	t.Parallel()
	for name, prefixed := range map[string]bool{"hidden": false, "prefixed": true} {
		t.Run(name, func(t *testing.T) {
			testnet.Run(t, func(t *testing.T) {
				fra, lon := startWorkerSites(t)
				const (
					program = "CREATE STREAM x (v INT); CREATE STREAM y (v INT); CREATE TABLE t (v INT); " +
						"INSERT INTO t SELECT v FROM x; INSERT INTO t SELECT v FROM y; INSERT INTO out SELECT v FROM x;"
					function = `{"stream":"x","code":"export default (event, db) => { db.publish('copies', event.value) } // %d"}`
				)
				// The system collections must exist before the cut.
				fra.deploy("first", "CREATE STREAM s (v INT); INSERT INTO copies SELECT v FROM s;")
				fra.expect(2, "PUT", "/functions/first", `{"stream":"s","code":"export default () => {}"}`)
				duringCut(fra, lon, func() {
					for _, stream := range []string{"x", "y", "out"} {
						if lon.expect(2, "POST", "/streams/"+stream+"?global=false", ""); prefixed {
							lon.expect(2, "POST", "/streams/"+stream+"?global=true", "")
						}
					}
					fra.deploy("p", program)
					fra.expect(2, "PUT", "/functions/f", fmt.Sprintf(function, 0))
					fra.publishValue("x", `{"v":1}`) // both are at work when the names change
					fra.publishValue("y", `{"v":1}`)
					fra.awaitRows("RETURN LENGTH(t)", "[2]")
					fra.await("GET", "/streams/copies/messages?after=earliest", "", `{"v":1}`)
				})
				sent := 1
				passes := func() {
					t.Helper()
					lon.publishValue("c8locals.x", `{"v":100}`)
					for _, site := range []workerSite{fra, lon} {
						sent++
						message := fmt.Sprintf(`{"v":%d}`, sent)
						site.publishValue("c8globals.x", message)
						site.publishValue("c8globals.y", message)
						site.awaitRows("RETURN [LENGTH(t), MAX(FOR d IN t RETURN d.v)]", fmt.Sprintf("[[%d,%d]]", 2*sent, sent))
						for _, stream := range []string{"c8globals.out", "copies"} {
							site.await("GET", "/streams/"+stream+"/messages?after=earliest", "", message)
						}
					}
				}
				passes()
				for i, site := range []workerSite{fra, lon} {
					site.deploy("p", program+strings.Repeat(" ", i+1))
					site.expect(2, "PUT", "/functions/f", fmt.Sprintf(function, i+1))
					passes()
					if status := site.expect(2, "GET", "/pipelines/p", ""); strings.Contains(status, "App:separate") {
						t.Errorf("the program has other streams: %s", status)
					}
				}
				for stream, want := range map[string]int{"c8locals.out": 0, "c8globals.out": sent, "copies": sent} {
					if want > 0 {
						lon.await("GET", "/streams/"+stream+"/messages?after=earliest", "", fmt.Sprintf(`{"v":%d}`, sent))
					}
					if text := lon.expect(2, "GET", "/streams/"+stream+"/messages?after=earliest", ""); strings.Count(text, `{"v":`) != want {
						t.Errorf("%s has %s", stream, text)
					}
				}
			})
		})
	}
}

func TestPipelineKeepsItsLocalStreamsAfterACut(t *testing.T) {
	testnet.Run(t, func(t *testing.T) {
		fra, lon := startWorkerSites(t)
		lon.deploy("first", "CREATE STREAM s (v INT); INSERT INTO copies SELECT v FROM s;")
		duringCut(fra, lon, func() {
			fra.deployWorker("POST", "p", "CREATE STREAM LOCAL x (v INT); CREATE STREAM LOCAL out (v INT); INSERT INTO out SELECT v FROM x;")
			lon.expect(2, "POST", "/streams/x?global=true", "")
			lon.expect(2, "POST", "/streams/out?global=true", "")
		})
		lon.await("GET", "/streams", "", "c8locals.x")
		for _, site := range []workerSite{fra, lon} {
			site.publishValue("c8globals.x", `{"v":100}`)
			site.publishValue("c8locals.x", `{"v":1}`)
			site.await("GET", "/streams/c8locals.out/messages?after=earliest", "", `{"v":1}`)
			for stream, want := range map[string]int{"c8locals.out": 1, "c8globals.out": 0} {
				if text := site.expect(2, "GET", "/streams/"+stream+"/messages?after=earliest", ""); strings.Count(text, `{"v":`) != want {
					t.Errorf("%s has %s", stream, text)
				}
			}
		}
	})
}

func TestWorkerReadsTheLocalStreamOfItsName(t *testing.T) {
	testnet.Run(t, func(t *testing.T) {
		fra, lon := startWorkerSites(t)
		for _, stream := range []string{"c8locals.alone", "c8locals.first", "c8globals.first"} {
			fra.expect(2, "POST", "/streams/"+stream, "")
		}
		for _, name := range []string{"alone", "first"} {
			program := strings.ReplaceAll("@App:name('X') @App:qlVersion('2') CREATE STREAM X (v LONG); CREATE TABLE GLOBAL tX (v LONG); INSERT INTO tX SELECT v FROM X;", "X", name)
			for i, site := range []workerSite{fra, lon} { // the second deployment keeps the kind
				site.expect(2, "PUT", "/streamapps/"+name, `{"definition":"`+program+`"}`)
				lon.await("GET", "/streams/c8locals."+name, "", `"local":true`)
				site.publishValue("c8locals."+name, `{"v":1}`)
				lon.awaitRows("RETURN LENGTH(t"+name+")", fmt.Sprintf("[%d]", i+1))
			}
		}
	})
}

func TestDropsSpareTheStreamThatAnotherLocationCreated(t *testing.T) {
	testnet.Run(t, func(t *testing.T) {
		fra, lon := startWorkerSites(t)
		lon.expect(2, "POST", "/streams/c8locals.out", "")
		fra.deploy("p", "CREATE STREAM s (v INT); INSERT INTO out SELECT v FROM s;")
		lon.await("GET", "/pipelines/p", "", `"active":true`)
		lon.expect(4, "DELETE", "/streams/out", "", "a local and a global stream")
		lon.expect(2, "DELETE", "/streams/c8globals.out", "")
		lon.publishValue("s", `{"v":1}`)
		lon.await("GET", "/pipelines/p", "", `c8globals.out`)
		lon.expect(2, "GET", "/streams/c8locals.out/messages?after=earliest", "", `"result":[]`)
	})
}

// lon has local streams whose plain names mean global ones at fra.
func TestPlainNameReachesOneKindOfStreamEverywhere(t *testing.T) {
	testnet.Run(t, func(t *testing.T) {
		fra, lon := startWorkerSites(t)
		for _, name := range []string{"c8locals.x", "c8locals.dead", "c8globals.copies", "c8globals.jobs"} {
			lon.expect(2, "POST", "/streams/"+name, "")
		}
		lon.expect(2, "PUT", "/functions/copy", `{"stream":"x","code":"export default (event, db) => { db.publish('copies', event.value) }"}`)
		lon.expect(2, "PUT", "/functions/send", `{"code":"export default (name, db) => { db.publish(name, 'sent') }"}`)
		fra.await("GET", "/functions/send", "", `"name":"send"`)
		for _, name := range []string{"x", "dead"} {
			fra.expect(2, "POST", "/streams/c8globals."+name, "")
			lon.await("GET", "/streams/c8globals."+name, "", `"local":false`)
		}

		lon.expect(4, "POST", "/functions/send/call", `"x"`, "c8locals.x", "c8globals.x")
		lon.expect(2, "POST", "/functions/send/call", `"c8globals.x"`)
		lon.publishValue("c8locals.x", `"local"`)
		fra.await("GET", "/streams/copies/messages?after=earliest", "", `"local"`)
		for _, site := range []workerSite{fra, lon} {
			f, err := site.node.Fabric("demo", "_system")
			if err != nil {
				t.Fatal(err)
			}
			if fn, err := function.Find(t.Context(), f, "copy"); err != nil || !f.Schema().SameStream(fn.StreamName(f), "c8locals.x") {
				t.Errorf("the trigger reads %s: %v", fn.StreamName(f), err)
			}
			log, err := stream.OpenLog(f, "jobs")
			if err != nil {
				t.Fatal(err)
			}
			writes, err := log.DeadLetters(t.Context(), "s", &stream.Spec{Scope: stream.ScopeGlobal, DeadLetter: "dead"}, make([]delivery.Message, 1))
			if err != nil || !f.Schema().SameStream(writes[0].Stream, "c8globals.dead") {
				t.Errorf("dead letters: %+v, %v", writes, err)
			}
		}
	})
}

// A topic has no prefix, so lon cannot tell whether a device means its local stream or the global one.
func TestTopicsOfAnAmbiguousStreamAreRefused(t *testing.T) {
	testnet.Run(t, func(t *testing.T) {
		s := startSystemFabric(t, "fra", "lon", "nyc")
		s.expect("lon POST /streams/c8locals.x", 202, "")
		s.expect("lon POST /streams/c8locals.own", 202, "")
		s.expect("fra POST /streams/c8globals.x", 202, "")
		s.awaitReplication()
		fra, lon := s.connectDevice("fra", s.name, true), s.connectDevice("lon", s.name, true)
		lon.publishRetained("x/a", 1, false)
		for _, filter := range []string{"x/#", "$share/g/x/a", "#", "+/a"} {
			lon.subscribe(filter, false)
		}
		lon.publishRetained("own/b", 1, true)
		lon.publishRetained("other/b", 1, true)
		lon.subscribe("own/c", true)
		fra.publishRetained("x/a", 1, true)
		s.expect("lon GET /streams/c8locals.x/messages?after=earliest", 200, `"result":[]`)

		s.expect("lon DELETE /streams/c8locals.x", 202, "")
		lon.publishRetained("x/after", 1, true)
		awaitRead(s.regionFabric, "fra", "/streams/x/messages?after=earliest", "after")
	})
}

func TestSubscriptionEndsWhenItsStreamBecomesAmbiguous(t *testing.T) {
	testnet.Run(t, func(t *testing.T) {
		s := startSystemFabric(t, "fra", "lon")
		s.expect("lon POST /streams/c8locals.x", 202, "")
		expectEnd := func(d regionDevice) {
			t.Helper()
			if kind, body := d.readPacket(); kind != 0xe0 || !strings.HasPrefix(body, "\x83") || !strings.Contains(body, "c8locals.x") {
				t.Fatalf("the client gets %#x %q, want DISCONNECT with the reason", kind, body)
			}
		}
		const resume = "\xc0"
		d := s.connectDevice("lon", s.name, true)
		d.subscribe("x/#", true)
		s.expect("fra POST /streams/c8globals.x", 202, "")
		expectEnd(d)
		expectEnd(s.connectSession("lon", s.name, true, resume))

		s.expect("lon DELETE /streams/c8locals.x", 202, "")
		d = s.connectSession("lon", s.name, true, resume)
		d.subscribe("other", true) // its answer shows that the session has resumed
		s.expect(`fra POST /streams/x/messages [{"key":"after","value":1}]`, 202, "")
		if got := d.read(); !strings.Contains(got, "x/after") {
			t.Errorf("the resumed session gets %q", got)
		}
	})
}
