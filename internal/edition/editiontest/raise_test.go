package editiontest

import (
	"fmt"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/selvedge-db/selvedge/client"
	"github.com/selvedge-db/selvedge/internal/feature"
	"github.com/selvedge-db/selvedge/internal/testnet"
	"github.com/selvedge-db/selvedge/internal/testplanet"
	"github.com/selvedge-db/selvedge/node"
	"github.com/selvedge-db/selvedge/value"
)

const (
	raise  = `PUT /database/edition {"edition": 2}`
	halves = "CREATE STREAM s (n LONG); INSERT INTO o SELECT n / 2 AS half FROM s;"
)

// inShop returns a test of the fabric shop, which has the first edition.
func inShop(test func(l location), machines ...string) func(*testing.T) {
	return func(t *testing.T) {
		p := testplanet.NewConnected(t, machines...)
		p.Call("fra", "_system", `POST /database {"name": "shop"}`)
		p.Settle("shop")
		test(location{p, "shop"})
	}
}

func (l location) wantEdition(machine, fabric string, want int) {
	l.Helper()
	l.Eventually(func() error {
		if got, err := l.Client(machine, fabric).Edition(l.Ctx()); got != want || err != nil {
			return fmt.Errorf("%s at %s has edition %d (%v), want %d", fabric, machine, got, err, want)
		}
		return nil
	})
}

func TestRaisingListsChangesAndKeepsStoredPrograms(t *testing.T) {
	testnet.Run(t, inShop(func(l location) {
		l.call(`POST /collection {"name": "c"}`, `PUT /functions/lax {`+rejecting+`}`, `PUT /functions/strict {`+rejecting+`, "strict": true}`,
			fmt.Sprintf(`PUT /pipelines/halves {"text": %q}`, halves),
			`PUT /pipelines/sums {"text": "@App:language('2') CREATE STREAM t (n LONG); INSERT INTO u SELECT sum(n) AS n FROM t WINDOW TUMBLING_TIME(1 sec);"}`,
			`POST /restql {"query": {"name": "add", "value": "INSERT {} INTO c OPTIONS {ignorErrors: true}"}}`)
		c := l.Client("fra", "shop")
		preview, err := c.PreviewEdition(l.Ctx(), 2)
		l.Must(err)
		var programs []string
		for _, change := range preview.Changes {
			if change.Name != "" {
				programs = append(programs, change.Name+" "+change.Row+" "+change.When)
			}
		}
		want := "lax strict-functions deploy, halves pipeline-language deploy, sums pipeline-idle deploy, sums pipeline-late deploy, add query-options now"
		if got := strings.Join(programs, ", "); got != want {
			l.Fatal(got)
		}
		l.want(preview.Changes[1].Text, "drops the remainder")
		l.want(l.outcome(`PUT /database/edition {"edition": 2, "dry_run": true}`), "refused*dry_run")
		l.wantEdition("fra", "shop", 1)

		l.call(raise)
		l.Restart("fra")
		l.wantEdition("fra", "shop", 2)
		l.wantEdition("fra", "_system", 1)
		l.want(l.outcome(`POST /functions/lax/call {}`), `"done"`)
		l.call(`POST /streams/s/messages [{"value": {"n": 7}}]`)
		l.Pass(10 * time.Second)
		l.want(l.outcome(`GET /streams/o/messages`), `"half":3.5`)

		l.call(`PUT /functions/lax {` + rejecting + `}`)
		l.want(l.outcome(`POST /functions/lax/call {}`), "refused*lost")
		l.call(`POST /functions/lax/rollback {}`)
		l.want(l.outcome(`POST /functions/lax/call {}`), `"done"`)

		l.want(l.outcome(raise), `"changes":[]`)
		l.want(l.outcome(`PUT /database/edition {"edition": 1}`), "refused*cannot go back")
		l.want(l.outcome(`PUT /database/edition {"edition": 3}`), "refused*no edition 3")
		l.want(l.outcome(`PUT /database/edition {}`), "refused")
	}, "fra"))
}

// A user edits the stored text, which ends with what the deployment has added.
func TestWrittenAnnotationReplacesTheAddedOne(t *testing.T) {
	testnet.Run(t, inShop(func(l location) {
		stored, _ := l.call(raise, fmt.Sprintf(`PUT /pipelines/p {"text": %q}`, halves)).At(value.Path{"result", "text"})
		l.want(stored.Str(), "@App:language('2')")
		l.call(fmt.Sprintf(`PUT /pipelines/p {"text": %q}`, "@App:language('1')\n"+stored.Str()), `POST /streams/s/messages [{"value": {"n": 7}}]`)
		l.Pass(5 * time.Second)
		l.want(l.outcome(`GET /streams/o/messages`), `"half":3.5`)
	}, "fra"))
}

func TestEditionReplicatesToLocationsAndShards(t *testing.T) {
	testnet.Run(t, inShop(func(l location) {
		l.call(`POST /collection {"name": "c", "placement": {"shardBy": "_key", "shards": 2}}`, `POST /streams/s`)
		heal := l.Cut("fra", "syd")
		l.call(raise)
		l.Call("syd", "shop", `PUT /database/edition {"edition": 1}`)
		for _, machine := range []string{"fra", "syd"} {
			l.Call(machine, "_system", raise)
			l.Call(machine, "_system", fmt.Sprintf(`POST /database {"name": "twice", "edition": %d}`, map[string]int{"fra": 1, "syd": 2}[machine]))
		}
		heal()
		for _, machine := range []string{"fra", "syd"} {
			for _, fabric := range []string{"shop", "_system", "twice"} {
				l.wantEdition(machine, fabric, 2)
			}
		}
		l.Eventually(func() error {
			_, err := l.Try("fra", "shop", `POST /document/c {"_key": "a"}`)
			return err
		})
		l.want(l.outcome(`POST /cursor {"query": "FOR d IN c OPTIONS {indexHnt: 'x'} RETURN d"}`), "refused*unknown option")
		l.want(l.outcome(`POST /cursor {"query": "UPDATE 'a' WITH {n: 1} IN c OPTIONS {keepNul: false}"}`), "refused*unknown option")
		l.call(`POST /streams/clicks {"placement": {"shardBy": "_key", "shards": 2}}`)
		l.want(l.outcome(`PUT /streams/clicks/subscriptions/mine {}`), `"private":true`)
		if open := l.outcome(`PUT /streams/clicks/subscriptions/ours {"private": false}`); !strings.Contains(open, `"ours"`) || strings.Contains(open, `"private":true`) {
			l.Fatal(open)
		}

		l.Call("fra", "_system", `POST /tenant {"name": "acme", "passwd": "a long password"}`)
		l.want(l.Call("fra", "_system", `GET /database/user`).String(), `"edition":2*"edition":2*"edition":2`)
		if got := l.Node("fra").ListFabrics("acme"); len(got) != 1 || got[0].Edition != 2 {
			l.Fatal(got)
		}
	}, "fra", "syd"))
}

func TestShardInAnotherSetHasTheEdition(t *testing.T) {
	testnet.Run(t, func(t *testing.T) {
		p := testplanet.New(t, "fra/a1", "fra/b1")
		p.Call("fra/a1", "_system", `POST /database {"name": "shop"}`)
		p.Move("shop", "fra/b")
		p.Call("fra/a1", "shop", `POST /collection {"name": "c", "placement": {"shardBy": "_key", "shards": 2}}`)
		p.Move("shop.s1of2", "fra/a")
		p.Move("shop.s2of2", "fra/a")
		p.Call("fra/a1", "shop", `POST /document/c {"_key": "a"}`)
		p.Call("fra/a1", "shop", `PUT /files/c/a/note some text`)
		p.Call("fra/a1", "shop", raise)
		location{Planet: p}.wantEdition("fra/a1", "shop", 2)
		p.Pass(time.Second)
		_, err := p.Try("fra/a1", "shop", `POST /cursor {"query": "INSERT {_files: DOCUMENT('c/a')._files} INTO c"}`)
		p.WantError(err, "lacks the bytes")
	})
}

func TestDefaultsOfRequestsApplyToFunctions(t *testing.T) {
	testnet.Run(t, inShop(func(l location) {
		const copying = `export default (store, db, {files}) => { db.insert('c', db.get('old', 'a')); if (store) files.put('c', 'a', 'note', 'some text') }`
		l.call(`POST /collection {"name": "c"}`, `POST /collection {"name": "old"}`, `POST /document/old {"_key": "a"}`, `PUT /files/old/a/note some text`, `POST /kv/k`,
			fmt.Sprintf(`PUT /functions/copy {"code": %q}`, copying), raise)
		l.want(l.outcome(`POST /functions/copy/call false`), "refused*lacks the bytes")
		l.call(`POST /functions/copy/call true`, `GET /files/c/a/note`)
		l.want(l.outcome(`POST /batch/atomic {"operations": [{"op": "kvset", "collection": "k", "key": "a", "document": {"value": 1, "expireAt": 4000000000}}]}`), "refused*expireAt")
	}, "fra"))
}

func TestEditionSurvivesRestore(t *testing.T) {
	testnet.Run(t, inShop(func(l location) {
		l.call(raise)
		r := node.Restorer{Backup: filepath.Join(l.TempDir(), "backup"), Data: l.TempDir(), Alone: true, Encryption: l.Machine("fra").Config.Encryption}
		l.Must(l.Client("fra", "_system").Backup(l.Ctx(), r.Backup))
		l.Stop("fra")
		_, err := r.Run(l.Ctx())
		l.Must(err)
		l.Machine("fra").Config.Data = r.Data
		l.Start("fra")
		l.wantEdition("fra", "shop", 2)
	}, "fra"))
}

func TestEditionNeedsUpgradedLocations(t *testing.T) {
	testnet.Run(t, func(t *testing.T) {
		l := location{testplanet.New(t), "_system"}
		l.Define("fra")
		l.Define("syd")
		l.SetLevel("", feature.Oldest)
		l.Start("fra")
		l.Start("syd")
		l.SetLevel("fra", feature.Current)
		l.Restart("fra")
		l.AwaitContact()
		l.want(l.outcome(raise), "refused*upgrade-needed")
		l.want(l.outcome(fmt.Sprintf(`PUT /pipelines/p {"text": %q}`, "@App:onLate('fault') "+windows)), "refused*upgrade-needed")
		const migrate = `POST /application/apply {"definition": {"migrations": [{"name": "m", "language": "c8ql", "code": "RETURN 1"%s}]}}`
		l.want(l.outcome(fmt.Sprintf(migrate, `, "runIn": "regions"`)), "refused*upgrade-needed")
		l.want(l.outcome(fmt.Sprintf(migrate, "")), `"done":true`)
		l.WantError(l.Client("fra", "_system").CreateFabricWith(l.Ctx(), "shop", client.FabricOptions{Edition: 2}), "upgrade")
		l.SetLevel("syd", feature.Current)
		l.Restart("syd")
		l.Eventually(func() error {
			return l.Client("fra", "_system").CreateFabricWith(l.Ctx(), "shop", client.FabricOptions{Edition: 2})
		})
		l.wantEdition("syd", "shop", 2)
	})
}

func TestApplyKeepsTheKeysOfAShardedCollection(t *testing.T) {
	testnet.Run(t, inShop(func(l location) {
		const sharded = `{"placement": {"shardBy": "team", "shards": 2}}`
		const later = `{"definition": {"edition": 2, "collections": {"old": ` + sharded + `, "young": ` + sharded + `}}}`
		l.want(l.outcome(`POST /application/apply {"definition": {"collections": {"old": `+sharded+`}}}`), `"done":true`)
		l.want(l.outcome(`POST /application/apply `+later), `"done":true`)
		l.call(`POST /document/old {"_key": "a", "team": "red"}`, `PUT /collection/young/properties `+sharded)
		l.want(l.outcome(`POST /document/young {"_key": "a", "team": "red"}`), "refused*begins with that value")
		pulled, _ := l.call(`GET /application/definition`).Get("result")
		l.want(pulled.String(), `"old":*"keys":"any"*"young":{"placement":{"shardBy":"team","shards":2}}`)
		for _, body := range []string{later, `{"definition": ` + pulled.String() + `}`} {
			l.want(l.outcome(`POST /application/diff `+body), `"changes":[]*"problems":[]`)
		}
		l.want(l.outcome(`GET /application`), `"drift":[]`)
	}, "fra"))
}

func TestApplyRaisesAndRollsBack(t *testing.T) {
	testnet.Run(t, inShop(func(l location) {
		request := func(members string) string {
			return fmt.Sprintf(`{"definition": {%s "functions": {"f": {%s}}, "pipelines": {"p": {"program": %q}}, "streams": {"news": {"subscriptions": {"mail": {}}}}}}`, members, rejecting, halves)
		}
		apply := func(body string) {
			l.Helper()
			l.want(l.outcome(`POST /application/apply `+body), `"done":true`)
		}
		wantUnchanged := func(body string) {
			l.Helper()
			l.want(l.outcome(`POST /application/diff `+body), `"changes":[]*"problems":[]`)
		}
		pull := func() string {
			definition, _ := l.call(`GET /application/definition`).Get("result")
			wantUnchanged(`{"definition": ` + definition.String() + `}`)
			return definition.String()
		}
		apply(request(""))
		l.want(l.outcome(`POST /application/diff `+request(`"edition": 2,`)), `function f at its next deployment*"kind":"edition"*private: true*program*strict: true*"problems":[]`)
		l.wantEdition("fra", "shop", 1)

		apply(request(`"edition": 2,`))
		l.wantEdition("fra", "shop", 2)
		l.want(l.outcome(`POST /functions/f/call {}`), "refused*lost")
		l.want(l.outcome(`GET /application`), `"drift":[]`)
		wantUnchanged(request(""))
		l.want(l.outcome(`POST /application/diff `+request(`"edition": 1,`)), "cannot go back")
		if pulled := pull(); strings.Contains(pulled, "strict") || strings.Contains(pulled, "private") || !strings.Contains(pulled, `"edition":2`) {
			l.Fatal(pulled)
		}

		apply(`{"rollback": 1}`)
		l.wantEdition("fra", "shop", 2)
		l.want(l.outcome(`POST /functions/f/call {}`), `"done"`)
		l.want(pull(), `"strict":false*@App:language('1')*"private":false`)
	}, "fra"))
}

func TestRaisingListsQueriesOverShards(t *testing.T) {
	testnet.Run(t, inShop(func(l location) {
		const median = `POST /collection {"name": %q, "acrossRegions": true, "materialized": "FOR d IN c OPTIONS {%s: 'x'} COLLECT AGGREGATE n = MEDIAN(d.n) RETURN {n}"}`
		l.call(`POST /collection {"name": "c", "placement": {"shardBy": "_key", "shards": 2}}`, fmt.Sprintf(median, "good", "indexHint"), fmt.Sprintf(median, "bad", "indexHnt"))
		l.call(`POST /restql {"query": {"name": "saved", "value": "FOR d IN c OPTIONS {indexHnt: 'x'} RETURN d"}}`)
		listed := l.outcome(raise)
		if l.want(listed, `"name":"saved"*indexHnt*"name":"bad"*indexHnt`); strings.Contains(listed, `"good"`) {
			l.Fatal(listed)
		}
		l.want(l.outcome(fmt.Sprintf(median, "new", "indexHnt")), "refused*unknown option")
	}, "fra"))
}

func TestClientOfOneShardReadsAndRaisesTheEdition(t *testing.T) {
	testnet.Run(t, inShop(func(l location) {
		l.call(`POST /collection {"name": "c", "placement": {"shardBy": "_key", "shards": 2}}`)
		c := l.Client("fra", "shop").InRegion("s1of2")
		_, err := c.RaiseEdition(l.Ctx(), 2)
		l.Must(err)
		if e, err := c.Edition(l.Ctx()); e != 2 || err != nil {
			l.Fatal(e, err)
		}
	}, "fra"))
}

func TestPropertiesOfKeyValueCollectionsAreReviewed(t *testing.T) {
	testnet.Run(t, inShop(func(l location) {
		l.want(l.outcome(`POST /kv/old {"strng": true}`), "did you mean")
		l.call(raise, `POST /kv/plain {"stream": false, "enableShards": false, "waitForSync": false, "shardKeys": ["_key"], "blobs": false, "group": false, "expiration": false}`)
		l.want(l.outcome(`POST /kv/k {"strng": true}`), "refused*did you mean")
		l.want(l.outcome(`POST /kv/k {"writeConcern": 2}`), "refused*writeConcern")
		l.want(l.outcome(`GET /collection/k`), "refused")
	}, "fra"))
}
