package pipeline

import (
	"fmt"
	"slices"
	"strconv"
	"strings"

	"github.com/selvedge-db/selvedge/query/ast"
	"github.com/selvedge-db/selvedge/query/fn"
	"github.com/selvedge-db/selvedge/value"
)

// These natives normalise the type of a conversion and a computed JSON path. Text omits them as it does null guards, so windows find
// the state that releases without them have stored.
const (
	typeNameCall  = "TYPE_NAME"
	pathStepsCall = "PATH_STEPS"
)

const conversionHint = "write 'string', 'int', 'long', 'double', 'float' or 'bool'"

// conversionTypes maps each type that convert and cast accept to its name in convertDefinition.
var conversionTypes = map[string]string{
	"string": "string", "text": "string", "varchar": "string", "char": "string",
	"int": "int", "long": "long", "integer": "long", "smallint": "long", "bigint": "long",
	"double": "double", "float": "double", "number": "double", "numeric": "double", "decimal": "double", "real": "double",
	"double precision": "double", "float8": "double", "float64": "double",
	"bool": "bool", "boolean": "bool",
}

// conversionType returns the expression for the second argument of convert or cast.
func (p *Program) conversionType(pos ast.Pos, written ast.Expr) ast.Expr {
	text, constant := stringLiteral(written)
	name := strings.ToLower(text)
	switch meant := conversionTypes[name]; {
	case !constant:
	case name == "object" && p.Language == 2:
		return written
	case meant == "":
		p.reportMistake(pos.Offset, "a conversion treats the unknown type '"+abbreviate(text)+"' as 'double'", conversionHint)
		return written
	case meant == name || meant == "double":
		return written
	}
	return callOf(pos, typeNameCall, written)
}

func typeName(c *fn.Context, args []value.Value) value.Value {
	name := conversionTypes[strings.ToLower(args[0].Str())]
	if name == "" && c.Fail != nil {
		c.Fail(fmt.Errorf("a conversion has the unknown type %s: %s", abbreviate(args[0].String()), conversionHint))
	}
	return value.String(name)
}

// typeNameRule is typeName for ad hoc queries.
func typeNameRule() string {
	names := value.Object()
	for written, meant := range conversionTypes {
		names = names.With(written, value.String(meant))
	}
	return "TRANSLATE(LOWER(@a0), " + names.String() + ")"
}

// pathSteps separates the indexes from the names in a path that is split at its dots.
func pathSteps(_ *fn.Context, args []value.Value) value.Value {
	parts := args[0].Items()
	if !slices.ContainsFunc(parts, func(part value.Value) bool { return part.Str() == "" || strings.Contains(part.Str(), "[") }) {
		return args[0]
	}
	var path strings.Builder
	for _, part := range parts {
		path.WriteString("." + part.Str())
	}
	return splitPath(path.String()[1:])
}

// pathStepsRule is pathSteps for ad hoc queries.
const pathStepsRule = `@a0 == null ? null : SPLIT(SUBSTITUTE(CONCAT_SEPARATOR('.', @a0), '[', '.['), '.')` +
	`[* FILTER CURRENT != '' RETURN REGEX_TEST(CURRENT, '^\\[-?[0-9]+\\]$') ? TO_NUMBER(TRIM(CURRENT, '[]')) : CURRENT]`

// splitPath returns the names and indexes of a path without its $. The empty path selects the whole value.
func splitPath(path string) value.Value {
	if path == "" {
		return value.Array()
	}
	var steps []value.Value
	for part := range strings.SplitSeq(strings.TrimPrefix(strings.ReplaceAll(path, "[", ".["), "."), ".") {
		if n, err := strconv.Atoi(strings.Trim(part, "[]")); err == nil && strings.HasPrefix(part, "[") {
			steps = append(steps, value.Int(int64(n)))
		} else {
			steps = append(steps, value.String(part))
		}
	}
	return value.Array(steps...)
}
