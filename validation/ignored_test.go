package validation_test

import (
	"errors"
	"strings"
	"testing"

	"github.com/selvedge-db/selvedge/validation"
)

// A stored JSON Schema can have any value for a keyword, so malformed ones must be handled safely.
func TestMalformedKeywordsDoNotPanic(t *testing.T) {
	t.Parallel()
	const values = `0 -1 1e-400 1e300 "#/definitions/x" true null [] [1,1] {} {"a":[1]}`
	for keyword := range strings.FieldsSeq(`multipleOf type enum const minimum exclusiveMaximum maxLength minItems uniqueItems required pattern format
		not if oneOf anyOf items prefixItems contains properties propertyNames dependencies dependentRequired unevaluatedItems $ref $dynamicRef $recursiveRef $id`) {
		for v := range strings.FieldsSeq(values) {
			r, err := validation.Compile(parse(t, `{"$ref":"#/definitions/x","definitions":{"x":{"`+keyword+`":`+v+`}}}`))
			if err != nil {
				continue
			}
			for doc := range strings.FieldsSeq(values) {
				if err := r.Check(parse(t, doc)); errors.Is(err, validation.ErrUndecided) {
					t.Errorf("%s: %s gives %v for %s", keyword, v, err, doc)
				}
			}
		}
	}
	wantCheck(t, `{"properties":{"n":{"multipleOf":0,"type":"int","minimum":"5"}}}`, `{"n":1}`, "")
	wantCheck(t, `{"properties":{"n":{"minimum":0,"exclusiveMinimum":true,"const":2}}}`, `{"n":1}`, "at /n")
}

// Ignored names the path of a JSON Schema keyword that compiles but has no effect.
func TestIgnoredConstraints(t *testing.T) {
	t.Parallel()
	for rule, wantPath := range map[string]string{
		`{"properties":{"n":{"type":"int"}}}`:                                   "/properties/n/type",
		`{"items":{"minimum":"5"}}`:                                             "/items/minimum",
		`{"items":{"multipleOf":1e-400}}`:                                       "/items/multipleOf",
		`{"items":{"required":true}}`:                                           "/items/required",
		`{"dependencies":{"a":{"maxLength":1.5}}}`:                              "/dependencies/a/maxLength",
		`{"$ref":"#/definitions/a","definitions":{"a":{"items":[false]}}}`:      "/definitions/a/items",
		`{"minimum":0,"exclusiveMinimum":true,"const":1}`:                       "/const",
		`{"items":{"minimum":0,"exclusiveMinimum":true},"prefixItems":[false]}`: "/prefixItems",
		`{"items":{"minimum":0,"exclusiveMinimum":true,"const":1}}`:             "",
		`{"items":{"title":7,"examples":"a","required":false,"maximum":null}}`:  "",
		`{"items":{"required":["a","a"],"default":{"type":"int"}}}`:             "",
		`{"minimum":0,"exclusiveMinimum":true,"$ref":"#/a","a":{}}`:             "",
		`{"definitions":{"unused":{"type":"int"}}}`:                             "",
		`{"$ref":"http://json-schema.org/draft-04/schema#"}`:                    "",
		`{"$ref":"https://json-schema.org/draft/2020-12/schema"}`:               "",
	} {
		r, err := validation.Compile(parse(t, rule))
		if err != nil {
			t.Fatalf("%s: %v", rule, err)
		}
		if err := r.Ignored(); (err == nil) != (wantPath == "") || err != nil && !strings.HasPrefix(err.Error(), "at "+wantPath+":") {
			t.Errorf("%s: %v, want %q", rule, err, wantPath)
		}
	}
}
