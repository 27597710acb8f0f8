package project

import (
	"fmt"
	"slices"
	"strings"

	"github.com/selvedge-db/selvedge/api/definition"
	"github.com/selvedge-db/selvedge/internal/invariant"
	"github.com/selvedge-db/selvedge/query/parse"
)

func typeSchema(jsonType, description string) object {
	return object{"type": jsonType, "description": description}
}

func mapSchema(values object, description string) object {
	return object{"type": "object", "additionalProperties": values, "description": description}
}

// manifestSchema returns the JSON Schema of a project's manifest, selvedge.yaml. It extends the schema of the application definition that
// the server accepts with what the CLI resolves, such as source files and the files of the project's static website (the "site" below).
func manifestSchema() object {
	schema, err := decodeObject(definition.Schema())
	invariant.Check(err == nil, "decoding the schema: %v", err)
	sections := asObject(schema["properties"])
	for _, kind := range append(namedSources(), moduleSource()) {
		allowSourceFile(asObject(asObject(sections[kind.section])["additionalProperties"]))
	}
	allowSourceFile(asObject(asObject(sections["migrations"])["items"]))
	sections["fabric"] = typeSchema("string", "The fabric to apply to. It is created if it is missing.")
	sections["envFile"] = typeSchema("string", "A file of NAME=value lines, such as .env, for the variables that the environment lacks.")
	sections["devEnv"] = mapSchema(typeSchema("string", "The value."), "Values for the variables that the environment lacks, only at the locations of selvedge dev.")
	sections["scripts"] = mapSchema(typeSchema("string", "The entry file."), "Browser code to bundle, by its path in the site.")
	sections["files"] = mapSchema(typeSchema("string", "A file of the project."), "Static files besides those of public/, by their path in the site.")
	site := asObject(asObject(sections["site"])["properties"])
	site["minify"] = typeSchema("boolean", "Minify the scripts and their CSS.")
	site["sourceMaps"] = typeSchema("boolean", "Publish source maps, which contain the sources of the scripts.")
	seed := asObject(sections["seed"])
	seed["additionalProperties"] = object{"anyOf": []any{seed["additionalProperties"], typeSchema("string", "A file with the documents.")}}
	secret := object{"type": "object", "additionalProperties": false, "properties": object{
		"generate": typeSchema("boolean", "Set a random value if the fabric lacks the secret."),
		"default":  typeSchema("string", "The value if the fabric lacks the secret. ${NAME} reads the environment."),
	}}
	sections["secrets"] = object{"anyOf": []any{sections["secrets"], mapSchema(secret, "Secrets by name.")}}
	addSignInSections(sections)
	allowBareNames(schema)
	return schema
}

// allowSourceFile lets an entry take its source text from a file instead of the manifest.
func allowSourceFile(schema object) {
	delete(schema, "required")
	properties := asObject(schema["properties"])
	properties["file"] = typeSchema("string", "The source file, if it is not found by the name.")
	properties["verbatim"] = typeSchema("boolean", "Send the file byte for byte, without bundling, and FILE.map as its source map.")
}

// allowBareNames lets editors accept a YAML key without a value, such as "orders:", wherever an object is expected.
func allowBareNames(schema any) {
	for _, item := range asList(schema) {
		allowBareNames(item)
	}
	if o, ok := schema.(object); ok {
		for _, member := range o {
			allowBareNames(member)
		}
		if o["type"] == "object" {
			o["type"] = []any{"object", "null"}
		}
	}
}

// alternatives returns the schemas of which a value must match one.
func alternatives(schema object) []any {
	if choices := asList(schema["anyOf"]); choices != nil {
		return choices
	}
	return []any{schema}
}

// typeOf returns the main type of a schema, or "" if it takes any value.
func typeOf(schema any) string {
	if types := stringsOf(asObject(schema)["type"]); len(types) > 0 {
		return types[0]
	}
	return asString(asObject(schema)["type"])
}

// alternativeFor returns the first schema among choices that accepts a JSON type.
func alternativeFor(choices []any, jsonType string) (object, bool) {
	i := slices.IndexFunc(choices, func(schema any) bool { return typeOf(schema) == "" || typeOf(schema) == jsonType })
	if i < 0 {
		return nil, false
	}
	return asObject(choices[i]), true
}

func describeTypes(choices []any) string {
	phrases := map[string]string{"object": "a mapping such as {name: value}", "array": "a list such as [a, b]", "string": "text",
		"boolean": "true or false", "integer": "a whole number", "number": "a number"}
	var wanted []string
	for _, schema := range choices {
		wanted = append(wanted, phrases[typeOf(schema)])
	}
	return strings.Join(wanted, " or ")
}

func stringsOf(list any) (texts []string) {
	for _, item := range asList(list) {
		texts = append(texts, asString(item))
	}
	return texts
}

// didYouMean returns the end of a message that names a similar word, or "".
func didYouMean(word string, known []string) string {
	if nearest := parse.Nearest(word, known); nearest != "" {
		return fmt.Sprintf("; did you mean %q?", nearest)
	}
	return ""
}

// suggest is like didYouMean, but lists all words if none is similar.
func suggest(word string, known []string) string {
	if hint := didYouMean(word, known); hint != "" {
		return hint
	}
	return "; want one of " + strings.Join(known, ", ")
}
