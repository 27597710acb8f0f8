package typegen

import (
	"encoding/json"
	"slices"
	"strings"
)

const (
	anyType   = "any"
	neverType = "never"
	anyObject = "Record<string, any>"
)

// literal returns the TypeScript literal type of v. JSON is valid syntax for it, and the encoder escapes all line breaks.
func literal(v any) string {
	text, _ := json.Marshal(v) // v was decoded from JSON
	return string(text)
}

func comment(text string) string {
	return "/** " + strings.ReplaceAll(strings.Join(strings.Fields(text), " "), "*/", `*\/`) + " */"
}

func block(members []string) string {
	if len(members) == 0 {
		return "{}"
	}
	return "{\n  " + strings.ReplaceAll(strings.Join(members, "\n"), "\n", "\n  ") + "\n}"
}

func arrayOf(item string) string { return "Array<" + item + ">" }

func union(types []string) string { return join(types, " | ", neverType, anyType) }

func intersection(types []string) string { return join(types, " & ", anyType, neverType) }

// join combines types with an operator, given the operator's neutral and absorbing elements.
func join(types []string, operator, neutral, absorbing string) string {
	types = slices.Compact(slices.DeleteFunc(types, func(t string) bool { return t == neutral }))
	switch {
	case len(types) == 0:
		return neutral
	case slices.Contains(types, absorbing):
		return absorbing
	case len(types) == 1:
		return types[0]
	}
	return "(" + strings.Join(types, operator) + ")"
}
