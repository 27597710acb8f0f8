package definition

import (
	"encoding/base64"
	"fmt"
	"reflect"
	"slices"
	"strconv"
	"strings"

	"github.com/selvedge-db/selvedge/query/parse"
	"github.com/selvedge-db/selvedge/value"
)

// maxProblems bounds the reply to a large value that is wrong throughout.
const maxProblems = 100

// Decode reads a Definition, the manifest that declares an application's collections, functions and so on, from parsed JSON.
// It reports unknown and missing members, and values of the wrong type.
// Null stands for an absent member or an empty object.
func Decode(v value.Value) (*Definition, []Problem) {
	var out Definition
	var d decoder
	d.decode(v, reflect.ValueOf(&out).Elem())
	return &out, d.problems
}

type decoder struct {
	path     []string
	problems []Problem
}

func (d *decoder) fail(message string, subpath ...string) {
	if len(d.problems) < maxProblems {
		d.problems = append(d.problems, Problem{Path: append(append([]string{}, d.path...), subpath...), Message: message})
	}
}

func (d *decoder) decodeChild(name string, v value.Value, into reflect.Value) {
	d.path = append(d.path, name)
	d.decode(v, into)
	d.path = d.path[:len(d.path)-1]
}

func (d *decoder) decode(v value.Value, into reflect.Value) {
	t := into.Type()
	want := jsonType(t)
	n, whole := v.Int64()
	switch {
	case want == "": // any JSON value is allowed
		into.Set(reflect.ValueOf(v))
	case t.Kind() == reflect.Pointer:
		into.Set(reflect.New(t.Elem()))
		d.decode(v, into.Elem())
	case want == "boolean" && v.Kind() == value.KindBool:
		into.SetBool(v.Bool())
	case want == "integer" && v.Kind() == value.KindNumber && whole && n >= 0 && !into.OverflowInt(n):
		into.SetInt(n)
	case want == "integer":
		d.fail(fmt.Sprintf("want a whole number, zero or more, not %.40s", v))
	case t.Kind() == reflect.String && v.Kind() == value.KindString:
		into.SetString(v.Str())
	case want == "string" && v.Kind() == value.KindString:
		content, err := base64.StdEncoding.DecodeString(v.Str())
		if err != nil {
			d.fail("want base64: " + err.Error())
		}
		into.SetBytes(content)
	case want == "array" && v.Kind() == value.KindArray:
		into.Set(reflect.MakeSlice(t, 0, 0))
		for i, item := range v.Items() {
			if len(d.problems) == maxProblems {
				break
			}
			into.Set(reflect.Append(into, reflect.Zero(t.Elem())))
			d.decodeChild(strconv.Itoa(i), item, into.Index(i))
		}
	case t.Kind() == reflect.Map && v.Kind() == value.KindObject:
		into.Set(reflect.MakeMap(t))
		for _, m := range v.Members() {
			element := reflect.New(t.Elem()).Elem()
			d.decodeChild(m.Name, m.Value, element)
			into.SetMapIndex(reflect.ValueOf(m.Name), element)
		}
	case t.Kind() == reflect.Struct && (v.Kind() == value.KindObject || v.IsNull()):
		d.decodeStruct(v, into)
	default:
		d.fail(fmt.Sprintf("want a value of type %s, not %.40s", want, v))
	}
}

func (d *decoder) decodeStruct(v value.Value, into reflect.Value) {
	var known []string
	for i := range into.NumField() {
		m := parseFieldTags(into.Type().Field(i))
		known = append(known, m.name)
		switch given, present := v.Get(m.name); {
		case given.IsNull() && m.required:
			d.fail(m.name + " is missing")
		case given.IsNull() && present && m.rejectsNull:
			d.fail("want a list, or leave the member out", m.name)
		case given.IsNull():
		case len(m.enum) > 0 && !slices.Contains(m.enum, given.Str()):
			d.fail(fmt.Sprintf("want one of %s, not %.40s", strings.Join(m.enum, ", "), given), m.name)
		default:
			d.decodeChild(m.name, given, into.Field(i))
		}
	}
	for _, m := range v.Members() {
		if slices.Contains(known, m.Name) || len(d.problems) == maxProblems {
			continue
		}
		if meant := parse.Nearest(m.Name, known); meant != "" {
			d.fail(fmt.Sprintf("unknown member %q; did you mean %q?", m.Name, meant), m.Name)
		} else {
			d.fail(fmt.Sprintf("unknown member %.64q; want one of %s", m.Name, strings.Join(known, ", ")), m.Name)
		}
	}
}
