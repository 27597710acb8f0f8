package typegen_test

import (
	"os"
	"regexp"
	"strings"
	"testing"

	"github.com/selvedge-db/selvedge/cmd/selvedge/typegen"
)

// The tests of the JavaScript client run tsc over the same project.
func TestTypesOfShopProject(t *testing.T) {
	t.Parallel()
	definition, err := os.ReadFile("testdata/shop/selvedge.yaml")
	if err != nil {
		t.Fatal(err)
	}
	files, err := typegen.Files(definition, map[string]string{"order": "functions/order.ts", "resize": "functions/resize.wasm"})
	if err != nil {
		t.Fatal(err)
	}
	for _, want := range []string{`"total": number`, `/** In cents. *\/ not code */`, `"odd \"name\"\n}"?: ("*/" | boolean)`, `"parts"?: Array<Schema1>`,
		`"note"?: (string | Array<string>)`, `"views"?: number`, `"a.b"?: Array<any>`, `import("./functions/order.js")`, `"resize": Signature<unknown>`} {
		if got := string(files[typegen.ClientFile]); !strings.Contains(got, want) {
			t.Fatalf("%s is missing in\n%s", want, got)
		}
	}
	if got := string(files[typegen.FunctionsFile]); !strings.Contains(got, "interface UntypedDatabase ") || strings.Count(got, "interface Database ") != 1 {
		t.Error("the typed Database does not replace that of the template")
	}
}

func TestOddSchemas(t *testing.T) {
	t.Parallel()
	for schema, want := range map[string]string{
		`{"$ref":"#/properties/a"}`:      "type Schema1 = any",
		`{"$ref":"#/nowhere/0"}`:         `"a"?: any`,
		`{"$ref":"other.json"}`:          `"a"?: any`,
		`{"type":[{}],"properties":7}`:   `"a"?: any`,
		`{"enum":[]}`:                    `"a"?: never`,
		`{"items":[{"type":"integer"}]}`: `"a"?: [number?, ...Array<any>]`,
	} {
		files, err := typegen.Files([]byte(`{"collections":{"empty":null,"c":{"schema":{"properties":{"a":`+schema+`}}}}}`), nil)
		if got := string(files[typegen.ClientFile]); err != nil || !strings.Contains(got, want) {
			t.Errorf("%s: want %s, got %v\n%s", schema, want, err, got)
		}
	}
}

// A method that is added to the declarations for functions must not escape the check of names.
func TestEdition2NarrowsEveryName(t *testing.T) {
	t.Parallel()
	plainName := regexp.MustCompile(`(?m)^  \w+[<(].*\b(collection|stream|reply)\??: (.* : )?string\b.*`)
	for definition, wantPlain := range map[string]bool{`{}`: true, `{"edition": 1}`: true, `{"edition": 2}`: false} {
		files, err := typegen.Files([]byte(definition), nil)
		if got := plainName.FindAllString(string(files[typegen.FunctionsFile]), -1); err != nil || (len(got) > 0) != wantPlain {
			t.Errorf("%s: the methods that take any name are %q; %v", definition, got, err)
		}
	}
}
