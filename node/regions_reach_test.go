package node_test

import (
	"crypto/aes"
	"crypto/cipher"
	"crypto/sha256"
	"encoding/base64"
	"fmt"
	"regexp"
	"strings"
	"testing"

	"github.com/selvedge-db/selvedge/client"
	"github.com/selvedge-db/selvedge/fabric"
	"github.com/selvedge-db/selvedge/fabric/reserved"
	"github.com/selvedge-db/selvedge/internal/testnet"
	"github.com/selvedge-db/selvedge/internal/testplanet"
	"github.com/selvedge-db/selvedge/region"
)

// startSystemFabric starts a cluster, and returns its default fabric.
func startSystemFabric(t *testing.T, locations ...string) *spreadSession {
	return &spreadSession{regionFabric: regionFabric{t, startPlaced(t, locations...), "_system"}}
}

func TestActionsCannotCopyRowsReachedByReference(t *testing.T) {
	testnet.Run(t, func(t *testing.T) {
		s := startSystemFabric(t, "fra")
		for _, name := range []string{"eu", "ch"} {
			sendAtFra(s.regionFabric, "POST", "/regions", `{"name":"`+name+`","locations":["fra"]}`)
		}
		s.expect(`fra POST /collection {"name":"people","placement":{"by":"_key"}}`, 200, "")
		s.expect(`fra POST /collection {"name":"reports"}`, 200, "")
		s.expect(`fra POST /collection {"name":"links","type":3}`, 200, "")
		s.expect(`fra POST /document/people [{"_key":"eu:ana","n":1},{"_key":"ch:urs","n":2}]`, 202, "")
		s.expect(`fra POST /document/reports {"_key":"a","ids":["people/eu:ana","people/ch:urs"]}`, 202, "")
		s.expect(`fra POST /document/links [{"_from":"reports/a","_to":"people/eu:ana"},{"_from":"reports/a","_to":"people/ch:urs"}]`, 202, "")
		s.deploy("action", evalFunction, `,"action":true`)
		const inEU = `const n = db.transaction(() => { db.update("people", "eu:ana", {}); return db.query("RETURN DOCUMENT(DOCUMENT('reports/a').ids[0]).n") }); `
		copies := []string{
			inEU + `db.insert("reports", {n})`,
			`try { db.query("FOR p IN people FILTER p._key == 'eu:ana' RETURN FAIL(p._key)") } catch (e) { db.insert("reports", {why: e.message}) }`,
		}
		for _, write := range []string{
			"FOR p IN people FILTER p._key == 'eu:ana' UPDATE p WITH {n: FAIL(p._key)} IN people",
			"UPDATE 'eu:ana' WITH {} IN people RETURN FAIL(OLD._key)",
			"REMOVE CONCAT('eu:', DOCUMENT('people/eu:ana').n) IN people",
		} {
			copies = append(copies, fmt.Sprintf(`try { db.query(%q) } catch (e) { db.insert("reports", {why: e.message}) }`, write))
		}
		for _, both := range []string{"FOR id IN DOCUMENT('reports/a').ids RETURN DOCUMENT(id).n", "FOR p IN OUTBOUND 'reports/a' links RETURN p.n"} {
			for _, key := range []string{"eu:ana", "ch:urs"} {
				copies = append(copies, fmt.Sprintf(`db.update("people", %q, {all: db.query(%q)})`, key, both))
			}
		}
		for _, code := range copies {
			if r := s.send("fra", "POST", "/functions/action/call", bodyWithText("code", code, "")); r.status != 400 || !strings.Contains(r.body, "policy forbids") {
				t.Errorf("%s: %d %s", code, r.status, r.body)
			}
		}
		s.eval("fra action", `try { db.query("INSERT {_key: 'eu:ana'} INTO people") } catch (e) { db.insert("reports", {why: e.code}) }`, 200, "reports/")
		s.eval("fra action", inEU+`db.update("people", "eu:ana", {copy: n})`, 200, "")
		s.eval("fra action", `db.insert("reports", {ids: db.transaction(() => { db.update("people", "eu:ana", {}); return db.query("RETURN DOCUMENT('reports/a').ids") })})`, 200, "")
	})
}

func TestRepeatsShowNoErasedRowOfAShard(t *testing.T) {
	testnet.Run(t, func(t *testing.T) {
		const mail = "repeated-canary"
		s := startSystemFabric(t, "fra", "nyc")
		for _, name := range []string{"s1of2", "s2of2"} {
			sendAtFra(s.regionFabric, "POST", "/regions", `{"name":"`+name+`","locations":["fra"],"outside":"forward"}`)
		}
		s.expect(`fra POST /collection {"name":"people","placement":{"shardBy":"_key","shards":2}}`, 200, "")
		s.expect(`fra POST /collection {"name":"visits"}`, 200, "")
		s.expect(`fra POST /collection {"name":"probes"}`, 200, "")
		subject := s.expect(`fra POST /document/people {"_key":"ana","mail":"`+mail+`"}`, 202, "").field("_key").Str()
		s.deploy("f", evalFunction, `,"public":true,"roles":["admin"]`)
		s.deploy("action", evalFunction, `,"action":true`)
		awaitRead(s.regionFabric, "nyc", "/functions/action", "eval")
		awaitRead(s.regionFabric, "nyc", "RETURN LENGTH(people)", "[1]")
		visit := func(read string) string { return bodyWithText("code", `db.insert("visits", {}); `+read, "") }
		requests := [][2]string{
			{"/functions/f/call", visit(`db.get("people", "ana")`)},
			{"/functions/f/call", visit(`db.query("FOR p IN people RETURN p.mail")`)},
			{"/functions/action/call", visit(`db.get("people", "ana")`)},
			{"/functions/action/call", visit(`db.query("FOR p IN people RETURN p.mail")`)},
			{"/web/f", visit(`db.get("people", "ana")`)},
			{"/cursor", `{"query":"FOR p IN people INSERT {} INTO visits RETURN p.mail"}`},
			{"/transaction", bodyWithText("action", `function () { const {db} = require("@arangodb"); db.visits.insert({}); return db.people.document("ana") }`,
				`,"collections":{"write":["visits"]}`)},
		}
		sendAll := func(want string) {
			for i, r := range requests {
				if got := s.send("nyc", "POST", r[0], r[1], "Idempotency-Key", fmt.Sprint(i)).body; !strings.Contains(got, want) {
					t.Errorf("%s: %s, want %s", r, got, want)
				}
			}
			s.eval("nyc f", `db.insert("visits", {})`, 200, "visits/", "Idempotency-Key", "global")
		}
		sendAll(mail)
		sendAll(mail)
		shard, _ := region.OfKey(subject)
		secret := awaitSharedSecret(s, shard, mail)
		_, err := client.Subjects{Client: s.client("fra")}.AwaitErasure(testplanet.Ctx(t), subject, true)
		s.must(err)
		sendAll(`"committed":true`)
		s.expect("nyc GET /collection/visits/count", 200, fmt.Sprintf(`"count":%d`, len(requests)+1))

		for _, text := range []string{mail, secret} {
			if found := s.filesWith(s.planet.Folder, text); len(found) > 0 {
				t.Errorf("after the receipt, the data folders have %v", found)
			}
		}
		for _, member := range []string{`"sources":"s1of2 s2of2"`, `"readAt":`, `"secrets":"`, `"aggregated":""`, `"creations":"1.0`} {
			expectContains(t, storedReplies(s, "nyc", s.name), member)
		}
	})
}

// awaitSharedSecret stores results at nyc until fra can repeat one, and returns the shard's secret that decrypts it. On a slow machine
// the first ones have a volatile secret.
func awaitSharedSecret(s *spreadSession, shard, mail string) string {
	call, attempt := bodyWithText("code", `db.insert("probes", {}); db.get("people", "ana")`, ""), 0
	testplanet.Await(s.t, "another location repeats a result", func() bool {
		attempt++
		key := fmt.Sprint("probe", attempt)
		first := s.send("nyc", "POST", "/functions/f/call", call, "Idempotency-Key", key)
		s.must(s.planet.Fabric("fra", s.name).Await(testplanet.Ctx(s.t), s.planet.Fabric("nyc", s.name).Seen()))
		return first.status == 200 && strings.Contains(s.send("fra", "POST", "/functions/f/call", call, "Idempotency-Key", key).body, mail)
	})
	secrets := storedReplies(s, "fra", s.ref(shard).FabricName())
	for _, match := range regexp.MustCompile(`secret-\w+-\d+ \{[^}]*"result":"(\w{64})"`).FindAllStringSubmatch(secrets, -1) {
		if strings.Contains(decryptReplies(storedReplies(s, "nyc", s.name), match[1]), mail) {
			return match[1]
		}
	}
	s.t.Fatalf("no secret decrypts the result: %s", secrets)
	return ""
}

// decryptReplies returns the results that have one source, with the given secret. It pins their stored format.
func decryptReplies(stored, secret string) (results string) {
	key := sha256.Sum256([]byte(secret))
	block, _ := aes.NewCipher(key[:])
	aead, _ := cipher.NewGCMWithRandomNonce(block)
	for _, match := range regexp.MustCompile(`"result":"([^"]+)"`).FindAllStringSubmatch(stored, -1) {
		sealed, _ := base64.StdEncoding.DecodeString(match[1])
		text, _ := aead.Open(nil, nil, sealed, nil)
		results += string(text)
	}
	return results
}

func storedReplies(s *spreadSession, location, fabricName string) (stored string) {
	v := s.planet.Fabric(location, fabricName).View()
	defer func() { s.must(v.Close()) }()
	if _, exists := v.Collection(reserved.FunctionReplies); exists {
		s.must(v.Each(reserved.FunctionReplies, "", false, func(d fabric.Document) bool { stored += d.Key + " " + string(d.Text); return true }))
	}
	return stored
}

func TestRepeatsRefuseHiddenAndDroppedSources(t *testing.T) {
	testnet.Run(t, func(t *testing.T) {
		s := startSystemFabric(t, "fra", "nyc")
		for _, name := range []string{"s1of2", "s2of2"} {
			sendAtFra(s.regionFabric, "POST", "/regions", `{"name":"`+name+`","locations":["fra"],"outside":"forward"}`)
		}
		s.expect(`fra POST /collection {"name":"people","placement":{"shardBy":"_key","shards":2}}`, 200, "")
		s.expect(`fra POST /collection {"name":"visits"}`, 200, "")
		s.expect(`fra POST /document/people {"mail":"ana@"}`, 202, "")
		awaitRead(s.regionFabric, "nyc", "RETURN LENGTH(people) + LENGTH(visits)", "[1]")
		_, err := client.Subjects{Client: s.client("fra")}.Erase(testplanet.Ctx(t), "s2of2:bob", false) // so the shard has no safe secret
		s.must(err)
		repeat := func(want string) {
			t.Helper()
			expectContains(t, s.send("nyc", "POST", "/cursor", `{"query":"FOR p IN people INSERT {} INTO visits RETURN p.mail"}`, "Idempotency-Key", "k").body, want)
		}
		repeat("ana@")
		repeat("ana@")
		_, err = s.regions("nyc").Update(testplanet.Ctx(t), "s1of2", client.RegionChange{Outside: "aggregates"})
		s.must(err)
		repeat("the policy of region s1of2")
		s.must(s.regions("nyc").Drop(testplanet.Ctx(t), "s1of2", true))
		repeat("was dropped")
		s.must(s.planet.Fabric("fra", s.name).Await(testplanet.Ctx(t), s.planet.Fabric("nyc", s.name).Seen()))
		sendAtFra(s.regionFabric, "POST", "/regions", `{"name":"s1of2","locations":["fra"],"outside":"forward"}`)
		awaitRead(s.regionFabric, "nyc", "/collection/people/count", `"count":0`, region.Header, "s1of2")
		repeat("was dropped")
		expectContains(t, storedReplies(s, "nyc", s.name), ` volatile"`)
	})
}

func TestErasurePurgesFormerAndFailedGlobalViews(t *testing.T) {
	testnet.Run(t, func(t *testing.T) {
		s := startSystemFabric(t, "fra", "nyc")
		for _, name := range []string{"s1of2", "s2of2"} {
			sendAtFra(s.regionFabric, "POST", "/regions", `{"name":"`+name+`","locations":["fra"],"outside":"forward"}`)
		}
		s.expect(`fra POST /collection {"name":"people","placement":{"shardBy":"_key","shards":2}}`, 200, "")
		awaitBoth := func(path, want string) {
			awaitRead(s.regionFabric, "fra", path, want)
			awaitRead(s.regionFabric, "nyc", path, want)
		}
		eraseAfter := func(name, query string, change func()) {
			mail := "canary-" + name
			subject := s.expect(`fra POST /document/people {"mail":"`+mail+`"}`, 202, "").field("_key").Str()
			s.expect(`fra POST /collection {"name":"`+name+`","materialized":"`+query+`"}`, 200, "")
			awaitBoth("FOR row IN "+name+" RETURN row", mail)
			change()
			_, err := client.Subjects{Client: s.client("fra")}.AwaitErasure(testplanet.Ctx(t), subject, true)
			s.must(err)
			if found := s.filesWith(s.planet.Folder, mail); len(found) > 0 {
				t.Errorf("after the receipt, the data folders have %v", found)
			}
		}
		eraseAfter("dropped", "FOR p IN people COLLECT m = p.mail RETURN {m}", func() { s.expect("fra DELETE /collection/dropped", 200, "") })
		if catalogue, _ := s.planet.Fabric("nyc", s.name).Collection(reserved.Materialized); catalogue.Extra["read/s1of2"] != "1" {
			t.Errorf("the stored format has changed: %v", catalogue.Extra)
		}
		eraseAfter("failed", "FOR p IN people FOR t IN p.times || [0] FILTER t < DATE_NOW() RETURN DISTINCT p.mail", func() {
			s.expect(`fra POST /document/people {"_key":"bob","times":5}`, 202, "")
			awaitBoth("/collection/failed", `"error":"`)
		})
		s.expect(`fra PATCH /document/people/bob {"mail":"repaired","times":[1]}`, 202, "")
		awaitBoth("FOR row IN failed RETURN row", "repaired")
		s.expect("fra DELETE /collection/failed", 200, "")
		eraseAfter("orphaned", "FOR p IN people FILTER DATE_NOW() > 0 RETURN DISTINCT p.mail", func() {
			s.must(s.planet.Fabric("fra", s.name).SchemaUpdate(testplanet.Ctx(t), fabric.DropCollection("people"))) // as if concurrent with the definition
		})
	})
}

func TestErasureSparesUnrelatedFailedViews(t *testing.T) {
	testnet.Run(t, func(t *testing.T) {
		const mail = "replaced-canary"
		s := startSystemFabric(t, "fra")
		s.expect(`fra POST /collection {"name":"people","placement":{"shardBy":"_key","shards":2}}`, 200, "")
		s.expect(`fra POST /collection {"name":"goods"}`, 200, "")
		s.expect(`fra POST /document/goods {"name":"soap"}`, 202, "")
		subject := s.expect(`fra POST /document/people {"mail":"`+mail+`"}`, 202, "").field("_key").Str()
		s.expect(`fra POST /collection {"name":"names","materialized":"FOR g IN goods FILTER DATE_NOW() > 0 RETURN DISTINCT g.name"}`, 200, "")
		s.expect(`fra POST /collection {"name":"mails","materialized":"FOR p IN people COLLECT m = p.mail RETURN {m}"}`, 200, "")
		s.expect(`fra POST /collection {"name":"refreshed","materialized":"FOR p IN people FILTER DATE_NOW() > 0 RETURN DISTINCT p.mail"}`, 200, "")
		awaitRead(s.regionFabric, "fra", "FOR row IN mails RETURN row", mail)
		awaitRead(s.regionFabric, "fra", "FOR row IN refreshed RETURN row", mail)
		awaitRead(s.regionFabric, "fra", "FOR row IN names RETURN row", "soap")
		parent := s.planet.Fabric("fra", s.name)
		if rows, _ := parent.Collection("mails"); rows.Extra["read/s1of2"] != "1" {
			t.Errorf("the stored format has changed: %v", rows.Extra)
		}
		s.must(parent.SchemaUpdate(testplanet.Ctx(t), fabric.DropCollection("goods")))
		awaitRead(s.regionFabric, "fra", "/collection/names", `"error":"`)
		s.must(parent.SchemaUpdate(testplanet.Ctx(t), fabric.DropCollection("people")))
		s.expect(`fra POST /collection {"name":"people"}`, 200, "")
		_, err := client.Subjects{Client: s.client("fra")}.AwaitErasure(testplanet.Ctx(t), subject, true)
		s.must(err)
		if found := s.filesWith(s.planet.Folder, mail); len(found) > 0 {
			t.Errorf("after the receipt, the data folder has %v", found)
		}
		v := parent.View()
		defer func() { s.must(v.Close()) }()
		if n, err := v.Count("names"); n != 1 {
			t.Errorf("the unrelated view has %d rows: %v", n, err)
		}
	})
}
