package live

import (
	"cmp"
	"math"
	"slices"
	"strconv"
	"strings"

	"github.com/selvedge-db/selvedge/value"
)

// appendStringified appends what JSON.stringify(JSON.parse(row)) gives in JavaScript, because a client keeps values and not their text.
func appendStringified(dst []byte, row string) []byte {
	v, err := value.Parse([]byte(row), value.DefaultLimits)
	if err != nil { // a row beyond the limits still matches if the client prints the same text
		return append(dst, row...)
	}
	return stringify(dst, v)
}

func stringify(dst []byte, v value.Value) []byte {
	switch v.Kind() {
	case value.KindNumber:
		return stringifyNumber(dst, v.Float64())
	case value.KindArray:
		dst = append(dst, '[')
		for i, item := range v.Items() {
			if i > 0 {
				dst = append(dst, ',')
			}
			dst = stringify(dst, item)
		}
		return append(dst, ']')
	case value.KindObject:
		members := v.Members()
		if !slices.IsSortedFunc(members, byPropertyOrder) {
			members = slices.SortedStableFunc(slices.Values(members), byPropertyOrder)
		}
		dst = append(dst, '{')
		for i, m := range members {
			if i > 0 {
				dst = append(dst, ',')
			}
			dst = stringify(append(value.AppendQuoted(dst, m.Name), ':'), m.Value)
		}
		return append(dst, '}')
	}
	return value.AppendJSON(dst, v)
}

func stringifyNumber(dst []byte, f float64) []byte {
	switch abs := math.Abs(f); {
	case abs == 0:
		return append(dst, '0')
	case abs < 1e-6 || abs >= 1e21:
		return append(dst, strings.Replace(strconv.FormatFloat(f, 'e', -1, 64), "e-0", "e-", 1)...)
	}
	return strconv.AppendFloat(dst, f, 'f', -1, 64)
}

// byPropertyOrder puts the names that are array indexes first, in numeric order, as JavaScript does.
func byPropertyOrder(a, b value.Member) int {
	return cmp.Compare(arrayIndex(a.Name), arrayIndex(b.Name))
}

// arrayIndex returns math.MaxUint32 for a name that is no index.
func arrayIndex(name string) uint64 {
	if name == "0" || name != "" && '1' <= name[0] && name[0] <= '9' {
		if n, err := strconv.ParseUint(name, 10, 32); err == nil {
			return n
		}
	}
	return math.MaxUint32
}
