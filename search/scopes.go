package search

import (
	"slices"
	"strings"
)

// Regions without the policy forward share no statistics, so each decides alone which words are typos, and what they match.

// Qualify puts the name of a scope before each field, so that a sum over the links of a view keeps the scopes apart.
func (s Statistics) Qualify(scope string) Statistics {
	qualified := Statistics{}
	for field, counts := range s {
		own := *counts
		field.Path, own.scope = scope+":"+field.Path, scope
		qualified[field] = &own
	}
	return qualified
}

// InScope returns the part of qualified statistics that belongs to a scope.
func (s Statistics) InScope(scope string) Statistics {
	own := Statistics{}
	for field, counts := range s {
		if counts.scope == scope {
			field.Path = strings.TrimPrefix(field.Path, scope+":")
			own[field] = &FieldStatistics{Documents: counts.Documents, Length: counts.Length, Terms: counts.Terms}
		}
	}
	return own
}

// byScope splits qualified statistics. Others are returned under the empty name.
func (s Statistics) byScope() map[string]Statistics {
	scopes := map[string]Statistics{}
	for _, counts := range s {
		if counts.scope != "" && scopes[counts.scope] == nil {
			scopes[counts.scope] = s.InScope(counts.scope)
		}
	}
	if len(scopes) == 0 {
		scopes[""] = s
	}
	return scopes
}

// InScope returns a copy of a resolved query without the typos of the words that a scope has.
func (q *Query) InScope(scope string) *Query {
	own := *q
	own.Children = nil
	for _, child := range q.Children {
		if !slices.Contains(child.knownIn, scope) {
			own.Children = append(own.Children, child.InScope(scope))
		}
	}
	return &own
}
