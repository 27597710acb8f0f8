package parquetfile

import (
	"math"
	"strconv"
	"strings"

	"github.com/selvedge-db/selvedge/value"
)

// layoutKey is the entry of the file's metadata that holds a layout as JSON.
const layoutKey = "selvedge.documents"

// maxLayoutBytes bounds the JSON of a layout. It leaves room for the names of maxWrittenColumns columns.
const maxLayoutBytes = 4 << 20

// layout specifies how to restore the original documents from the rows of an
// export.
type layout struct {
	// Absent lists the columns whose NULL means that the document lacks the member.
	Absent []string `json:"absent,omitempty"`
	// Rest is a column of JSON objects with the data that the other columns
	// cannot hold: members that have no column, null where NULL means absent, and
	// numbers like 1.50 that a double would format differently.
	Rest string `json:"rest,omitempty"`
}

// columnKind is the type that all values of a member fit.
type columnKind uint8

const (
	kindNull columnKind = iota
	kindBoolean
	kindInteger
	kindDouble
	kindText
	kindJSON
)

// memberStats summarises the values of one top-level JSON field across all exported documents. Writer chooses the type of the field's column from it.
type memberStats struct {
	name                  string
	kind                  columnKind
	present, nulls        int64
	declaredDouble        bool // its numbers are doubles, however they are written
	hasWideInteger        bool // a double would round one of the integers
	hasNonCanonicalNumber bool // a double would write one of the numbers differently
}

func (s *memberStats) add(v value.Value) {
	s.present++
	kind := kindJSON
	switch v.Kind() {
	case value.KindNull:
		s.nulls++
		return
	case value.KindBool:
		kind = kindBoolean
	case value.KindString:
		kind = kindText
	case value.KindNumber:
		kind = s.addNumber(v)
	}
	switch {
	case s.kind == kindNull || s.kind == kind:
		s.kind = kind
	case min(s.kind, kind) == kindInteger && max(s.kind, kind) == kindDouble:
		s.kind = kindDouble
	default:
		s.kind = kindJSON
	}
	if s.kind == kindDouble && s.hasWideInteger {
		s.kind = kindJSON
	}
}

// addNumber updates the flags for a number, and returns the narrowest kind of column that preserves its value.
func (s *memberStats) addNumber(v value.Value) columnKind {
	if s.declaredDouble {
		s.hasNonCanonicalNumber = s.hasNonCanonicalNumber || !isShortest(v)
		return kindDouble
	}
	digits := v.Digits()
	if n, err := strconv.ParseInt(digits, 10, 64); err == nil && digits != "-0" {
		s.hasWideInteger = s.hasWideInteger || n >= 1<<53 || n <= -1<<53
		return kindInteger
	}
	if isShortest(v) {
		return kindDouble
	}
	// Other programs see only the double, so it must keep the value: 17
	// significant digits identify any double.
	mantissa, _, _ := strings.Cut(strings.ToLower(digits), "e")
	significant := strings.Trim(strings.Replace(mantissa, ".", "", 1), "-0")
	f := math.Abs(v.Float64())
	if len(significant) > 17 || math.IsInf(f, 0) || f < 1e-300 && significant != "" || f >= 1<<53 && !strings.ContainsAny(digits, ".eE") {
		return kindJSON
	}
	s.hasNonCanonicalNumber = true
	return kindDouble
}

// isShortest reports whether a number has the digits that the reader would
// write for its double.
func isShortest(v value.Value) bool { return value.Float(v.Float64()).Digits() == v.Digits() }
