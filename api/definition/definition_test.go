package definition

import (
	"encoding/json"
	"strings"
	"testing"

	"github.com/selvedge-db/selvedge/validation"
	"github.com/selvedge-db/selvedge/value"
)

func mustParse(t *testing.T, text string) value.Value {
	t.Helper()
	v, err := value.Parse([]byte(text), value.DefaultLimits)
	if err != nil {
		t.Fatal(err)
	}
	return v
}

func TestDecodeAgreesWithSchema(t *testing.T) {
	t.Parallel()
	rule, err := validation.Compile(mustParse(t, string(Schema())))
	if err != nil {
		t.Fatal(err)
	}
	for text, want := range map[string]string{
		`{"functions":{"f":{"code":"x","roles":[]}},"files":{"a":"aGk="},"pipelines":{"p":{"program":"x","active":false}}}`: "",
		`{"collections":{"a":{"strong":true,"indexes":[{"fields":["x"],"expireAfter":3}]}},"seed":{"a":[{"_key":"k"}]}}`:    "",

		`[]`:                                            "want a value of type object",
		`{"colections":{}}`:                             `colections: unknown member "colections"; did you mean "collections"?`,
		`{"collections":{"a":{"type":3}}}`:              "collections.a.type: want one of document, edge",
		`{"collections":{"a":{"indexes":[{}]}}}`:        "collections.a.indexes.0: fields is missing",
		`{"subjectLimits":{"streams":1.5}}`:             "subjectLimits.streams: want a whole number",
		`{"streams":{"s":{"placement":{"shard":2}}}}`:   "streams.s.placement.shard: unknown member",
		`{"secrets":[null]}`:                            "secrets.0: want a value of type string",
		`{"functions":{"f":{"code":"x","roles":null}}}`: "functions.f.roles: want a list",
	} {
		v := mustParse(t, text)
		d, problems := Decode(v)
		if err := rule.Check(v); (err == nil) != (want == "") {
			t.Errorf("%s: the schema says %v", text, err)
		}
		if want != "" {
			if len(problems) != 1 || !strings.HasPrefix(problems[0].String(), want) {
				t.Errorf("%s: %v, want %s", text, problems, want)
			}
		} else if again, err := json.Marshal(d); err != nil || problems != nil || !value.Equal(mustParse(t, string(again)), v) {
			t.Errorf("%s became %s: %v, %v", text, again, problems, err)
		}
	}
}
