package typegen

import (
	"cmp"
	_ "embed" // for the fixed parts
	"regexp"
	"slices"
	"strings"

	"github.com/selvedge-db/selvedge/compute/pipeline"
	"github.com/selvedge-db/selvedge/internal/edition"
)

// This file makes misspelt names errors, from the edition with StrictTypes on.

var (
	//go:embed names.txt
	nameTypes string
	//go:embed client.txt
	typedClient string
	//go:embed react.txt
	typedReact string
)

// hasStrictTypes takes the edition of a manifest. Without one, a project may be applied to a fabric of any edition.
func hasStrictTypes(e int) bool { return edition.Edition(e).Has(edition.StrictTypes) }

// ClientEntry returns the declarations of an entry of the JavaScript client, such as "react", for a project of an edition. The file belongs
// in a folder of the project, beside a copy of the client's sources in client/. Its own declarations shadow those that it re-exports.
func ClientEntry(entry string, projectEdition int) []byte {
	text := "export * from './client/" + entry + "'\n"
	if hasStrictTypes(projectEdition) {
		text += map[string]string{"index": typedClient, "react": typedReact}[entry]
	}
	return []byte(text)
}

// pipelineTargets returns the tables and streams that the pipelines use, which the manifest need not declare.
func (d *definition) pipelineTargets() (tables, streams []string) {
	for _, p := range d.Pipelines {
		outline := pipeline.ReadOutline(p.Program)
		if outline.OpenLanguage && edition.Edition(d.Edition).Has(edition.PipelineLanguage) {
			outline = pipeline.ReadOutline(pipeline.Additions{Settings: pipeline.Settings{Language: "2"}}.AddTo(p.Program))
		}
		for _, s := range outline.Streams {
			if s.Table {
				tables = append(tables, s.Target)
			} else {
				streams = append(streams, s.Target)
			}
		}
	}
	return tables, streams
}

// streamNames lists the declared streams, and those that the database derives from other declarations.
func (d *definition) streamNames() (names []string) {
	for name, s := range d.Streams {
		names = append(names, name)
		for subscription, options := range s.Subscriptions {
			names = append(names, cmp.Or(options.DeadLetter, strings.ReplaceAll(name, ":", "-")+"-"+subscription+"-DLQ"))
		}
	}
	for name, c := range d.Collections {
		if c.Events {
			names = append(names, name+":events")
		}
	}
	for name, f := range d.Functions {
		names = append(names, name+"-faults", name+"-requests", name+"-timers")
		if f.Schedule != "" {
			names = append(names, name+"-schedule")
		}
		if f.Stream != "" {
			names = append(names, f.Stream)
		}
	}
	for name := range d.Pipelines {
		names = append(names, name+"-faults", name+"-log")
	}
	return names
}

// declareNames returns the interface Names and the type Name.
func (d *definition) declareNames(pipelineStreams []string) string {
	var keyValues, public []string
	for name, c := range d.Collections {
		if c.Type == "keyvalue" {
			keyValues = append(keyValues, name)
		}
	}
	for name, f := range d.Functions {
		if f.Public {
			public = append(public, name)
		}
	}
	return "\n/** The names that the project declares, by kind. */\nexport interface Names " + interfaceBody(map[string]string{
		"collection":     "keyof Collections",
		"function":       "keyof Functions",
		"keyValues":      unionOfNames(keyValues),
		"publicFunction": unionOfNames(public),
		"stream":         unionOfNames(append(d.streamNames(), pipelineStreams...)),
	}) + nameTypes
}

func unionOfNames(names []string) string {
	var literals []string
	for _, name := range slices.Sorted(slices.Values(names)) {
		literals = append(literals, literal(name))
	}
	return union(literals)
}

// methodWithName matches a method up to a parameter or option that names a collection or a stream. The groups are the method, its type
// parameters, the text from there to the type `string`, and the name of the parameter or option.
var methodWithName = regexp.MustCompile(`^(  \w+)(?:<(.*?)>)?(\(.*?\b(collection|stream|reply\?): (?:\[T\] extends \[never\] \? never : )?)string\b`)

// narrowNames rewrites the declarations for functions, so that their methods take only declared and computed names. It finds the methods
// by the names of their parameters, and so covers new ones.
func narrowNames(declarations string) string {
	var out strings.Builder
	collectionKind := "collection"
	for line := range strings.Lines(declarations) {
		switch {
		case strings.HasPrefix(line, "export interface KeyValues "):
			collectionKind = "keyValues"
		case strings.HasPrefix(line, "}"):
			collectionKind = "collection"
		case strings.HasPrefix(line, "export type CollectionName<"):
			line = "export type CollectionName<C extends string> = Name<'collection', C>\n"
		}
		out.WriteString(narrowMethod(line, collectionKind))
	}
	return out.String() + "\nimport type { Name, Names } from './selvedge-client.js'\n"
}

// narrowMethod adds the type parameter N for the name. A call with a type argument infers no other, so it gets the default.
func narrowMethod(line, collectionKind string) string {
	m := methodWithName.FindStringSubmatch(line)
	if m == nil {
		return line
	}
	method, typeParameters, kind := m[1], m[2], "'stream'"
	if m[4] == "collection" {
		kind = "'" + collectionKind + "'"
	}
	if typeParameters != "" {
		typeParameters += ", "
	}
	return method + "<" + typeParameters + "N extends string = Names[" + kind + "]>" + m[3] + "Name<" + kind + ", N>" + line[len(m[0]):]
}
