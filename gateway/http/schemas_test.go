package http_test

import (
	"strings"
	"testing"

	"github.com/selvedge-db/selvedge/internal/testnet"
)

// strictSchema requires a non-negative number n.
const strictSchema = `{"rule":{"properties":{"n":{"type":"number","minimum":0}},"required":["n"]},"message":"n counts"}`

// Every write path refuses a document that violates the schema, and stores no part of it.
func TestSchemasHoldForAllWrites(t *testing.T) {
	testnet.Run(t, func(t *testing.T) {
		w := newWorld(t)
		got := w.good(200, "POST", base+"/collection", `{"name":"c","schema":`+strictSchema+`}`)
		if field(t, got, "schema.level").Str() != "strict" || field(t, got, "schema.message").Str() != "n counts" {
			t.Errorf("created: %s", got)
		}
		w.good(200, "POST", base+"/kv/k", `{"schema":{"rule":{"properties":{"value":{"type":"number"}},"additionalProperties":false}}}`)
		doc, cursor := base+"/document/c", base+"/cursor"
		w.good(202, "POST", doc, `{"_key":"a","n":1}`)
		refused := w.bad(400, 1620, "POST", doc, `{"_key":"b","n":-1}`)
		if text := field(t, refused, "errorMessage").Str(); !strings.Contains(text, "n counts") || !strings.Contains(text, "at /n") {
			t.Errorf("refused: %s", text)
		}
		w.bad(400, 1620, "PUT", doc+"/a", `{"m":1}`)
		w.bad(400, 1620, "PATCH", doc+"/a", `{"n":"x"}`)
		w.bad(400, 1620, "PATCH", doc+"/a?keepNull=false", `{"n":null}`)
		w.bad(400, 1620, "POST", doc+"?overwrite=true", `{"_key":"a"}`)
		w.bad(400, 1620, "POST", base+"/batch/atomic", `{"operations":[{"op":"insert","collection":"c","key":"b","document":{"n":1}},{"op":"upsert","collection":"c","key":"d","document":{}}]}`)
		bulk := w.call("POST", doc, `[{"_key":"e","n":1},{"_key":"b"}]`)
		if !strings.Contains(bulk.body, `"errorNum":1620`) || !strings.Contains(bulk.body, `"_key":"e"`) {
			t.Errorf("bulk: %s", bulk.body)
		}
		imported := w.good(200, "POST", base+"/import/c", `{"data":[{"_key":"f","n":1},{"_key":"b"}],"details":true}`)
		if field(t, imported, "result.created").Digits() != "1" || field(t, imported, "result.errors").Digits() != "1" {
			t.Errorf("imported: %s", imported)
		}
		for _, text := range []string{
			`INSERT {_key: \"b\"} INTO c`, `UPDATE \"a\" WITH {n: -1} IN c`, `REPLACE \"a\" WITH {} IN c`, `UPSERT {_key: \"b\"} INSERT {_key: \"b\"} UPDATE {} IN c`,
			`FOR d IN c UPDATE d WITH {n: d.n - 2} IN c`,
		} {
			w.bad(400, 1620, "POST", cursor, `{"query":"`+text+`"}`)
		}
		w.good(201, "POST", cursor, `{"query":"FOR n IN [1, -1] INSERT {_key: CONCAT(\"i\", n), n: n} INTO c OPTIONS {ignoreErrors: true}"}`)
		id, inTx := w.begin(`{"collections":{"write":["c"]}}`)
		w.bad(400, 1620, "POST", doc, `{"_key":"b"}`, inTx...)
		w.good(202, "POST", doc, `{"_key":"g","n":1}`, inTx...)
		w.good(200, "PUT", base+"/transaction/"+id, "")
		w.bad(404, 1202, "GET", doc+"/b", "")
		if n := field(t, w.good(200, "GET", base+"/collection/c/count", ""), "count").Digits(); n != "5" {
			t.Errorf("%s documents, want a, e, f, g and i1", n)
		}
		w.good(202, "PUT", base+"/kv/k/value", `[{"_key":"a","value":1,"expireAt":-1}]`)
		if a := w.call("PUT", base+"/kv/k/value", `[{"_key":"b","value":"x"}]`); !strings.Contains(a.body, `1620`) {
			t.Errorf("key-value: %d %s", a.status, a.body)
		}
	})
}

// The validation level decides which writes are checked, including those of documents that predate the schema.
func TestSchemaLevels(t *testing.T) {
	testnet.Run(t, func(t *testing.T) {
		w := newWorld(t)
		w.good(200, "POST", base+"/collection", `{"name":"c"}`)
		doc, properties := base+"/document/c", base+"/collection/c/properties"
		for _, x := range []struct {
			level                                             string
			canInsertInvalid, canUpdateInvalid, canInvalidate bool
		}{{"none", true, true, true}, {"new", false, true, true}, {"moderate", false, true, false}, {"strict", false, false, false}} {
			w.good(200, "PUT", properties, `{"schema":null}`)
			w.good(202, "POST", doc+"?overwrite=true", `[{"_key":"good","n":1},{"_key":"bad"}]`)
			w.good(200, "PUT", properties, `{"schema":{"rule":{"required":["n"]},"level":"`+x.level+`"}}`)
			w.good(200, "PUT", properties, `{"waitForSync":false}`)
			for request, allowed := range map[[3]string]bool{{"POST", "", `{}`}: x.canInsertInvalid, {"PATCH", "/bad", `{"m":1}`}: x.canUpdateInvalid, {"PUT", "/good", `{"m":1}`}: x.canInvalidate} {
				if allowed {
					w.good(202, request[0], doc+request[1], request[2])
				} else {
					w.bad(400, 1620, request[0], doc+request[1], request[2])
				}
			}
		}
		w.good(200, "PUT", properties, `{"schema":{}}`)
		if got := field(t, w.good(200, "GET", base+"/collection/c", ""), "schema"); !got.IsNull() {
			t.Errorf("removed: %s", got)
		}
		w.good(202, "POST", doc, `{}`)
	})
}

// A transaction cannot commit a document that violates a schema which was added after it began.
func TestSchemaDuringTransaction(t *testing.T) {
	testnet.Run(t, func(t *testing.T) {
		w := newWorld(t)
		w.good(200, "POST", base+"/collection", `{"name":"c"}`)
		id, inTx := w.begin(`{"collections":{"write":["c"]}}`)
		w.good(202, "POST", base+"/document/c", `{}`, inTx...)
		w.good(200, "PUT", base+"/collection/c/properties", `{"schema":`+strictSchema+`}`)
		w.bad(409, 1200, "PUT", base+"/transaction/"+id, "")
	})
}

func TestSchemasInQueries(t *testing.T) {
	testnet.Run(t, func(t *testing.T) {
		w := newWorld(t)
		w.good(200, "POST", base+"/collection", `{"name":"c"}`)
		w.good(202, "POST", base+"/document/c", `[{"_key":"a","n":1},{"_key":"b"}]`)
		w.good(200, "PUT", base+"/collection/c/properties", `{"schema":`+strictSchema+`}`)
		for text, want := range map[string]string{
			`RETURN SCHEMA_GET(c).message`:                                             `["n counts"]`,
			`RETURN SCHEMA_GET(\"c\").rule.required`:                                   `[["n"]]`,
			`FOR d IN c FILTER !SCHEMA_VALIDATE(d, SCHEMA_GET(c)).valid RETURN d._key`: `["b"]`,
			`RETURN SCHEMA_VALIDATE({}, null)`:                                         `[{"valid":true}]`,
			`RETURN SCHEMA_VALIDATE({}, {rule: {type: \"text\"}})`:                     `[null]`,
		} {
			if got := field(t, w.good(201, "POST", base+"/cursor", `{"query":"`+text+`"}`), "result").String(); got != want {
				t.Errorf("%s gives %s, want %s", text, got, want)
			}
		}
		w.bad(404, 1203, "POST", base+"/cursor", `{"query":"RETURN SCHEMA_GET(\"nothing\")"}`)
	})
}

// Unsupported collection options are refused, not ignored.
func TestCollectionOptionsAreHonouredOrRefused(t *testing.T) {
	testnet.Run(t, func(t *testing.T) {
		w := newWorld(t)
		for body, num := range map[string]int64{
			`"schema":{"rule":{"type":"nonsense"}}`: 1621,
			`"schema":7`:                            1621,
			`"Schema":{}`:                           10,
			`"schema":{"rule":{"$ref":"https://example.com/schema"}}`:                      1621,
			`"schema":{"rule":{}},"timeseries":{"series":["m"],"time":"t","values":["v"]}`: 1621,
			`"crdt":{"lines[*].qty":{"type":"counter"}}`:                                   10,
			`"crdt":{"lines.*.qty":{"type":"counter"}}`:                                    10,
			`"crdt":{"lines[0].qty":{"type":"counter"}}`:                                   10,
			`"crdt":{"lines[]":{"type":"counter"}}`:                                        10,
			`"keyOptions":{"allowUserKeys":"no"}`:                                          10,
		} {
			w.bad(400, num, "POST", base+"/collection", `{"name":"c",`+body+`}`)
		}
		w.bad(501, 9, "POST", base+"/collection", `{"name":"c","computedValues":[{"name":"n","expression":"RETURN 1"}]}`)
		w.good(200, "POST", base+"/collection", `{"name":"c","computedValues":null,"schema":null,"keyOptions":{"allowUserKeys":false}}`)
		w.bad(400, 1221, "POST", base+"/document/c", `{"_key":"own"}`)
		key := field(t, w.good(202, "POST", base+"/document/c", `{}`), "_key").Str()
		w.good(202, "PUT", base+"/document/c/"+key, `{"_key":"`+key+`","n":1}`)
		w.bad(400, 1221, "POST", base+"/cursor", `{"query":"INSERT {_key: \"own\"} INTO c"}`)
		w.good(201, "POST", base+"/cursor", `{"query":"FOR n IN 1..2 INSERT {n: n} INTO c"}`)
		_, inTx := w.begin(`{"collections":{"write":["c"]}}`)
		w.good(202, "POST", base+"/document/c", `[{},{}]`, inTx...)

		properties := base + "/collection/c/properties"
		for _, body := range []string{`{"isLocal":true}`, `{"isSystem":true}`, `{"type":3}`, `{"keyOptions":{"allowUserKeys":true}}`, `{"crdt":{"a.*":{"type":"set"}}}`} {
			w.bad(400, 10, "PUT", properties, body)
		}
		if got := w.good(200, "POST", base+"/collection", `{"name":"n","keyOptions":{"allowUserKeys":null}}`); !field(t, field(t, got, "keyOptions"), "allowUserKeys").Bool() {
			t.Errorf("null must select the default, got %s", got)
		}
		w.good(200, "PUT", properties, `{"keyOptions":{"allowUserKeys":null,"type":null}}`)
		whole := w.good(200, "GET", base+"/collection/c", "")
		w.good(200, "PUT", properties, whole.String())
		if got := w.good(200, "PUT", properties, `{"allowAsync":true,"stream":true}`); !field(t, got, "allowAsync").Bool() || !field(t, got, "hasStream").Bool() {
			t.Errorf("changed: %s", got)
		}
	})
}

// A schema rule with a constraint that would be ignored is refused, unless the rule is being restored or is already stored.
func TestOnlyStoredRulesMayHaveIgnoredConstraints(t *testing.T) {
	testnet.Run(t, func(t *testing.T) {
		w := newWorld(t)
		const rule = `"rule":{"properties":{"n":{"multipleOf":0}}}`
		properties := base + "/collection/c/properties"
		w.bad(400, 1621, "POST", base+"/collection", `{"name":"c","schema":{`+rule+`}}`)
		w.bad(400, 1621, "POST", base+"/kv/k", `{"schema":{`+rule+`}}`)
		w.good(200, "POST", base+"/collection", `{"name":"c","restoreSchema":true,"schema":{`+rule+`}}`)
		w.bad(409, 1207, "POST", base+"/collection", `{"name":"c","schema":{`+rule+`}}`)
		w.good(202, "POST", base+"/document/c", `{"n":1}`)
		w.good(200, "PUT", properties, `{"waitForSync":true}`)
		w.good(200, "PUT", properties, `{"schema":{"level":"new",`+rule+`}}`)
		w.bad(400, 1621, "PUT", properties, `{"schema":{"rule":{"properties":{"n":{"type":"int"}}}}}`)
	})
}
