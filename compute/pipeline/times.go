package pipeline

import (
	"math"
	"strconv"
	"strings"
	"time"

	"github.com/selvedge-db/selvedge/compute/pipeline/datepattern"
	"github.com/selvedge-db/selvedge/query/ast"
	"github.com/selvedge-db/selvedge/query/fn"
	"github.com/selvedge-db/selvedge/query/fn/calendar"
	"github.com/selvedge-db/selvedge/query/operator"
	"github.com/selvedge-db/selvedge/value"
)

// defaultTimeFormat formats a computed time when the program gives no pattern.
const defaultTimeFormat = "yyyy-MM-dd HH:mm:ss.SSS"

// parseTime returns a time in Unix milliseconds. A text follows the pattern in the second argument, or else ISO 8601.
func parseTime(c *fn.Context, args []value.Value) value.Value {
	if args[0].Kind() != value.KindString {
		return fn.Call(c, "DATE_TIMESTAMP", args[:1])
	}
	text := args[0].Str()
	if len(args) > 1 {
		pattern, valid := datepattern.Compile(fn.ToString(args[1]))
		if ms, ok := pattern.Parse(text); valid && ok {
			return value.Int(ms)
		}
		return value.Null()
	}
	if ms, err := strconv.ParseInt(text, 10, 64); err == nil { // time:dateAdd can return Unix milliseconds as a string
		return fn.Call(c, "DATE_TIMESTAMP", []value.Value{value.Int(ms)})
	}
	if ms, ok := calendar.Parse(strings.Replace(strings.Replace(text, " +", "+", 1), " -", "-", 1)); ok {
		return value.Int(ms)
	}
	return value.Null()
}

// formatTime writes a time with a pattern.
func formatTime(c *fn.Context, args []value.Value) value.Value {
	ms := parseTime(c, args[:1])
	pattern, ok := datepattern.Compile(fn.ToString(args[1]))
	if !ok || ms.IsNull() {
		return value.Null()
	}
	return value.String(pattern.Format(int64(ms.Float64())))
}

// unitMonths has the units whose length depends on the calendar.
var unitMonths = map[string]int{"month": 1, "quarter": 3, "year": 12}

// addTime adds a number of units to a time. Its arguments are the time, the count, the unit and an optional pattern. A day that
// the resulting month lacks is clamped to its last day.
func addTime(c *fn.Context, args []value.Value) value.Value {
	ms := parseTime(c, append([]value.Value{args[0]}, args[3:]...))
	count, unit := math.Trunc(fn.ToNumber(args[1])), strings.ToLower(fn.ToString(args[2]))
	const maxMonths = 10_000 * 12
	switch months := float64(unitMonths[strings.TrimSuffix(unit, "s")]); {
	case ms.IsNull() || math.Abs(count*months) > maxMonths || months == 0 && unitMillis[unit] == 0:
		return value.Null()
	case months > 0:
		from := time.UnixMilli(int64(ms.Float64())).UTC()
		to := from.AddDate(0, int(count*months), 0)
		if to.Day() != from.Day() {
			to = to.AddDate(0, 0, -to.Day())
		}
		ms = value.Int(to.UnixMilli())
	default:
		ms = operator.Binary(c, ast.OpAdd, ms, operator.Binary(c, ast.OpMultiply, value.Float(count), value.Int(unitMillis[unit])))
	}
	format := value.String(defaultTimeFormat)
	if len(args) > 3 {
		format = args[3]
	} else if args[0].Kind() == value.KindNumber && !ms.IsNull() {
		return value.String(ms.String())
	}
	return formatTime(c, []value.Value{ms, format})
}

// timeParts maps each unit of time:extract to the C8QL function that extracts it.
var timeParts = map[string]string{
	"year": "DATE_YEAR", "quarter": "DATE_QUARTER", "month": "DATE_MONTH", "week": "DATE_ISOWEEK", "day": "DATE_DAY", "hour": "DATE_HOUR", "minute": "DATE_MINUTE", "second": "DATE_SECOND",
}

// extractTime returns one component of a time. Its arguments are a unit, a time and an optional pattern, or Unix milliseconds and a unit.
func extractTime(c *fn.Context, args []value.Value) value.Value {
	unit, when := args[0], args[1:]
	if unit.Kind() == value.KindNumber {
		unit, when = args[1], args[:1]
	}
	part, ms := timeParts[strings.ToLower(fn.ToString(unit))], parseTime(c, when)
	if part == "" || ms.IsNull() {
		return value.Null()
	}
	return fn.Call(c, part, []value.Value{ms})
}

// checkTimeArguments refuses a constant pattern or time zone with which a function would always give null.
func (c *checker) checkTimeArguments(f *Function, args []ast.Expr) {
	for i, param := range f.params() {
		text, constant := stringLiteral(args[i])
		if _, ok := datepattern.Compile(text); !ok && strings.HasSuffix(strings.ToLower(param), "pattern") {
			c.fail(args[i].At().Offset, "invalid time pattern", "use the letters "+datepattern.Letters+", and put other text into single quotes")
		}
		if constant && param == "zone" {
			c.loadZone(args[i].At().Offset, text)
		}
	}
}

// loadZone loads a time zone from the embedded database, so that all locations agree on it.
func (c *checker) loadZone(offset int, name string) *time.Location {
	zone, ok := calendar.ZoneNamed(name)
	if !ok {
		c.fail(offset, "unknown time zone "+abbreviate(name), "write a name such as 'Europe/Berlin'")
	}
	return zone.Location()
}
