package pipeline

import (
	"strconv"
	"strings"

	"github.com/selvedge-db/selvedge/query/fn"
	"github.com/selvedge-db/selvedge/value"
)

// castToBool converts numbers and the usual spellings of true and false, and returns null for other values. C8QL's own cast
// would turn the string 'false' into true.
func castToBool(_ *fn.Context, args []value.Value) value.Value {
	v := args[0]
	if isNumeric(v) {
		return value.Bool(fn.ToNumber(v) != 0)
	}
	if v.Kind() == value.KindString {
		switch strings.ToLower(strings.TrimSpace(v.Str())) {
		case "true", "t", "yes", "y", "on":
			return value.Bool(true)
		case "false", "f", "no", "n", "off":
			return value.Bool(false)
		}
	}
	return value.Null()
}

// castToNumber wraps TO_NUMBER so that a non-numeric value yields null instead of 0.
func castToNumber(toNumber evalFunc) evalFunc {
	return func(c *fn.Context, args []value.Value) value.Value {
		if !isNumeric(args[0]) {
			return value.Null()
		}
		return toNumber(c, args)
	}
}

// isNumeric reports whether a value is a number, a bool, a text with a decimal number, or a list of one of these.
func isNumeric(v value.Value) bool {
	switch v.Kind() {
	case value.KindNumber, value.KindBool:
		return true
	case value.KindArray:
		return v.Len() == 1 && isNumeric(v.Items()[0])
	case value.KindString:
		text := strings.TrimSpace(v.Str())
		_, err := strconv.ParseFloat(text, 64)
		return err == nil && strings.Trim(text, "0123456789.+-eE") == "" // ParseFloat also reads NaN, Inf and other bases
	}
	return false
}
