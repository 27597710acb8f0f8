package pipeline

import (
	"crypto/sha256"
	"encoding/hex"
	"errors"
	"time"

	"github.com/selvedge-db/selvedge/query/fn"
	"github.com/selvedge-db/selvedge/value"
)

// CREATE AGGREGATION stores one document per time bucket (period) and GROUP BY group. Its key lets a join find them without an index:
//
//	the start of the period | a short hash of each value of GROUP BY | a long hash of all
const (
	periodLayout = "20060102T150405-"
	// PeriodPrefixLen is the length of a PeriodPrefix.
	PeriodPrefixLen = len(periodLayout)

	shortHashBytes, longHashBytes = 4, 16
	maxShortHashes                = 8 // keys have a limited length
)

// PeriodPrefix returns the key prefix of the period that starts at a time in Unix milliseconds, truncated to seconds. Prefixes sort by time.
func PeriodPrefix(ms value.Value) string {
	return time.UnixMilli(int64(ms.Float64())).UTC().Format(periodLayout)
}

// GroupPrefix returns what follows the PeriodPrefix in the keys of groups with these leading GROUP BY values. It is a short
// hash, so other groups can share it.
func GroupPrefix(values []value.Value) (prefix string) {
	for _, v := range values[:min(len(values), maxShortHashes)] {
		prefix += hashOf(v, shortHashBytes)
	}
	return prefix
}

// hashOf returns a truncated hash of v in hexadecimal. Equal values, such as 7 and 7.0, have the same hash.
func hashOf(v value.Value, bytes int) string {
	sum := sha256.Sum256(value.AppendStableKey(nil, v))
	return hex.EncodeToString(sum[:bytes])
}

var errNoPeriod = errors.New("the value after AGGREGATE BY is not a time: give Unix milliseconds, or a text such as '2026-01-31 08:00:00'")

// periodKey returns the document key for the start of a period (args[0]) and the GROUP BY values (args[1]).
func periodKey(c *fn.Context, args []value.Value) value.Value {
	if args[0].IsNull() {
		c.Fail(errNoPeriod)
		return value.Null()
	}
	return value.String(PeriodPrefix(args[0]) + GroupPrefix(args[1].Items()) + hashOf(args[1], longHashBytes))
}
