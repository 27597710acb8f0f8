package rowfile

import (
	"strings"
	"testing"
)

// In the cases of this file, rows has "N!" for a bad row in line N, and "!" for an error that ends the input. wantMessages
// lists parts of the expected errors and warnings, separated by "|".
func TestKindsOfJSON(t *testing.T) {
	t.Parallel()
	const two = `{"a":1} {"a":2}`
	checkCases(t, []readCase{
		{name: "lines in .json", in: "{\"a\":1}\n{\"a\":2}\n", file: "x.json", rows: two},
		{name: "lines without a name", in: "\ufeff{\"a\":1}\r{\"a\":2}", rows: two},
		{name: "lines in .csv", in: "{\"a\":1}\n{\"a\":2}\n", file: "x.csv", rows: two},
		{name: "a broken first line", in: "{\"a\":\n{\"a\":2}\n", rows: `1! {"a":2}`, wantMessages: "not valid JSON"},
		{name: "an array in .jsonl", in: "[{\"a\":1},\n{\"a\":2}]\n", file: "x.jsonl", rows: two},
		{name: "an array on each line", in: "[{\"a\":1}]\n[{\"a\":2}]\n", options: "format=jsonl", rows: two},
		{name: "an array without a name", in: strings.Repeat(" ", 600) + "[\n{\"a\":1},{\"a\":2}]", rows: two},
		{name: "indented objects", in: "{\n\"a\":1\n}\n{\n\"a\":2\n}\n", file: "x.jsonl", rows: "{\n\"a\":1\n} {\n\"a\":2\n}"},
		{name: "names in brackets", in: "[a],[b]\n1,2\n", rows: `{"[a]":1,"[b]":2}`},
		{name: "a wrapper", in: `{"data":[{"a":1}]}`, rows: `{"data":[{"a":1}]}`, wantMessages: `its member "data"`},
		{name: "no rows", in: "[]", wantMessages: "no rows"},
		{name: "the line of a mistake", in: "[\n{\"a\":1},\n{\n\"a\":\nNaN}]", rows: `{"a":1} !`, wantMessages: "line 5: |no NaN"},
		{name: "a last comma", in: "[{\"a\":1},\n]", rows: `{"a":1} !`, wantMessages: "line 1: |no comma after the last"},
		{name: "a missing comma", in: "[{\"a\":1}\n{\"a\":2}]", rows: `{"a":1} !`, wantMessages: "line 2: |after array element"},
		{name: "two commas", in: "[{\"a\":1},,{\"a\":2}]", rows: `{"a":1} !`, wantMessages: "invalid character ','"},
		{name: "a comment", in: "// rows\n[{\"a\":1}]", rows: "!", wantMessages: "no comments"},
		{name: "cut off", in: "[{\"a\":1},\n{\"a\":\"x", rows: `{"a":1} !`, wantMessages: "line 2: |unexpected EOF"},
		{name: "options of CSV", in: `{"a":1}`, options: "decimal=comma", rows: "!", wantMessages: "belong to csv"},
	})
}

func TestGeoJSON(t *testing.T) {
	t.Parallel()
	const feature = `{"type":"Feature","properties":{"name":"Łódź ]}"},"geometry":null}`
	const collection = `{"type":"FeatureCollection","features":[` + feature + `]}`
	checkCases(t, []readCase{
		{name: "features", in: "{\"type\":\"FeatureCollection\",\"features\":[\n" + feature + ",\n" + feature + "\n]}\n", file: "x.geojson", rows: feature + " " + feature},
		{name: "the type last", in: `{ "bbox" : [1,2], "features" : [` + feature + `], "name":"x", "type":"FeatureCollection" }`, rows: feature, wantMessages: `like "name"`},
		{name: "one on each line", in: collection + "\n" + collection, rows: collection + " " + collection},
		{name: "a stored one", in: `{"_key":"a",` + collection[1:], rows: `{"_key":"a",` + collection[1:]},
		{name: "other features", in: `{"features":["fast"]}`, rows: `{"features":["fast"]}`},
		{name: "cut off", in: strings.TrimSuffix(collection, "}"), rows: feature + " !", wantMessages: "unexpected EOF"},
	})
}

// A GeoJSON FeatureCollection of any size is streamed feature by feature, even if "type" is its last field.
func TestLargeFeatureCollection(t *testing.T) {
	t.Parallel()
	feature := `{"geometry":null,"pad":"` + strings.Repeat("x", 1<<20) + `","type":"Feature"}`
	in := `{"features":[` + strings.Repeat(feature+",", 8) + feature + `],"type":"FeatureCollection"}`
	if rows := countRows(t, Input{Stream: strings.NewReader(in)}); rows != 9 {
		t.Errorf("%d rows, want 9", rows)
	}
}

func TestMongoExport(t *testing.T) {
	t.Parallel()
	checkCases(t, []readCase{
		{name: "_id", in: "{\"_id\":\"ac3\",\"n\":1}\n{\"n\":2, \"_id\" : 7}\n", file: "x.json", rows: `{"_key":"ac3","n":1} {"n":2, "_key":"7"}`},
		{name: "relaxed", in: `{"_id":{"$oid":"65f1"},"at":{"$date":"2024-03-05T10:00:00.5Z"},"refs":[{"$ref":"c","$id":{"$oid":"65f2"}}]}`,
			rows: `{"_key":"65f1","at":"2024-03-05T10:00:00.500Z","refs":[{"$ref":"c","$id":"65f2"}]}`},
		{name: "canonical", in: `[{"_id":{"$numberInt":"1"},"at":{ "$date" : {"$numberLong":"1709632800500"}},"l":{"$numberLong":"9007199254740993"},"d":{"$numberDecimal":"1.50"}}]`,
			rows: `{"_key":"1","at":"2024-03-05T10:00:00.500Z","l":9007199254740993,"d":1.50}`},
		{name: "the rest", in: `{"_id":{"$binary":{"base64":"AAECAwQFBgcICQoLDA0ODw==","subType":"04"}},"b":{"$binary":"AQ==","$type":"00"},"t":{"$timestamp":{"t":1,"i":2}},` +
			`"r":{"$regularExpression":{"pattern":"a","options":"i"}},"u":{"$undefined":true},"m":{"$minKey":1},"s":"{\"$oid\":\"x\"}","at":{"$date":-1000}}`,
			rows: `{"_key":"00010203-0405-0607-0809-0a0b0c0d0e0f","b":"AQ==","t":{"t":1,"i":2},"r":{"pattern":"a","options":"i"},"u":null,"m":{"$minKey":1},"s":"{\"$oid\":\"x\"}","at":"1969-12-31T23:59:59.000Z"}`},
		{name: "NaN", in: `{"_id":1,"d":{"$numberDouble":"NaN"}}`, rows: `{"_key":"1","d":"NaN"}`, wantMessages: "becomes text"},
		{name: "an object as _id", in: `{"_id":{"a":1}}`, rows: "1!", wantMessages: "can't be a key|--key"},
		{name: "another key", in: `{"_id":{"$oid":"65f1"},"n":2}`, options: "key=n", rows: `{"_key":"2","_id":"65f1","n":2}`, wantMessages: "is not stored"},
		{name: "an export of our own", in: `{"_id":"c/a","_key":"a","at":{"$date":1}}`, rows: `{"_id":"c/a","_key":"a","at":{"$date":1}}`},
		{name: "the result of a query", in: `{"_id":"c/a"}`, rows: `{"_id":"c/a"}`, wantMessages: "is not stored"},
		{name: "no _id", in: `{"at":{"$date":1},"in":{"_id":1}}`, rows: `{"at":{"$date":1},"in":{"_id":1}}`, wantMessages: "stay objects"},
		{name: "a schema", in: `{"items":{"$ref":"#/a"}}`, rows: `{"items":{"$ref":"#/a"}}`},
	})
}
