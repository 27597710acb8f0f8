package rediskey

import (
	"fmt"
	"strconv"
	"strings"
)

// The members of a stream that salvage must tell apart. redis/stream.go describes all of them.
const (
	StreamHeader      = "stream"
	StreamEntryPrefix = "entry/"
	StreamGroupPrefix = "group/"
)

// firstWord reads the beginning of a text of the form LENGTH:BYTES. A malformed word is empty.
func firstWord(text string) string {
	digits, rest, _ := strings.Cut(text, ":")
	if length, err := strconv.Atoi(digits); err == nil && length >= 0 && length <= len(rest) {
		return rest[:length]
	}
	return ""
}

// GroupOf returns the consumer group to which a member of a stream belongs. The header and the entries belong to none.
func GroupOf(member string) (group string, found bool) {
	if member == StreamHeader || strings.HasPrefix(member, StreamEntryPrefix) {
		return "", false
	}
	if group, found = strings.CutPrefix(member, StreamGroupPrefix); found {
		return group, true
	}
	_, rest, _ := strings.Cut(member, "/")
	return firstWord(rest), true
}

// FollowsLastID reports whether the member of an entry has a larger id than the last one in the value of a header.
func FollowsLastID(member, header string) bool {
	ms, sequence, _ := strings.Cut(firstWord(header), "-")
	return member > fmt.Sprintf("%s%020s-%020s", StreamEntryPrefix, ms, sequence)
}
