package redis

import (
	"strconv"
	"strings"
)

// Databases is the number of databases that SELECT accepts.
const Databases = 16

const databasePrefix = "redis"

// Database returns the collection of a database.
func Database(n int) string { return databasePrefix + strconv.Itoa(n) }

// DatabaseNumber returns the database that a collection holds.
func DatabaseNumber(collection string) (n int, isDatabase bool) {
	digits, ok := strings.CutPrefix(collection, databasePrefix)
	if !ok {
		return 0, false
	}
	number, err := strconv.ParseUint(digits, 10, 8)
	return int(number), err == nil && number < Databases && (digits[0] != '0' || len(digits) == 1)
}

// IsDatabase reports whether a collection is one that the first write creates.
func IsDatabase(collection string) bool {
	_, isDatabase := DatabaseNumber(collection)
	return isDatabase
}
