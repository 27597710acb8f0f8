package validation

import (
	"encoding/json"
	"errors"
	"fmt"
	"strings"
	"unicode/utf8"

	"github.com/santhosh-tekuri/jsonschema/v6"

	"github.com/selvedge-db/selvedge/value"
)

// Rule is a compiled JSON Schema. It belongs to one goroutine at a time, since it counts its steps.
type Rule struct {
	schema         *jsonschema.Schema
	subschemas     int
	remainingSteps int   // budget of the current check
	fallback       bool  // the rule names no draft, and is not valid in the newest one
	ignored        error // see Ignored
}

// These constants limit the steps of a check. A step is the application of one subschema, or the inspection of one object
// member or array element. A rule that refers to itself several times can need exponentially many steps.
const (
	baseSteps     = 100_000
	stepsPerValue = 20 // for each value in the document
	// Each subschema may also be applied once to each value, as the variants of a oneOf are, up to a total.
	stepsPerApplication = 2
	maxApplicationSteps = 5_000_000
)

// ErrUndecided marks a check that ended before it knew whether the document is valid.
var ErrUndecided = errors.New("the document cannot be checked")

var errTooManySteps = fmt.Errorf("%w: checking takes too many steps; give the rule fewer alternatives and references, or make the document smaller", ErrUndecided)

// Compile prepares a JSON Schema.
func Compile(rule value.Value) (*Rule, error) {
	// Try the regexp limit of older versions first: a rejected pattern can decide which draft a stored rule is read as.
	if compiled, err := compileAnyDraft(rule, false); err == nil {
		return compiled, nil
	}
	return compileAnyDraft(rule, true)
}

func compileAnyDraft(rule value.Value, largeClasses bool) (*Rule, error) {
	size := 0
	text := toLibraryValue(rule, &size)
	drafts := []*jsonschema.Draft{jsonschema.Draft2020, jsonschema.Draft2019, jsonschema.Draft4}
	if _, declared := rule.Get("$schema"); declared {
		drafts = drafts[:1]
	}
	var first error
	for _, draft := range drafts {
		compiled, err := compile(text, draft, largeClasses)
		if err == nil {
			return compiled, nil
		}
		if first == nil {
			first = fmt.Errorf("rule is not a valid JSON Schema: %s", firstReason(err))
		}
	}
	return nil, first
}

func compile(doc any, draft *jsonschema.Draft, largeClasses bool) (*Rule, error) {
	const ruleURL = "urn:selvedge:rule"
	r := &Rule{fallback: draft != jsonschema.Draft2020}
	c := jsonschema.NewCompiler()
	c.DefaultDraft(draft)
	c.UseLoader(noLoader{})
	c.UseRegexpEngine(func(text string) (jsonschema.Regexp, error) {
		re, err := compileRegexp(text, largeClasses || r.schema != nil) // once the rule is compiled, texts come from documents
		if err != nil {
			return nil, err
		}
		return pattern{re, text}, nil
	})
	c.AssertFormat()
	c.AssertVocabs()
	c.RegisterVocabulary(&jsonschema.Vocabulary{URL: "urn:selvedge:steps", Compile: r.adapt})
	if err := c.AddResource(ruleURL, doc); err != nil {
		return nil, err
	}
	var err error
	r.schema, err = c.Compile(ruleURL)
	return r, err
}

// adapt adjusts a subschema that the library has just compiled.
func (r *Rule) adapt(c *jsonschema.CompilerContext, keywords map[string]any) (jsonschema.SchemaExt, error) {
	subschema := c.Enqueue(nil)
	if r.ignored == nil {
		r.ignored = findIgnored(subschema, keywords, r.fallback)
	}
	if subschema.MultipleOf != nil && subschema.MultipleOf.Sign() == 0 {
		subschema.MultipleOf = nil // the library would divide by it
	}
	r.countSteps(subschema)
	if subschema.UniqueItems {
		subschema.UniqueItems = false
		return uniqueItems{r}, nil
	}
	return nil, nil
}

// countSteps makes a subschema count steps when it is applied. It hooks into the format check, which the library
// calls before it recurses.
func (r *Rule) countSteps(subschema *jsonschema.Schema) {
	r.subschemas++
	inner := subschema.Format
	outer := jsonschema.Format{Validate: func(v any) error {
		if r.chargeSteps(v); r.remainingSteps < 0 {
			return errTooManySteps // the remaining subschemas fail in the same way
		}
		if inner == nil {
			return nil
		}
		return inner.Validate(v)
	}}
	if inner != nil {
		outer.Name = inner.Name
	}
	subschema.Format = &outer
}

func (r *Rule) chargeSteps(v any) {
	r.remainingSteps--
	switch v := v.(type) {
	case map[string]any:
		r.remainingSteps -= len(v)
	case []any:
		r.remainingSteps -= len(v)
	case string:
		r.remainingSteps -= len(v) / 64
	}
}

// noLoader refuses to load external schemas.
type noLoader struct{}

// Load implements jsonschema.URLLoader.
func (noLoader) Load(string) (any, error) {
	return nil, errors.New("external schemas are not loaded: put the referenced schemas under $defs")
}

// Check returns an error that describes how a document violates the rule, one that wraps ErrUndecided, or nil.
func (r *Rule) Check(doc value.Value) error {
	list, _ := doc.Get(FilesMember)
	if list.Kind() != value.KindObject || list.Len() > 0 && !ListsFiles(doc) {
		return r.check(doc)
	}
	err := r.check(doc.Without(FilesMember))
	if err != nil && list.Len() == 0 && r.check(doc) == nil { // an empty list may also be plain data that the rule requires
		return nil
	}
	return err
}

func (r *Rule) check(doc value.Value) (err error) {
	defer func() { // the library assumes a valid rule, which a stored one need not be
		if p := recover(); p != nil {
			err = fmt.Errorf("%w: applying the rule failed (%v); correct the rule", ErrUndecided, p)
		}
	}()
	for _, name := range [...]string{"_id", "_key", "_rev", "_from", "_to"} {
		if _, ok := doc.Get(name); ok {
			doc = doc.Without(name)
		}
	}
	size := 0
	text := toLibraryValue(doc, &size)
	r.remainingSteps = baseSteps + stepsPerValue*size + min(stepsPerApplication*r.subschemas*size, maxApplicationSteps)
	err = r.schema.Validate(text)
	if r.remainingSteps < 0 {
		return errTooManySteps
	}
	if err != nil {
		return errors.New(firstReason(err))
	}
	return nil
}

// maxReasonBytes bounds a reason, which may quote parts of the document.
const maxReasonBytes = 300

// firstReason returns the first root cause in an error of the schema library, truncated to maxReasonBytes.
func firstReason(err error) string {
	text := err.Error()
	var invalid *jsonschema.ValidationError
	var schemaErr *jsonschema.SchemaValidationError
	if errors.As(err, &schemaErr) {
		errors.As(schemaErr.Err, &invalid)
	} else {
		errors.As(err, &invalid)
	}
	if invalid != nil {
		for len(invalid.Causes) > 0 {
			invalid = invalid.Causes[0]
		}
		out := invalid.BasicOutput()
		text = out.Error.String()
		if out.InstanceLocation != "" {
			text = "at " + out.InstanceLocation + ": " + text
		}
	}
	if len(text) > maxReasonBytes {
		end := maxReasonBytes
		for !utf8.RuneStart(text[end]) {
			end--
		}
		text = text[:end] + "..."
	}
	return text
}

// maxExactDigits is the length above which a number is validated as a float64.
const maxExactDigits = 40

// toLibraryValue converts a value for the schema library, and adds the number of nested values to size.
func toLibraryValue(v value.Value, size *int) any {
	*size++
	switch v.Kind() {
	case value.KindBool:
		return v.Bool()
	case value.KindString:
		return v.Str()
	case value.KindNumber:
		// The library computes with fractions, which are huge for numbers like 1e-300000.
		if digits := v.Digits(); len(digits) <= maxExactDigits && !strings.ContainsAny(digits, "eE") {
			return json.Number(digits)
		}
		return v.Float64()
	case value.KindArray:
		out := make([]any, v.Len())
		for i, item := range v.Items() {
			out[i] = toLibraryValue(item, size)
		}
		return out
	case value.KindObject:
		out := make(map[string]any, v.Len())
		for _, m := range v.Members() {
			out[m.Name] = toLibraryValue(m.Value, size)
		}
		return out
	}
	return nil
}
