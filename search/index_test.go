package search

import (
	"cmp"
	"errors"
	"fmt"
	"maps"
	"slices"
	"strings"
	"testing"

	"github.com/selvedge-db/selvedge/text"
	"github.com/selvedge-db/selvedge/value"
)

func succeed[T any](v T, err error) T {
	if err != nil {
		panic(err)
	}
	return v
}

func literal(source string) value.Value { return succeed(value.Parse([]byte(source), value.Limits{})) }

func testAnalyzers(name string) (*text.Analyzer, error) {
	switch name {
	case "stop":
		return text.ParseAnalyzer(literal(`{"name":"stop","type":"text","properties":{"locale":"en","stopwords":["the"]}}`))
	case "grams":
		return text.ParseAnalyzer(literal(`{"name":"grams","type":"ngram","properties":{"min":1,"max":20}}`))
	}
	if a, ok := text.Builtin(name); ok {
		return a, nil
	}
	return nil, &text.AnalyzerError{Name: name}
}

// indexOf parses the body of an index, or the word link and a link.
func indexOf(source string) (*Index, error) {
	source, link := strings.CutPrefix(source, "link")
	v, err := value.Parse([]byte(source), value.Limits{})
	if err != nil {
		return nil, err
	}
	if link {
		return ParseLink(v, testAnalyzers)
	}
	return ParseIndex(v, testAnalyzers)
}

// extracted is a TermSink that evaluates queries on its document.
type extracted struct {
	field Field
	terms map[Field][]text.Token
}

func (d *extracted) Field(f Field) { d.field = f }

func (d *extracted) Term(term []byte, position uint32) {
	terms := d.terms[d.field]
	if len(term) > maxTermBytes || strings.Contains(d.field.Path, "\x00") || len(terms) > 0 && terms[len(terms)-1].Position > int(position) {
		panic(fmt.Sprintf("invalid term %q at %d of %q", term, position, d.field))
	}
	d.terms[d.field] = append(terms, text.Token{Term: string(term), Position: int(position)})
}

func extractAll(x *Index, doc string) *extracted {
	d := &extracted{terms: map[Field][]text.Token{}}
	x.NewExtractor("things").Extract("k1", []byte(literal(doc).String()), d)
	return d
}

func (d *extracted) positions(q *Query) (positions []int) {
	for _, token := range d.terms[q.Field] {
		if q.Op == Exists || matchesToken(NewMatcher(q), token) {
			positions = append(positions, token.Position-q.Offset)
		}
	}
	return positions
}

// weigh gives every term the same weight. The result is 0 unless the document matches.
func (d *extracted) weigh(q *Query) (sum float64) {
	switch q.Op {
	case All:
		return 1
	case None, And, Or:
		for _, child := range q.Children {
			weight := d.weigh(child)
			if sum += weight; weight == 0 && q.Op == And {
				return 0
			}
		}
	case Phrase:
		for _, start := range d.positions(q.Children[0]) {
			if !slices.ContainsFunc(q.Children, func(c *Query) bool { return !slices.Contains(d.positions(c), start) }) {
				sum = float64(len(q.Children))
			}
		}
	default:
		sum = float64(min(len(d.positions(q)), 1))
	}
	return sum * cmp.Or(q.Boost, 1)
}

func targetOf(x *Index, steps, analyzer string) Target {
	t, _ := x.Target(literal("["+steps+"]").Items(), analyzer)
	return t
}

const nestedDocument = `{"a":{"b":"Dogs","c":1},"tags":["x",["y"]],"items":[{"n":1},{"n":2}],"empty":"","none":[],"a.b[\u0000%":true}`

func TestDefinitionsChooseWhatIsIndexed(t *testing.T) {
	t.Parallel()
	for _, c := range []struct {
		index, steps, analyzer, value string
		want                          bool
	}{
		{`{"fields":["a.b"]}`, `"a","b"`, "", `"Dogs"`, true},
		{`{"fields":["a.b"]}`, `"a","b"`, "text", `"Dogs"`, false},
		{`{"fields":["a"]}`, `"a","c"`, "", `1`, false},
		{`{"fields":["a.b"],"includeAllFields":true}`, `"a","c"`, "text", `1.0`, true},
		{`{"fields":[{"name":"a","analyzer":"text_en","includeAllFields":true}]}`, `"a","b"`, "", `"dog"`, true},
		{`{"fields":["tags[*]"]}`, `"tags"`, "", `"y"`, true},
		{`{"fields":["items[*].n"]}`, `"items","n"`, "", `2`, true},
		{`{"fields":["items.n"],"trackListPositions":true}`, `"items",1,"n"`, "", `2`, true},
		{`{"fields":["items.n"],"trackListPositions":true}`, `"items",0,"n"`, "", `2`, false},
		{`{"fields":["_key"]}`, `"_key"`, "", `"k1"`, true},
		{`link{"includeAllFields":true}`, `"_id"`, "", `"things/k1"`, true},
		{`link{"includeAllFields":true}`, `"a.b[\u0000%"`, "", `true`, true},
		{`link{"includeAllFields":true}`, `"a.b"`, "", `"Dogs"`, false},
		{`link{"includeAllFields":true,"fields":{"a":{"includeAllFields":false}}}`, `"a","c"`, "", `1`, false},
		{`link{"analyzers":["text_en"],"fields":{"a":{"fields":{"b":{}}}}}`, `"a","b"`, "text_en", `"dog"`, true},
		{`link{"analyzers":["text_en"],"fields":{"a":{"fields":{"b":{}}}}}`, `"a","b"`, "", `"dog"`, false},
	} {
		x := succeed(indexOf(c.index))
		q := succeed(targetOf(x, c.steps, c.analyzer).Equal(literal(c.value)))
		if got := extractAll(x, nestedDocument).weigh(q) > 0; got != c.want {
			t.Errorf("%+v: got %t", c, got)
		}
	}
}

func TestExistsFindsValuesWithoutTerms(t *testing.T) {
	t.Parallel()
	x := succeed(indexOf(`{"includeAllFields":true,"analyzer":"text"}`))
	d := extractAll(x, nestedDocument)
	for steps, want := range map[string][]string{`"a"`: {""}, `"none"`: {""}, `"missing"`: nil, `"empty"`: {"", "string", "analyzer"},
		`"tags"`: {"", "string", "analyzer"}, `"a","c"`: {"", "numeric", "type"}, `"a.b[\u0000%"`: {"", "bool", "type"}} {
		for _, kind := range []string{"", "null", "bool", "numeric", "type", "string", "analyzer"} {
			if got := d.weigh(succeed(targetOf(x, steps, "").Exists(kind))) > 0; got != slices.Contains(want, kind) {
				t.Errorf("%s as %q: got %t", steps, kind, got)
			}
		}
	}
}

func TestDocumentPathUndoesEscapes(t *testing.T) {
	t.Parallel()
	x := succeed(indexOf(`link{"includeAllFields":true,"trackListPositions":true}`))
	if got := targetOf(x, `"",2,"a.b[\u0000%2E",0,1`, "").Field.DocumentPath(); !got.Equal(value.Path{"", "a.b[\x00%2E"}) {
		t.Errorf("got %q", got)
	}
}

func TestRangesFollowTheOrderOfValues(t *testing.T) {
	t.Parallel()
	x := succeed(indexOf(`{"fields":["v"]}`))
	target := targetOf(x, `"v"`, "")
	values := literal(`[null,false,true,-1e308,-1,0,0.5,9007199254740992,9007199254740993,18446744073709551615,"","a","a\u0000","é"]`).Items()
	for _, v := range values {
		d := extractAll(x, `{"v":`+v.String()+`}`)
		for _, w := range values {
			order := value.Compare(v, w)
			for q, want := range map[*Query]bool{
				succeed(target.Equal(w)):                     order == 0,
				succeed(target.Range(&Bound{w, true}, nil)):  order >= 0,
				succeed(target.Range(&Bound{w, false}, nil)): order > 0,
				succeed(target.Range(nil, &Bound{w, true})):  order <= 0,
				succeed(target.Range(nil, &Bound{w, false})): order < 0,
			} {
				if got := d.weigh(q) > 0; got != (want && v.Kind() == w.Kind()) {
					t.Errorf("%s against %s, %+v: got %t", v, w, q, got)
				}
			}
		}
	}
}

func TestLongTermsNeverMatchWrongly(t *testing.T) {
	t.Parallel()
	x := succeed(indexOf(`{"fields":["v"]}`))
	target, long := targetOf(x, `"v"`, ""), strings.Repeat("a", 300)
	d := extractAll(x, `{"v":"`+long+`b"}`)
	expansion := func(op Op, s string) *Query { return succeed(target.Expansion(Query{Op: op, Text: s, Distance: 4})) }
	for q, want := range map[*Query]bool{
		target.Term(long + "b"): true, target.Term(long + "c"): false, target.Term(long[:keptBytes]): false,
		expansion(Prefix, long[:keptBytes]): true, expansion(Fuzzy, long[:keptBytes]): false,
		expansion(Like, "_a%"): true, expansion(Like, "%a"): false,
	} {
		if got := d.weigh(q) > 0; got != want {
			t.Errorf("%+v: got %t", q, got)
		}
	}
	if _, err := target.Expansion(Query{Op: Prefix, Text: long}); err == nil {
		t.Error("an overlong prefix was accepted")
	}
}

func TestInvalidDefinitionsAreRefusedByName(t *testing.T) {
	t.Parallel()
	for source, want := range map[string]string{
		`{}`: "at least one", `{"fields":["a","a[*]"]}`: "twice", `{"fields":["a[0]"]}`: "path", `{"fields":[1]}`: "object",
		`{"fields":[{"name":"a","nested":[]}]}`: "nested", `{"fields":[{"name":"a","boost":0}]}`: "boost", `{"fields":["_rev"]}`: "_rev",
		`{"fields":["a"],"unique":true}`: "unique", `link{"fields":{"a":{"analyser":1}}}`: "analyser", `link{"storeValues":"all"}`: "all",
	} {
		if _, err := indexOf(source); err == nil || !strings.Contains(err.Error(), want) {
			t.Errorf("%s: got %v, want %s", source, err, want)
		}
	}
	var unknown *text.AnalyzerError
	if _, err := indexOf(`link{"fields":{"a":{"analyzers":["missing"]}}}`); !errors.As(err, &unknown) {
		t.Errorf("got %v for a missing analyzer", err)
	}
}

func TestEqualLinksEncodeEqually(t *testing.T) {
	t.Parallel()
	a := succeed(indexOf(`link{"analyzers":["text","stop"],"fields":{"a":{}}}`))
	b := succeed(indexOf(`link{"analyzers":["stop","text"],"inBackground":true,"fields":{"a":{"analyzers":["text","stop"],"storeValues":"none"}}}`))
	if a.Encode() != b.Encode() {
		t.Errorf("%s differs from %s", a.Encode(), b.Encode())
	}
}

func TestUnchangedIgnoresOtherFields(t *testing.T) {
	t.Parallel()
	x := succeed(indexOf(`{"fields":["a.b","c"]}`))
	for after, want := range map[string]bool{`{"a":{"b":1,"x":1},"y":1}`: true, `{"a":{"b":2}}`: false, `{"a":{"b":1},"c":null}`: false} {
		if x.Unchanged(literal(`{"a":{"b":1}}`), literal(after)) != want {
			t.Errorf("%s: want %t", after, want)
		}
	}
}

func TestCheckNamesTheLimit(t *testing.T) {
	t.Parallel()
	x := succeed(indexOf(`{"analyzer":"text","fields":["body",{"name":"code","analyzer":"grams"}]}`))
	var numbers []byte
	for i := range maxDistinctTerms + 1 {
		numbers = fmt.Append(numbers, i, " ")
	}
	huge := strings.Repeat("words ", 200_000)
	for _, c := range []struct{ field, text, want string }{
		{"body", huge, "1 MiB"}, {"other", huge, "<nil>"}, {"body", huge[:maxTextBytes], "<nil>"},
		{"body", string(numbers), "different terms"}, {"code", huge[:110_000], "occurrences"},
	} {
		doc := value.Object().With(c.field, value.String(c.text))
		if err := x.Check(doc, len(doc.String())); !strings.Contains(fmt.Sprint(err), c.want) {
			t.Errorf("%d bytes in %s: got %v, want %s", len(c.text), c.field, err, c.want)
		}
	}
}

func FuzzIndexDefinition(f *testing.F) {
	f.Add(`{"analyzer":"text","commitIntervalMsec":5,"fields":["tags[*]",{"name":"a.b","analyzer":"stop","boost":2.50}]}`, nestedDocument)
	f.Add(`link{"includeAllFields":true,"fields":{"items":{"trackListPositions":true,"analyzers":["grams","text"]}}}`, nestedDocument)
	f.Fuzz(func(t *testing.T, source, doc string) {
		x, err := indexOf(source)
		if err != nil {
			return
		}
		again := succeed(DecodeIndex(x.Encode()))
		if again.Encode() != x.Encode() {
			t.Fatalf("%s decodes to %s", x.Encode(), again.Encode())
		}
		if v, err := value.Parse([]byte(doc), value.Limits{}); err == nil && v.Kind() == value.KindObject {
			if !maps.EqualFunc(extractAll(x, doc).terms, extractAll(again, doc).terms, slices.Equal) {
				t.Fatal("the decoded index extracts other terms")
			}
		}
	})
}

type discardTerms struct{}

func (discardTerms) Field(Field)         {}
func (discardTerms) Term([]byte, uint32) {}

func BenchmarkExtract(b *testing.B) {
	doc := []byte(`{"body":"` + strings.Repeat("The quick brown foxes jumped over 12 lazy dogs, twice. ", 5) + `","name":"Quick foxes","price":3}`)
	for _, analyzer := range []string{"text", "text_en"} {
		b.Run(analyzer, func(b *testing.B) {
			e := succeed(indexOf(`{"analyzer":"` + analyzer + `","fields":["name","body"]}`)).NewExtractor("things")
			b.ReportAllocs()
			for b.Loop() {
				e.Extract("k1", doc, discardTerms{})
			}
		})
	}
}
