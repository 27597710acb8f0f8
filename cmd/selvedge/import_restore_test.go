package main

import (
	"encoding/json"
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"pgregory.net/rapid"

	"github.com/selvedge-db/selvedge/internal/testnet"
	"github.com/selvedge-db/selvedge/internal/testplanet"
)

// awkwardDocuments have text that looks like other types, and members that are null, empty, absent, nested or mixed.
const awkwardDocuments = `[{"_key":"-1","zip":"50667","n":null,"mixed":"7","=f":"=1+1","a,b":"\\N","o":{"$oid":"507f1f77bcf86cd799439011"},"big":9007199254740993},
{"_key":"2","zip":"","n":1.50,"mixed":7,"=f":"'@x","b":true,"o":[{"$date":"2024-01-05T00:00:00Z"}]},{"_key":"3"},{"_key":"4","zip":"2024-01-05","mixed":"a\r\n\"b"}]`

// randomDocuments returns 100 generated documents as JSON. The seed is fixed.
func randomDocuments() string {
	text := rapid.OneOf(rapid.SampledFrom([]string{"", "50667", "12E4", "true", "null", "NA", `\N`, "1,5", "05.01.2024", "=1", "'-", "[]"}), rapid.StringN(0, 6, -1))
	values := rapid.OneOf(text.AsAny(), rapid.Float64().AsAny(), rapid.Int64().AsAny(), rapid.Bool().AsAny(), rapid.Just[any](nil), rapid.SliceOfN(text, 0, 2).AsAny())
	names := rapid.SampledFrom([]string{"a", "A", "a.b", " a", "a\nb", "+a", `"`, "7", "ü"})
	return canonicalJSON(rapid.SliceOfN(rapid.MapOf(names, values), 100, 100).Example(1))
}

// exportFixtures returns the requests that create and fill each kind of collection. $c stands for the collection's name.
func exportFixtures() map[string][]string {
	return map[string][]string{
		"awkward": {`POST /collection {"name":"$c"}`, "POST /document/$c " + awkwardDocuments},
		"random":  {`POST /collection {"name":"$c"}`, "POST /document/$c " + randomDocuments()},
		"declared": {`POST /collection {"name":"$c_owners"}`, `POST /document/$c_owners {"_key":"o"}`,
			`POST /collection {"name":"$c","events":true,"hasStream":true,"consistency":"stable","keyOptions":{"type":"padded"},
			"crdt":{"stock":{"type":"counter","min":0},"sum":{"type":"counter","scale":2},"tags":{"type":"set"},"best":{"type":"max","by":"n"},"low":{"type":"min"},"state":{"type":"multi"}},
			"schema":{"rule":{"required":["email"]},"message":"no email"},
			"invariants":{"unique":[["email"],["a","b"]],"check":["b > a"],"reference":{"owner":"$c_owners"},"increasing":["bid"]}}`,
			`POST /index?collection=$c {"type":"persistent","fields":["a"],"sparse":true,"name":"by_a","deduplicate":false}`,
			`POST /index?collection=$c {"type":"geo","fields":["at"],"geoJson":true}`, `POST /index?collection=$c {"type":"fulltext","fields":["email"],"minLength":3}`,
			`POST /index?collection=$c {"type":"inverted","analyzer":"text","fields":["email^2",{"name":"tags[*]","analyzer":"identity"}]}`,
			`POST /index?collection=$c {"type":"vector","fields":["e"],"params":{"metric":"l2","dimension":2}}`,
			`PUT /collection/$c/metadata {"team":"shop"}`,
			`POST /document/$c {"_key":"k","email":"a@x","owner":"o","a":1,"b":2,"bid":3,"stock":5,"sum":1.25,"tags":["y","x",1],"best":{"n":1},"low":4,"state":"new"}`,
			`PATCH /document/$c/k {"stock":2,"sum":-0.5,"tags":["z","x"],"best":{"n":7},"state":{"a":1}}`},
		"strong": {`POST /collection {"name":"$c","strong":{"home":"collection"}}`, `POST /document/$c {"_key":"k"}`},
		"edges":  {`POST /collection {"name":"$c","type":3,"allowAsync":true}`, `POST /document/$c {"_from":"$c/1","_to":"$c/2","km":1e3}`},
		"series": {`POST /collection {"name":"$c","timeseries":{"series":["m"],"time":"at","values":["v","w"],"rollups":["1h"],"retention":"36500d","timeFormat":"iso"}}`,
			`POST /document/$c [{"m":"7","at":"2024-01-05T00:00:00.001Z","v":0.1},{"m":7,"at":1704412800002,"v":-2,"w":1e300}]`},
		"local": {`POST /collection {"name":"$c","isLocal":true,"waitForSync":true,"keyOptions":{"type":"autoincrement","offset":10,"increment":5}}`,
			`POST /index?collection=$c {"type":"persistent","fields":["a"],"unique":true}`,
			`POST /index?collection=$c {"type":"ttl","fields":["until"],"expireAfter":0}`, `POST /document/$c [{"a":1},{"a":2}]`},
		"pairs": {`POST /kv/$c?expiration=true {"schema":{"rule":{"required":["value"]}}}`, `PUT /kv/$c/value [{"_key":"k","value":"1","expireAt":99999999999}]`},
		"lenient": {`POST /collection {"name":"$c"}`, `POST /document/$c {"_key":"old"}`,
			`PUT /collection/$c/properties {"restoreSchema":true,"schema":{"rule":{"required":["a"],"items":{"type":"int"}},"level":"moderate"}}`},
		"flawed": {`POST /collection {"name":"$c","restoreSchema":true,"schema":{"rule":{"items":{"type":"int"}}}}`},
		"tree":   {`POST /collection {"name":"$c","invariants":{"reference":{"boss":"$c"}}}`, `POST /document/$c {"_key":"z"}`, `POST /document/$c {"_key":"a","boss":"z"}`},
		"empty":  {`POST /collection {"name":"$c","invariants":{"unique":[["email"]]}}`},
	}
}

func (l devLocation) createFixture(t *testing.T, kind, name string) {
	t.Helper()
	for _, request := range exportFixtures()[kind] {
		l.send(t, strings.ReplaceAll(request, "$c", name))
	}
}

func TestExportAndImportRestoreTheCollection(t *testing.T) {
	t.Parallel()
	for kind := range exportFixtures() {
		t.Run(kind, func(t *testing.T) {
			testnet.Run(t, func(t *testing.T) {
				l := atFra(testplanet.New(t, "fra"))
				l.createFixture(t, kind, kind)
				want, dir := l.dumpCollection(t, kind), t.TempDir()
				forms := [][]string{{"c.csv"}, {"c.jsonl"}}
				if kind == "awkward" || kind == "random" || kind == "series" || kind == "empty" {
					forms = append(forms, []string{"c.json"}, []string{"c.parquet"}, []string{"c.tsv.gz", "--escape-formulas", "--null", "NA"})
				}
				for _, form := range forms {
					file := filepath.Join(dir, form[0])
					l.command(t, append([]string{"export", kind, "--with-definition", "--out", file}, form[1:]...)...).want(t, exitDone, file+definitionSuffix)
					l.send(t, "DELETE /collection/"+kind)
					l.command(t, "import", file, "--to", kind).want(t, exitDone)
					if got := l.dumpCollection(t, kind); got != want {
						t.Fatalf("%s: got\n%s\nwant\n%s", form[0], got, want)
					}
					if kind == "pairs" && !strings.Contains(string(l.send(t, "GET /kv")), `"expiration":true`) {
						t.Error("the entries do not expire")
					}
				}
			})
		})
	}
}

// exportFixture creates a collection of the given kind and exports it with its definition. If kind is empty, the collection must exist.
func (l devLocation) exportFixture(t *testing.T, kind, name string) (file string) {
	t.Helper()
	if kind != "" {
		l.createFixture(t, kind, name)
	}
	file = filepath.Join(t.TempDir(), name+".csv")
	l.command(t, "export", name, "--with-definition", "--out", file).want(t, exitDone)
	return file
}

func editFile(t *testing.T, file, old, replacement string) {
	t.Helper()
	text := readText(t, file)
	if !strings.Contains(text, old) {
		t.Fatalf("%s lacks %q:\n%s", file, old, text)
	}
	if err := os.WriteFile(file, []byte(strings.Replace(text, old, replacement, 1)), 0o600); err != nil {
		t.Fatal(err)
	}
}

// An import reports every part of an exported definition that it does not restore.
func TestImportReportsUnrestoredDeclarations(t *testing.T) {
	t.Parallel()
	for name, test := range map[string]func(*testing.T, devLocation){"existing collection": restoreIntoExisting, "broken definition": restoreBrokenDefinition,
		"resume": restoreResumed, "keys": restoreKeys, "materialized query": restoreMaterializedQuery, "rights": restoreWithoutRights,
		"version 1": restoreFirstVersion, "views": restoreViewsAndAnalyzers} {
		t.Run(name, func(t *testing.T) {
			testnet.Run(t, func(t *testing.T) { test(t, atFra(testplanet.New(t, "fra"))) })
		})
	}
}

func restoreViewsAndAnalyzers(t *testing.T, l devLocation) {
	const link = `{"fields":{"tags":{"analyzers":["commas"]}}}`
	send := func(requests ...string) (replies string) {
		for _, request := range requests {
			replies += string(l.send(t, request))
		}
		return replies
	}
	send(`POST /analyzer {"name":"commas","type":"delimiter","properties":{"delimiter":","}}`, `POST /analyzer {"name":"same","type":"identity"}`,
		`POST /collection {"name":"songs"}`, `POST /collection {"name":"films"}`, `POST /document/songs {"tags":"a,b"}`,
		`POST /index?collection=songs {"type":"inverted","name":"own","fields":[{"name":"tags","analyzer":"same"}]}`,
		`POST /view {"name":"media","type":"search","links":{"songs":`+link+`,"films":`+link+`}}`,
		`POST /view {"name":"alias","type":"search-alias","indexes":[{"collection":"songs","index":"own"}]}`)
	reads := []string{"GET /view/media/properties", "GET /view/alias/properties", "GET /analyzer"}
	want, songs, films := send(reads...), l.exportFixture(t, "", "songs"), l.exportFixture(t, "", "films")
	send("DELETE /view/media", "DELETE /view/alias", "DELETE /collection/songs", "DELETE /collection/films", "DELETE /analyzer/commas", "DELETE /analyzer/same")
	l.command(t, "import", songs, "--to", "songs").want(t, exitDone)
	l.command(t, "import", films, "--to", "films").want(t, exitDone)
	l.command(t, "import", songs, "--to", "tunes").want(t, exitDone, `tunes is not linked to the view "media"`)
	if got := send(reads...); got != want {
		t.Errorf("got %s\nwant %s", got, want)
	}
	l.command(t, "collection", "copy", "films", "films2", "--shard-by", "_key", "--shards", "2", "--finish").want(t, exitDone, `"media" still links films`)
	for i, c := range []struct{ role, skipped string }{
		{`{"fabric":["read"],"fields":{"films":{"hide":["pin"]}}}`, `the view "media"`}, {`{"fabric":["read"],"operations":{"deny":["listViews"]}}`, "all views"},
	} {
		limited := l.withRole(t, fmt.Sprint("limited", i), c.role)
		limited.command(t, "export", "songs", "--out", songs, "--with-definition").want(t, exitDone, "warning: skipping "+c.skipped)
	}
	send(`POST /collection {"name":"unlinked"}`)
	partial := l.withRole(t, "partial", `{"collections":{"songs":["read"],"unlinked":["read"]}}`)
	got := partial.command(t, "export", "songs", "--out", songs, "--with-definition")
	got.want(t, exitDone, "warning: skipping views that link songs", "use a key that may read all their collections")
	if text := fmt.Sprint(got); strings.Contains(text, "media") || strings.Contains(text, "films") {
		t.Errorf("the warning names what the caller may not see: %s", text)
	}
	if text := fmt.Sprint(partial.command(t, "export", "unlinked", "--out", songs, "--with-definition")); strings.Contains(text, "skipping") {
		t.Errorf("a warning about the views of other collections: %s", text)
	}
}

func restoreIntoExisting(t *testing.T, l devLocation) {
	file := l.exportFixture(t, "declared", "shop")
	l.command(t, "export", "shop").want(t, exitDone, "the export lacks what shop declares", "unique(email)")
	l.command(t, "import", file, "--dry-run").want(t, exitDone, "an import restores", "unique(email)", `"sum":-0.5`)
	l.command(t, "import", file, "--to", "shop", "--overwrite").want(t, exitDone, "imported 1")
	l.command(t, "import", file, "--to", "shop", "--edges").want(t, exitUsage, "--edges contradicts")

	l.send(t, `POST /collection {"name":"filled","crdt":{"stock":{"type":"set"}}}`, `POST /document/filled {"_key":"x"}`)
	l.command(t, "import", file, "--to", "filled").want(t, exitFailed, "nothing was imported", "it lacks unique(email)", `crdt(stock) is {"type":"set"}`)
	l.command(t, "export", "filled").wantOut(t, `{"_key":"x"}`+"\n")

	l.send(t, `POST /collection {"name":"bare","keyOptions":{"type":"padded"},"invariants":{"unique":[["own"]]}}`)
	l.command(t, "import", file, "--to", "bare").want(t, exitDone, "imported 1")
	l.command(t, "collection", "show", "bare").want(t, exitDone, "unique(email)", "unique(own)", "by_a", "stock")

	l.command(t, "import", file, "--to", "plain", "--rows-only").want(t, exitDone, "not restored", "unique(email)")
	l.command(t, "export", "plain").wantOut(t, l.command(t, "export", "shop").out)

	editFile(t, file+definitionSuffix, `"shop_owners"`, `"absent"`)
	l.command(t, "import", file, "--to", "orphans").want(t, exitFailed, `refers to collection "absent"`, "import that collection first")
	l.command(t, "collection", "show", "orphans").want(t, exitFailed, "1203")

	l.command(t, "export", "filled", "--out", file).want(t, exitDone, "also overwriting")
	l.command(t, "import", file, "--to", "again").want(t, exitDone, "declares crdt(stock)\n")
}

func restoreBrokenDefinition(t *testing.T, l devLocation) {
	file := l.exportFixture(t, "empty", "broken")
	for want, edit := range map[string][2]string{"use a newer selvedge": {`"version": 1`, `"version": 2`}, `no property "invariant"`: {`"invariants"`, `"invariant"`},
		`unknown field "uniqe"`: {`"unique"`, `"uniqe"`}, "not valid JSON": {`"version": 1`, `"version" 1`}, `"_key" comes twice or is not in`: {`"_key"`, `"other"`}} {
		editFile(t, file+definitionSuffix, edit[0], edit[1])
		l.command(t, "import", file, "--to", "never").want(t, exitFailed, want)
		editFile(t, file+definitionSuffix, edit[1], edit[0])
	}
	l.command(t, "import", file, "--to", "never", "--definition", file+".absent").want(t, exitFailed, "no such file")
	l.command(t, "import", file, "--to", "never", "--types", "_key=number").want(t, exitFailed, "--types contradicts the definition")
	l.command(t, "collection", "show", "never").want(t, exitFailed, "1203")
	editFile(t, file, "_key\n", "_key\nextra\n")
	l.command(t, "import", file, "--to", "longer").want(t, exitDone, "the input has 1 rows")
}

func restoreResumed(t *testing.T, l devLocation) {
	file := l.exportFixture(t, "tree", "staff")
	editFile(t, file, "\nz,\n", "\nz,,\n")
	l.command(t, "import", file, "--to", "crew").want(t, exitFailed, "crew lacks reference(boss) until the import is complete")
	editFile(t, file, "\nz,,\n", "\nz,\n")
	l.command(t, "import", file, "--to", "crew", "--resume").want(t, exitDone, "imported 2")
	if got := string(l.send(t, "GET /collection/crew/properties")); !strings.Contains(got, `"reference":{"boss":"crew"}`) {
		t.Errorf("got %s", got)
	}
}

func restoreKeys(t *testing.T, l devLocation) {
	l.send(t, `POST /collection {"name":"generated","keyOptions":{"allowUserKeys":false}}`, `POST /document/generated {"a":1}`)
	file := l.exportFixture(t, "", "generated")
	l.command(t, "import", file, "--to", "kept").want(t, exitDone, "allowUserKeys false is not restored")
	l.command(t, "import", file, "--to", "kept", "--overwrite").want(t, exitDone, "imported 1")
	l.command(t, "export", "kept").wantOut(t, l.command(t, "export", "generated").out)

	l.command(t, "import", l.exportFixture(t, "local", "numbered"), "--to", "renumbered").want(t, exitDone)
	// A commit skips a number when another test's schema change makes it start again.
	out, number := l.command(t, "put", "renumbered", `{"a":3}`).out, 0
	if _, err := fmt.Sscanf(out, "renumbered/%d", &number); err != nil || number < 20 || number%5 != 0 {
		t.Errorf("the numbers do not continue from 20 in steps of 5: %s", out)
	}
}

func restoreMaterializedQuery(t *testing.T, l devLocation) {
	l.send(t, `POST /collection {"name":"sales"}`, `POST /collection {"name":"totals","materialized":"FOR s IN sales COLLECT k = s.k WITH COUNT INTO n RETURN {k, n}"}`)
	l.command(t, "import", l.exportFixture(t, "", "totals"), "--to", "sums").want(t, exitDone, "computes its rows itself")
	if got, want := l.dumpCollection(t, "sums"), l.dumpCollection(t, "totals"); got != want {
		t.Errorf("got\n%s\nwant\n%s", got, want)
	}
}

// withRole returns the location with a new key that has a new role.
func (l devLocation) withRole(t *testing.T, name, role string) devLocation {
	l.send(t, "PUT /role/"+name+" "+role)
	var key struct{ Key string }
	if err := json.Unmarshal(l.send(t, `POST /key {"keyid":"`+name+`"}`), &key); err != nil {
		t.Fatal(err)
	}
	l.send(t, "PUT /apikey/"+name+`/roles ["`+name+`"]`)
	return devLocation{l.url, key.Key}
}

func restoreWithoutRights(t *testing.T, l devLocation) {
	file := l.exportFixture(t, "strong", "accounts")
	support := l.withRole(t, "support", `{"fields":{"accounts":{"hide":["pin"]}}}`)
	support.command(t, "import", file, "--to", "denied").want(t, exitFailed, "no row was written", "administrator")
	support.command(t, "export", "accounts").want(t, exitDone, "exported 1")
	support.command(t, "export", "accounts", "--out", file, "--with-definition").want(t, exitFailed, "definition: forbidden")
}

// restoreFirstVersion reads files as the first release of the format wrote them.
func restoreFirstVersion(t *testing.T, l devLocation) {
	file := write(t, "customers.csv", "_key,'=note,zip,visits,more\nana,\\N,\"50667\",3,\"[1]\"\nben,'=1+1,01067,-5,x\ncem,,,,\n")
	definition := write(t, "customers.json", `{"version": 1, "documents": 3,
		"collection": {"name": "customers", "metadata": {"team": "shop"},
			"properties": {"type": 2, "crdt": {"visits": {"type": "counter"}}, "invariants": {"unique": [["zip"]]}},
			"indexes": [{"name": "by_visits", "type": "persistent", "fields": ["visits"], "deduplicate": true}]},
		"csv": {"delimiter": ",", "escapeFormulas": true, "columns": [{"name": "_key", "type": "text"}, {"name": "=note", "type": "text", "null": "\\N"},
			{"name": "zip", "type": "text"}, {"name": "visits", "type": "number"}, {"name": "more", "type": "json"}]}}`)
	l.command(t, "import", file, "--to", "first", "--definition", definition).want(t, exitDone, "imported 3")
	l.command(t, "collection", "show", "first").want(t, exitDone, "unique(zip)", "by_visits", "counter")
	l.command(t, "export", "first").wantOut(t, `{"_key":"ana","=note":null,"more":[1],"visits":3,"zip":"50667"}
{"_key":"ben","=note":"=1+1","more":"x","visits":-5,"zip":"01067"}
{"_key":"cem"}
`)
}
